package gap

import "testing"

func TestObserve(t *testing.T) {
	t.Parallel()
	d := New(7, 100)
	for _, c := range []struct {
		name                          string
		delivery, stream, predecessor uint64
		first, want                   bool
	}{
		{"predecessor delivered before the start", 8, 105, 90, true, false},
		{"predecessor received", 9, 110, 105, true, false},
		{"predecessor passed over earlier", 10, 111, 103, true, true},
		{"redelivery", 11, 111, 103, false, false},
		{"redelivery after another process", 20, 111, 103, false, false},
		{"predecessor may have gone to the other process", 21, 200, 150, true, false},
		{"predecessor passed over since", 22, 300, 250, true, true},
		{"predecessor beyond the memory", 23, 1 << 40, 301, true, false},
		{"predecessor passed over after the jump", 24, 1<<40 + 9, 1<<40 + 1, true, true},
	} {
		if got := d.Observe(c.delivery, c.stream, c.predecessor, c.first); got != c.want {
			t.Errorf("%s: gap is %v", c.name, got)
		}
	}
	if len(d.seen) > wordsMax {
		t.Errorf("%d words in memory", len(d.seen))
	}
}
