package partition

import (
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// TestRebuildBesideAnEdit checks that a backfill that is reading ahead yields the temporary states to a
// rebuild. Otherwise they could deadlock: the user's held inputs may pause the log before the rules message
// is read.
func TestRebuildBesideAnEdit(t *testing.T) {
	none, err := rules.Compile(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	defs, err := rules.Parse("a.yaml", []byte("audience: seen\nwhen: {event: A, within: lifetime}\n"))
	if err != nil {
		t.Fatal(err)
	}
	set, err := rules.Compile(1, []audience.Versioned{{Definition: defs[0], Version: 1}})
	if err != nil {
		t.Fatal(err)
	}
	change := &flight{message: Message{Seq: 1, Kind: RulesMessage, Payload: EncodeRules(1, "")}}
	for _, c := range []struct {
		name string
		of   *flight // the backfill's rules message
		want bool
	}{{"read ahead", nil, true}, {"its message waits", &flight{}, false}} {
		m := New(Config{Partitions: 1})
		m.ruleSets.byRevision = map[uint64]*rules.RuleSet{1: set}
		m.backfiller.current = &backfill{phase: readAhead, f: c.of, set: set}
		m.rebuilder.current = &rebuild{phase: steppingState, e: &entry{key: "u"}, set: none, recorded: []*flight{change}}
		m.rebuilder.pump()
		if got := m.rebuilder.current.phase == readingBackfill; got != c.want {
			t.Errorf("%s: the key goes on: %t, want %t", c.name, got, c.want)
		}
	}
}
