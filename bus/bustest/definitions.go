package bustest

import (
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// definition returns an audience of the users who viewed the pricing page in this session.
func definition(key membership.AudienceKey) *audience.Definition {
	docs, err := rules.Parse(string(key), []byte("audience: "+string(key)+"\nwhen:\n  event: Pricing Viewed\n"))
	if err != nil {
		panic(err)
	}
	return docs[0]
}

func (t *tester) ruleSet(revision uint64) *rules.RuleSet {
	t.Helper()
	got := await(t, "the rule set", func(done func(partition.RuleSetRead)) {
		t.Bus.ReadRuleSet(partition.ReadRuleSet{Revision: revision}, done)
	}).Rules
	if got.Revision() != revision {
		t.Fatalf("got revision %d, want %d", got.Revision(), revision)
	}
	return got
}

func ruleSetsByRevision(t *tester) {
	if got := t.ruleSet(0).Audiences(); len(got) != 0 {
		t.Errorf("revision 0 has audiences %v", got)
	}
	first := t.Define(definition("vip"))
	second := t.Define(definition("vip"), definition("buyers"))
	if first != 1 || second != 2 {
		t.Fatalf("the revisions are %d and %d, want 1 and 2", first, second)
	}
	for revision, want := range map[uint64][]membership.AudienceKey{first: {"vip"}, second: {"buyers", "vip"}} {
		if got := t.ruleSet(revision).Audiences(); !slices.Equal(got, want) {
			t.Errorf("revision %d has audiences %v, want %v", revision, got, want)
		}
	}
	if first, again := t.ruleSet(second), t.ruleSet(second); first != again {
		t.Error("a revision is compiled twice")
	}
}

func watchReportsRevisions(t *tester) {
	t.Define(definition("vip"))
	var first, second collector[uint64]
	stop := t.Bus.Watch(func(r partition.RevisionAvailable) { first.add(r.Revision) })
	t.until("the revision there is", func() bool { return slices.Contains(first.all(), 1) })
	t.Define(definition("vip"), definition("buyers"))
	t.until("the next revision", func() bool { return slices.Contains(first.all(), 2) })
	stop()

	defer t.Bus.Watch(func(r partition.RevisionAvailable) { second.add(r.Revision) })()
	t.Define(definition("buyers"))
	t.until("the last revision", func() bool { return slices.Contains(second.all(), 3) })
	if got := first.all(); !slices.IsSorted(got) || slices.Max(got) != 2 {
		t.Errorf("the stopped watch got the revisions %v, want ascending ones up to 2", got)
	}
}
