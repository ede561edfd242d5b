package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/internal/broker/backlog"
)

func TestWatchShowsItsLoadOnlyOnATerminal(t *testing.T) {
	t.Parallel()
	for isTerminal, want := range map[bool]string{true: "still loading the members: 0 % read\n", false: ""} {
		synctest.Test(t, func(t *testing.T) {
			var stderr strings.Builder
			stop := showLoad(&terminal{err: &stderr, errTerminal: isTerminal}, new(backlog.Progress))
			<-time.After(progressEvery + time.Second)
			stop()
			if got := stderr.String(); got != want {
				t.Errorf("terminal: %t: got %q, want %q", isTerminal, got, want)
			}
		})
	}
}
