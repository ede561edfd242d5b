package bus_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// appendRules appends a revision to the first log, as its owner does.
func (s *site) appendRules(revision, skips uint64) partition.RulesAppended {
	done := make(chan partition.RulesAppended, 1)
	s.bus.AppendRules(0, partition.AppendRules{Revision: revision, Skips: skips}, func(in partition.RulesAppended) { done <- in })
	return <-done
}

// pendingEdit returns a site whose first log has a and b, and lacks revision 2, which edits b and adds c.
func pendingEdit(t *testing.T) (*site, *bus.Definitions) {
	t.Helper()
	s := newSite(t, 2)
	s.appendRules(s.define(definition(t, "a", "X"), definition(t, "b", "Y")), 0)
	s.define(definition(t, "a", "X"), definition(t, "b", "Z"), definition(t, "c", "X"))
	return s, s.conn.Definitions()
}

func paused(d *audience.Definition) []*audience.Definition {
	d.Status = audience.Paused
	return []*audience.Definition{d}
}

func TestADefinitionIsUnchangedSinceItsLastEdit(t *testing.T) {
	t.Parallel()
	s, d := pendingEdit(t)
	s.define(definition(t, "a", "X"), definition(t, "b", "Z"), definition(t, "c", "Y"))
	newest, err := d.Manifest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		key         membership.AudienceKey
		floor, want uint64
	}{{"a", 0, 1}, {"a", 2, 2}, {"b", 1, 2}, {"c", 1, 3}} {
		if got, err := d.UnchangedSince(t.Context(), &newest, c.key, c.floor); err != nil || got != c.want {
			t.Errorf("%s from revision %d on: got %d, %v, want %d", c.key, c.floor, got, err, c.want)
		}
	}
}

// TestStopPassesBackfill stops two audiences while an edit is pending. Every log skips the edit's own
// revision, and the audiences' history shows no interim revision.
func TestStopPassesBackfill(t *testing.T) {
	t.Parallel()
	s, d := pendingEdit(t)
	if c, err := d.Apply(t.Context(), paused(definition(t, "b", "Z")), bus.ApplyOptions{}); err != nil || !c.Ahead || c.Revision != 4 {
		t.Fatalf("pausing: %+v, %v", c, err)
	}
	if c, err := d.Delete(t.Context(), "a"); err != nil || !c.Ahead || c.Revision != 6 {
		t.Fatalf("deleting: %+v, %v", c, err)
	}
	for revision, want := range map[uint64]string{3: "a@1 b@1 &{1 2}", 4: "a@1 b@3 c@1 <nil>", 5: "a@1 b@1 &{3 2}", 6: "b@3 c@1 <nil>"} {
		m, defs, err := d.Revision(t.Context(), revision)
		if got := names(m.Audiences) + fmt.Sprint(m.Interim); err != nil || got != want {
			t.Fatalf("revision %d: %q, %v; want %q", revision, got, err, want)
		}
		if revision == 5 && defs[0].Status != audience.Paused {
			t.Error("the deleted audience is not paused in the interim revision")
		}
		if unedited := paused(definition(t, "b", "Y"))[0]; m.Interim != nil && defs[len(defs)-1].Digest() != unedited.Digest() {
			t.Errorf("revision %d has %s, want %s", revision, defs[len(defs)-1].Canonical(), unedited.Canonical())
		}
	}
	if got := s.appendRules(2, 0); got.Outcome != partition.Refused || got.Successor != 3 {
		t.Errorf("appending the skipped revision: %+v", got)
	}
	stored, read := make(chan struct{}), make(chan partition.RangeRead, 1)
	s.bus.AppendTransfer(partition.AppendTransfer{To: 1, Revision: 6}, func(partition.TransferStored) { close(stored) })
	<-stored
	s.bus.ReadRange(1, partition.ReadRange{Below: 5}, func(in partition.RangeRead) { read <- in })
	var path [][2]uint64
	for _, m := range (<-read).Messages {
		before, _ := partition.RevisionBefore(m.Payload)
		revision, _ := partition.DecodeRules(m.Payload)
		path = append(path, [2]uint64{before, revision})
	}
	if want := [][2]uint64{{0, 1}, {1, 3}, {3, 5}, {5, 6}}; !slices.Equal(path, want) {
		t.Errorf("a transfer brought the revisions %v, want %v", path, want)
	}
	history, err := d.Versions(t.Context(), "c", 0, 10)
	if err != nil || len(history.Versions) != 1 || history.Versions[0].Revision != 2 {
		t.Errorf("the versions of c: %+v, %v", history, err)
	}
}

