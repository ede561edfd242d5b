package sim

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules/audience"
)

// TestMessageIDsRemembered repeats the first messageId after n others. It is
// ignored while it is among the last 1,024 and counts again after that.
func TestMessageIDsRemembered(t *testing.T) {
	for others, want := range map[int]int{0: 0, 1: 0, 1022: 0, 1023: 0, 1024: 1, 1025: 1, 2000: 1} {
		log := []audit.Message{{Seq: 1, Time: start * millisecond, Kind: subject.KindRules, Payload: partition.EncodeRules(1, "")}}
		add := func(id int) {
			at := start + int64(len(log))
			body := fmt.Sprintf(`{"type":"track","event":"Viewed","userId":"ada","messageId":"m%d"}`, id)
			log = append(log, audit.Message{Seq: uint64(len(log) + 1), Time: at * millisecond, Kind: subject.KindEvents, Payload: []byte(body)})
		}
		for id := range others + 1 {
			add(id)
		}
		add(0)
		enough := &audience.Count{
			Match:  audience.Match{Call: audience.Track, Names: []string{"Viewed"}},
			Count:  []audience.Operator{{Op: audience.OpGte, Operand: float64(others + 2)}},
			Within: audience.Window{Lifetime: true},
		}
		defs := []audience.Versioned{{Definition: &audience.Definition{Audience: "fans", When: enough}, Version: 1}}
		c := twinCase{revisions: map[uint64][]audience.Versioned{1: defs}, log: log, applied: map[uint64]uint64{1: 1}}
		diffs, verdict, err := c.compare(1)
		if err != nil || len(diffs) > 0 {
			t.Errorf("after %d others: %v\n%s", others, err, lines(diffs))
		}
		if got := len(verdict.Transitions); got != want {
			t.Errorf("after %d others: got %d transitions, want %d", others, got, want)
		}
	}
}
