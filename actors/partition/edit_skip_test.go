package partition

import (
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestMissedShadowChange loads a member whose snapshot is older than the audience's move out of shadow status.
// Only the membership record shows that, not the state.
func TestMissedShadowChange(t *testing.T) {
	m := New(Config{Partitions: 1})
	for i, status := range []string{"shadow", "active"} {
		defs, err := rules.Parse("a.yaml", []byte("audience: a\nwhen: {event: A}\nstatus: "+status))
		if err != nil {
			t.Fatal(err)
		}
		revision := uint64(i + 1)
		if m.ruleSets.byRevision[revision], err = rules.Compile(revision, []audience.Versioned{{Definition: defs[0], Version: revision}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, shadow := range []bool{true, false} {
		e := &entry{key: "u", sweptTo: 2}
		s := &Snapshot{Revision: 1, Evaluation: m.cfg.Evaluation, State: []byte("state"), Registers: []Register{{Audience: "a", Shadow: shadow, Kind: membership.Entered}}}
		if set := m.ruleSets.decoderOf(e, s); (set.Revision() == 1) != shadow || (e.upgradeTo != nil) != shadow {
			t.Errorf("a member in shadow (%t) is decoded under revision %d, and gets the change: %t", shadow, set.Revision(), e.upgradeTo != nil)
		}
	}
}