// TestStopAfterBackfill stores a stop that was planned before a log got the pending edit. The edit must not be
// reverted, so the logs skip the interim revision.
func TestStopAfterBackfill(t *testing.T) {
	t.Parallel()
	s, d := pendingEdit(t)
	planned, err := d.PlanDelete(t.Context(), "a")
	if err != nil || planned.NextRevision() != 4 {
		t.Fatalf("planned: %+v, %v", planned, err)
	}
	s.appendRules(2, 0)
	if c, err := d.Make(t.Context(), planned); err != nil || c.Ahead || c.Revision != 4 {
		t.Fatalf("stored: %+v, %v", c, err)
	}
	if got := s.appendRules(3, 0); got.Outcome != partition.Refused || got.Successor != 4 {
		t.Errorf("appending the interim revision: %+v", got)
	}
	if got := s.appendRules(4, 1); got.Outcome != partition.Stored {
		t.Errorf("appending the stop: %+v", got)
	}
}

// TestStopOfDeadWriter checks that the pending edits survive a writer that stored only the interim revision.
func TestStopOfDeadWriter(t *testing.T) {
	t.Parallel()
	s, d := pendingEdit(t)
	if _, err := d.Delete(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	stream, err := s.js.Stream(t.Context(), "KV_"+subject.BucketDefinitions)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"head", "rev.4", "after.1"} {
		if err := stream.Purge(t.Context(), jetstream.WithPurgeSubject("$KV."+subject.BucketDefinitions+"."+key)); err != nil {
			t.Fatal(err)
		}
	}
	if m, _, err := d.Current(t.Context()); err != nil || m.Revision != 4 || names(m.Audiences) != "b@2 c@1 " {
		t.Errorf("the newest revision: %+v, %v", m, err)
	}
	if next, err := d.Next(t.Context(), 1); err != nil || next != 3 {
		t.Errorf("revision %d follows the first, %v; want 3", next, err)
	}
}

// TestStopWithEdits pauses an audience in a change whose own edit needs a backfill. Only the pause is ahead.
func TestStopWithEdits(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	d := s.conn.Definitions()
	s.appendRules(s.define(definition(t, "a", "X"), definition(t, "b", "Y")), 0)
	c, err := d.Apply(t.Context(), append(paused(definition(t, "a", "X")), definition(t, "b", "Z")), bus.ApplyOptions{})
	if err != nil || c.Ahead || c.Revision != 3 {
		t.Fatalf("got %+v, %v; want revision 3, which callers wait for", c, err)
	}
	m, defs, err := d.Revision(t.Context(), 2)
	if got := names(m.Audiences) + fmt.Sprint(m.Interim); err != nil || got != "a@2 b@1 &{1 2}" || defs[0].Status != audience.Paused {
		t.Errorf("the interim revision: %q, %v", got, err)
	}
	for revision := uint64(2); revision <= 3; revision++ {
		if got := s.appendRules(revision, 0); got.Outcome != partition.Stored {
			t.Errorf("appending revision %d: %+v", revision, got)
		}
	}
}

// TestStopPassesRecreation checks that an audience which pending edits delete and add again still starts empty.
func TestStopPassesRecreation(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	d := s.conn.Definitions()
	s.appendRules(s.define(definition(t, "a", "X"), definition(t, "b", "Y")), 0)
	s.define(definition(t, "a", "X"))
	s.define(definition(t, "a", "X"), definition(t, "b", "Z"))
	if c, err := d.Delete(t.Context(), "a"); err != nil || !c.Ahead || c.Revision != 5 {
		t.Fatalf("deleting: %+v, %v", c, err)
	}
	if m, _, err := d.Revision(t.Context(), 4); err != nil || names(m.Audiences) != "a@1 " {
		t.Errorf("the interim revision: %+v, %v", m, err)
	}
}

// TestStopInOrder lists the changes that pass nothing.
func TestStopInOrder(t *testing.T) {
	t.Parallel()
	s, d := pendingEdit(t)
	inOrder := func(what string, want uint64, c bus.Change, err error) {
		t.Helper()
		if err != nil || c.Ahead || c.Revision != want {
			t.Fatalf("%s: %+v, %v; want revision %d, in order", what, c, err, want)
		}
	}
	s.define(definition(t, "a", "X"), definition(t, "b", "Z"), definition(t, "c", "X"), paused(definition(t, "d", "Y"))[0])
	c, err := d.Apply(t.Context(), paused(definition(t, "d", "Z")), bus.ApplyOptions{})
	inOrder("editing a paused audience", 4, c, err)
	c, err = d.Apply(t.Context(), []*audience.Definition{definition(t, "a", "X"), definition(t, "b", "W"), definition(t, "d", "X")}, bus.ApplyOptions{})
	inOrder("editing a pending edit", 5, c, err)
	referring, err := rules.Parse("e.yaml", []byte("audience: e\nwhen: {audience: a}"))
	if err != nil {
		t.Fatal(err)
	}
	s.define(definition(t, "a", "X"), definition(t, "b", "W"), definition(t, "c", "X"), definition(t, "d", "X"), referring[0])
	for revision := range uint64(5) {
		s.appendRules(revision+2, 0)
	}
	s.define(definition(t, "a", "X"), definition(t, "b", "W"), definition(t, "c", "X"), definition(t, "d", "X"), definition(t, "e", "New"))
	c, err = d.Delete(t.Context(), "a")
	inOrder("deleting an audience that an active one refers to", 8, c, err)
	s.appendRules(7, 0)
	c, err = d.Delete(t.Context(), "e")
	inOrder("deleting behind a change without a backfill", 9, c, err)
}

