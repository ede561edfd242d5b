package console

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestTimeoutIsOneSentence(t *testing.T) {
	t.Parallel()
	timeouts := errors.Join(fmt.Errorf("log 1: %w", context.DeadlineExceeded), context.DeadlineExceeded)
	if got := unavailableText(timeouts); !strings.Contains(got, "did not respond in time") || strings.Contains(got, "context") {
		t.Errorf("got %q, want it in a user's words", got)
	}
	if got, want := unavailableText(errors.New("no leader")), "no leader"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
