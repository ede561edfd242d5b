package sdkevent

import (
	"strings"
	"testing"
)

func TestLongTextIsNoTimestamp(t *testing.T) {
	t.Parallel()
	for digits, want := range map[int]timeForm{9: localized, timeTextMax: unreadable} {
		if _, got := parseTime(quote("२०२६-०१-०२T०३.०४.०५." + strings.Repeat("१", digits) + "+०५:३०")); got != want {
			t.Errorf("%d digits: got the form %d, want %d", digits, got, want)
		}
	}
}