// TestStopKeepsSharedState does not delete a recreated audience early if a pending edit shares its condition.
func TestStopKeepsSharedState(t *testing.T) {
	t.Parallel()
	const shared = "X\n  within: 7d"
	for _, pending := range []bool{true, false} {
		s := newSite(t, 2)
		a, b, c := definition(t, "a", shared), definition(t, "b", "Y"), definition(t, "c", shared)
		s.appendRules(s.define(a, b), 0)
		if revision := s.define(a, b, c); !pending {
			s.appendRules(revision, 0)
		}
		s.define(b, c)
		s.define(definition(t, "a", "New"), b, c)
		if change, err := s.conn.Definitions().Delete(t.Context(), "b"); err != nil || change.Ahead == pending {
			t.Errorf("the sharing edit is pending: %t; ahead: %t, %v", pending, change.Ahead, err)
		}
	}
}

// TestUndoingAnEditCancelsItsBackfill follows the revisions that a log activates after a pending edit is undone.
func TestUndoingAnEditCancelsItsBackfill(t *testing.T) {
	t.Parallel()
	type set = []*audience.Definition
	a, b, c := definition(t, "a", "X"), definition(t, "b", "Y"), definition(t, "c", "X")
	edited := definition(t, "a", "Z")
	for name, test := range map[string]struct {
		active, pending, undone set
		backfills               int
	}{
		"a new audience is deleted":       {set{a}, set{a, b}, set{a}, 0},
		"the first audience is deleted":   {nil, set{a}, nil, 0},
		"it is deleted beside an edit":    {set{a}, set{a, b}, set{a, c}, 0},
		"an edited audience is deleted":   {set{a, b}, set{edited, b}, set{b}, 0},
		"an edit is rolled back":          {set{a}, set{edited}, set{a}, 0},
		"one of two edits is rolled back": {set{a}, set{edited, b}, set{a, b}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, 1)
			call(func(done func(partition.CheckpointSaved)) {
				s.bus.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: partition.Checkpoint{Seq: 1}}, done)
			})
			active := s.define(test.active...)
			s.appendRules(active, 0)
			s.define(test.pending...)
			if got := backfillsBetween(t, s.conn.Definitions(), active, s.define(test.undone...)); got != test.backfills {
				t.Errorf("backfills: got %d, want %d", got, test.backfills)
			}
		})
	}
}

func TestChangeCancelsIfItOnlyUndoesPendingEdits(t *testing.T) {
	t.Parallel()
	_, d := pendingEdit(t)
	restored := definition(t, "b", "Y")
	for name, test := range map[string]struct {
		docs []*audience.Definition
		want bool
	}{
		"a rollback":               {[]*audience.Definition{restored}, true},
		"another edit":             {[]*audience.Definition{definition(t, "b", "W")}, false},
		"a pause":                  {paused(definition(t, "a", "X")), false},
		"a rollback and an edit":   {[]*audience.Definition{restored, definition(t, "a", "W")}, false},
		"a rollback and a new one": {[]*audience.Definition{restored, definition(t, "d", "W")}, false},
	} {
		change, err := d.Apply(t.Context(), test.docs, bus.ApplyOptions{DryRun: true})
		if got := change.Cancels(); err != nil || got != test.want {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, test.want)
		}
	}
}

// backfillsBetween counts the backfills on the logs' path from one revision to a later one.
func backfillsBetween(t *testing.T, d *bus.Definitions, from, to uint64) (n int) {
	t.Helper()
	for from < to {
		next, err := d.Next(t.Context(), from)
		_, before, errBefore := d.RuleSet(t.Context(), from)
		_, after, errAfter := d.RuleSet(t.Context(), next)
		if err := errors.Join(err, errBefore, errAfter); err != nil {
			t.Fatal(err)
		}
		if rules.NewReplay(before, after) != nil {
			n++
		}
		from = next
	}
	return n
}
