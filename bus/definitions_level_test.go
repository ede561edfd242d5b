package bus_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules"
)

func (s *site) put(bucket, key, value string) {
	s.t.Helper()
	_, err := s.js.Publish(s.t.Context(), "$KV."+bucket+"."+key, []byte(value))
	testutil.Must(s.t, err)
}

// expectLevels checks the levels of the rule sets of all revisions, from 0 on.
func (s *site) expectLevels(want ...level.Level) {
	s.t.Helper()
	d, ctx := s.conn.Definitions(), s.t.Context()
	newest, err := d.Newest(ctx)
	testutil.Must(s.t, err)
	var got []level.Level
	for revision := range newest + 1 {
		_, set, err := d.RuleSet(ctx, revision)
		testutil.Must(s.t, err)
		got = append(got, set.Level())
	}
	if at, err := d.Level(ctx); err != nil || !slices.Equal(got, want) || at != want[len(want)-1] {
		s.t.Fatalf("got the revisions' levels %v and the installation's %d, %v; want %v", got, at, err, want)
	}
}

func (s *site) finalize() bus.Change {
	s.t.Helper()
	change, err := s.conn.Definitions().Finalize(s.t.Context())
	testutil.Must(s.t, err)
	return change
}

func TestANewInstallationHasTheNewestLevel(t *testing.T) {
	t.Parallel()
	for _, nodeFirst := range []bool{true, false} {
		s := newSite(t, 1)
		s.expectLevels(level.Newest)
		if nodeFirst {
			_, err := s.conn.Definitions().TakeOver(t.Context())
			testutil.Must(t, err)
		}
		s.define(definition(t, "a", "X"))
		s.finalize()
		s.expectLevels(level.Newest, level.Newest)
	}
}

func TestOnlyFinalizeRaisesTheLevel(t *testing.T) {
	t.Parallel()
	for _, evaluation := range []string{"20", "22"} {
		s := newSite(t, 1)
		d := s.conn.Definitions()
		s.put(subject.BucketDefinitions, "rev.1", `{"revision":1,"evaluation":`+evaluation+`}`)
		_, err := d.TakeOver(t.Context())
		testutil.Must(t, err)
		s.define(definition(t, "a", "X"))
		if m, err := d.Manifest(t.Context()); err != nil || m.Evaluation != 22 {
			t.Fatalf("from %s: an edit has evaluation %d, %v; want 22, which 0.8.0 reads", evaluation, m.Evaluation, err)
		}
		if change := s.finalize(); !change.Level || len(change.Unchanged) != 1 {
			t.Errorf("got %+v, want the same definition at another level", change)
		}
		s.finalize()
		s.define(definition(t, "a", "Y"))
		if before, err := d.TakeOver(t.Context()); err != nil || before != rules.EvaluationVersion {
			t.Errorf("a restart found evaluation %d, %v; want %d", before, err, rules.EvaluationVersion)
		}
		s.expectLevels(level.Base, level.Base, level.Base, level.Newest, level.Newest)
	}
}

func TestFinalizeRefusesOlderNodes(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	testserver.KeepBaseLevel(t, s.conn.NATS())
	expectFinding := func(severity bus.Severity, about string) {
		t.Helper()
		got := s.conn.Health(t.Context())
		if !slices.ContainsFunc(got, func(f bus.Finding) bool { return f.Severity == severity && f.About == about }) {
			t.Errorf("got %+v, want a finding %q about %s", got, severity, about)
		}
	}
	const old = `{"name":"old","evaluation":22}`
	s.put(subject.BucketMembers, "new", `{"name":"new","evaluation":22,"maxLevel":23}`)
	s.put(subject.BucketMembers, "old", old)
	_, err := s.conn.Definitions().Finalize(t.Context())
	if !errors.Is(err, bus.ErrOlderNodes) || !strings.HasSuffix(err.Error(), ": old") {
		t.Errorf("got %v, want a refusal that names only the old node", err)
	}
	s.expectLevels(level.Base)
	expectFinding(bus.Note, "finalize")

	s.put(subject.BucketMembers, "old", "") // it has left
	s.finalize()
	s.put(subject.BucketMembers, "old", old)
	expectFinding(bus.Failure, "old")
}

func TestAStopThatPassesAFinalizationKeepsTheActiveLevel(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	testserver.KeepBaseLevel(t, s.conn.NATS())
	s.appendRules(s.define(definition(t, "a", "X")), 0)
	s.define(definition(t, "a", "X"), definition(t, "b", "Z"))
	s.finalize()
	_, err := s.conn.Definitions().Apply(t.Context(), paused(definition(t, "a", "X")), bus.ApplyOptions{})
	testutil.Must(t, err)
	// The logs go from revision 1 to the interim revision 4, and then to 5.
	s.expectLevels(level.Base, level.Base, level.Base, level.Newest, level.Base, level.Newest)
}

func TestUpdatingAKeyKeepsTheOptionsOfLaterReleases(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.put(subject.BucketKeys, "abc", `{"name":"shop","rate":5,"later":[9007199254740993]}`)
	_, err := s.conn.WriteKeys().Update(t.Context(), "shop", func(key *bus.WriteKey) error {
		key.Rate = 0
		return nil
	})
	testutil.Must(t, err)
	kv, err := s.js.KeyValue(t.Context(), subject.BucketKeys)
	testutil.Must(t, err)
	stored, err := kv.Get(t.Context(), "abc")
	testutil.Must(t, err)
	if got := string(stored.Value()); !strings.Contains(got, `"later":[9007199254740993]`) || strings.Contains(got, `"rate"`) {
		t.Errorf("got %s, want the unknown option and no rate", got)
	}
}
