package sim

import (
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestOvertakenByRank has a key receive a link after a transfer of a higher rank. The link then ranks higher
// still, so the owner of the key's history depends on that order.
func TestOvertakenByRank(t *testing.T) {
	for rank, want := range map[int64]bool{10: true, 30: false} {
		w := newWorld(Config{SignIns: true, Seed: 1})
		w.links.calls = []linkCall{{key: "browser", user: "ada", at: 20}}
		w.links.arrived(&rules.Transfer{Kind: rules.LinkTransfer, To: "browser", Link: rules.Link{User: "browser", At: 10, Rank: rank}})
		w.links.arrived(&rules.Transfer{Kind: rules.LinkTransfer, To: "browser", Link: rules.Link{User: "ada", At: 20}})
		if way, sure := w.links.route("browser", 5); len(way) != 2 || sure != want {
			t.Errorf("rank %d: way %q, sure %t, want %t", rank, way, sure, want)
		}
	}
}

// TestCalledAgain resends a call much later. It counts once, unless its key expired meanwhile, with its
// messageIds.
func TestCalledAgain(t *testing.T) {
	for forgotten, want := range map[uint64]int{0: 1, 1: 1, 2: 2, 3: 2, 4: 1} {
		w := newWorld(Config{SignIns: true})
		if forgotten > 0 {
			w.links.recreatedBy["ada"] = []uint64{forgotten}
		}
		log, err := w.newReference(0)
		if err != nil {
			t.Fatal(err)
		}
		for _, seq := range []uint64{1, 3} {
			log.noteCall(&partition.Message{Seq: seq, Kind: partition.EventMessage, Payload: []byte(`{"type":"identify","userId":"ada","anonymousId":"browser","messageId":"in"}`)})
		}
		if got := len(w.links.calls); got != want {
			t.Errorf("forgotten before message %d: %d calls count, want %d", forgotten, got, want)
		}
	}
}

// TestRetryAfterSignIn retries a marker after its key was merged. A backfill may count the retry only beyond
// the margin, and then for the owner at the retry's event time.
func TestRetryAfterSignIn(t *testing.T) {
	const first = 1_789_934_400_000 // 2026-09-20T20:00:00Z
	margin := int64(rules.Margin(logRetention))
	for name, c := range map[string]struct {
		timestamp string
		delay     int64
		want      membership.UserKey
	}{
		"within the margin":   {delay: margin},
		"without a timestamp": {delay: margin + 1, want: "old"},
		"with a timestamp":    {timestamp: `,"timestamp":"2026-09-20T20:00:00Z"`, delay: margin + 1, want: "ada"},
	} {
		w := newWorld(Config{SignIns: true})
		w.markers = []marker{{key: "old"}}
		w.links.calls = []linkCall{{key: "old", user: "ada", at: first + 1}}
		log, err := w.newReference(0)
		if err != nil {
			t.Fatal(err)
		}
		payload := []byte(`{"type":"track","userId":"old","event":"mark-1","messageId":"mark-1"` + c.timestamp + `}`)
		log.noteCall(&partition.Message{Seq: 1, Time: first * millisecond, Kind: partition.EventMessage, Payload: payload})
		log.noteCall(&partition.Message{Seq: 2, Time: (first + c.delay) * millisecond, Kind: partition.EventMessage, Payload: payload})
		for _, holder := range []membership.UserKey{"old", "ada", "stranger"} {
			if got := w.links.retriesExplain(&w.markers[0], []membership.UserKey{holder}); got != (holder == c.want) {
				t.Errorf("%s: the retry explains the holder %q: %t, want %t", name, holder, got, !got)
			}
		}
	}
}
