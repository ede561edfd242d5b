package repeats

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestOnlyEqualErrorsAreLeftOutAndCounted(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := slog.New(Limit(slog.NewTextHandler(&out, nil)))
	timeout := errors.New("timeout")
	for attempt := range 100 {
		log.Warn("retrying", "what", "read", "attempts", attempt, "err", timeout)
		log.Warn("retrying", "what", "write", "err", timeout)
		log.Warn("retrying", "what", "read", "err", errors.New("full"))
		log.With("destination", "a").Warn("failed", "err", timeout)
		log.With("destination", "b").Warn("failed", "err", timeout)
		log.Warn("recreating", "stream", attempt)
	}
	later := slog.NewRecord(time.Now().Add(period), slog.LevelWarn, "retrying", 0)
	later.Add("what", "read", "err", timeout)
	testutil.Must(t, log.Handler().Handle(t.Context(), later))
	for text, want := range map[string]int{
		"what=read attempts=": 3, "what=write": 3, "err=full": 3, "destination=a": 3, "destination=b": 3,
		"recreating": 100, "omitted": 1, "what=read err=timeout omitted=97": 1,
	} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("lines with %q: got %d, want %d", text, got, want)
		}
	}
}
