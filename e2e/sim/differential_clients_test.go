package sim

import (
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
)

// TestDifferentialPlainClients compares the engine with the auditor on retries that only have a Nats-Msg-Id, and on
// the forms of MessagePack, through merges and backfills.
func TestDifferentialPlainClients(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}
		source := generate.New(seed, 2)
		c.pace = drawPace(source)
		audiences := generate.New(seed, 1).Audiences(drawn(), c.now)
		traffic := source.Traffic(2)
		traffic.PlainClients, traffic.SignIns = true, seed%2 == 0
		revision, defs := audiences.Grow(6)
		c.change(source, revision, defs)
		for i := range 40 {
			c.pass(source)
			if i == 30 {
				revision, defs = audiences.Change()
				c.change(source, revision, defs)
			}
			m := traffic.Next(c.now)
			c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload, PublishID: m.PublishID})
		}
		c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")}) // fires the other keys' deadlines
		if diffs, _, err := c.compare(seed); err != nil || len(diffs) > 0 {
			t.Fatalf("case %d: %v\n%s", seed, err, lines(diffs))
		}
	}
}
