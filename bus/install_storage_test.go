package bus_test

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
)

func TestStorageLimitDeletesNothing(t *testing.T) {
	t.Parallel()
	const messages = 4
	s := newSite(t, 24)
	for range messages {
		if _, err := s.js.Publish(t.Context(), strings.Replace(subject.LogAll(0), ">", "events", 1), make([]byte, 1_000_000)); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		ask, want int64
		refused   bool
	}{{1 << 20, 0, true}, {256 << 20, 0, true}, {1 << 30, 1 << 30, false}, {0, 1 << 30, false}, {256 << 20, 1 << 30, true}, {512 << 20, 512 << 20, false}} {
		_, err := s.conn.Install(t.Context(), bus.Installation{StorageBytesMax: step.ask})
		stored, _ := s.conn.Installation(t.Context())
		if (err != nil) != step.refused || stored.StorageBytesMax != step.want {
			t.Fatalf("%d bytes: got %d, %v; want %d", step.ask, stored.StorageBytesMax, err, step.want)
		}
		var reserved int64
		var kept uint64
		for info := range s.js.ListStreams(t.Context()).Info() {
			if reserved += info.Config.MaxBytes; step.want > 0 && info.Config.MaxBytes <= 0 {
				t.Errorf("%d bytes: stream %s has no limit", step.ask, info.Config.Name)
			}
			if info.Config.Name == subject.LogStream(0) {
				kept = info.State.Msgs
			}
		}
		if kept != messages || step.want > 0 && (reserved > step.want || reserved < step.want/10*9) {
			t.Errorf("%d bytes: %d are reserved, and the log has %d of %d messages", step.ask, reserved, kept, messages)
		}
	}
}
