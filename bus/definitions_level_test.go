package bus_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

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

// The records of a node of each release.
const (
	nodeOf080 = `{"name":"of-0.8.0","evaluation":22}`
	nodeOf090 = `{"name":"of-0.9.0","evaluation":22,"maxLevel":23}`
)

// expectLevelFindings checks whether the installation's health asks to finalize, and which nodes it calls too old.
func (s *site) expectLevelFindings(want ...string) {
	s.t.Helper()
	var got []string
	for _, f := range s.conn.Health(s.t.Context()) {
		asksToFinalize := f.Severity == bus.Note && f.About == "finalize"
		namesNode := f.Severity == bus.Failure && strings.HasPrefix(f.About, "of-")
		if asksToFinalize || namesNode {
			got = append(got, f.About)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Errorf("got findings about %q, want %q", got, want)
	}
}

func TestFinalizeRefusesOlderNodes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		at       level.Level
		keep     func(testing.TB, *nats.Conn)
		findings []string
	}{
		{level.Base, testserver.KeepBaseLevel, []string{"finalize"}},
		{level.Previous, testserver.KeepPreviousLevel, []string{"finalize", "of-0.8.0"}},
	} {
		s := newSite(t, 1)
		c.keep(t, s.conn.NATS())
		setOlder := func(of080, of090 string) {
			s.put(subject.BucketMembers, "a", of080)
			s.put(subject.BucketMembers, "b", of090)
		}
		s.put(subject.BucketMembers, "new", fmt.Sprintf(`{"name":"of-now","evaluation":22,"maxLevel":%d}`, level.Newest))
		setOlder(nodeOf080, nodeOf090)
		_, err := s.conn.Definitions().Finalize(t.Context())
		if !errors.Is(err, bus.ErrOlderNodes) || !strings.HasSuffix(err.Error(), ": of-0.8.0, of-0.9.0") {
			t.Errorf("at level %d: got %v, want a refusal that names only the old nodes", c.at, err)
		}
		s.expectLevels(c.at)
		s.expectLevelFindings(c.findings...)

		setOlder("", "") // they have left
		s.finalize()
		s.expectLevels(c.at, level.Newest)
		s.expectLevelFindings()
		setOlder(nodeOf080, nodeOf090)
		s.expectLevelFindings("of-0.8.0", "of-0.9.0")
	}
}

func TestEachRevisionKeepsItsLevelThroughTwoFinalizations(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.put(subject.BucketDefinitions, "rev.1", `{"revision":1,"evaluation":22}`)
	_, err := s.conn.Definitions().TakeOver(t.Context())
	testutil.Must(t, err)
	s.put(subject.BucketDefinitions, "rev.2", `{"revision":2,"evaluation":23}`) // 0.9.0 has finalized
	s.define(definition(t, "a", "X"))
	s.finalize()
	s.expectLevels(level.Base, level.Base, level.Previous, level.Previous, level.Newest)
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
