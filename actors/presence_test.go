package actors

import "testing"

func TestPresence(t *testing.T) {
	var p presence
	p.move(0, 100) // a
	p.move(0, 100) // b
	p.move(100, 103)
	p.move(0, 104) // c
	for minute, want := range map[int64]int{99: 0, 100: 1, 104: 3, 105: 2, 107: 2, 108: 1, 109: 0} {
		if got := p.count(minute * presenceMinute); got != want {
			t.Errorf("in the minutes up to %d: %d, want %d", minute, got, want)
		}
	}
	p.move(100, 106) // a's old minute no longer counts, and its slot is reused
	if got := p.count(106 * presenceMinute); got != 3 {
		t.Errorf("after a came back: %d, want 3", got)
	}
}
