package bus_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func names(entries []bus.ManifestEntry) string {
	text := ""
	for _, e := range entries {
		text += fmt.Sprintf("%s@%d ", e.Key, e.Version)
	}
	return text
}

func describe(c *bus.Change) string {
	return fmt.Sprintf("%d added %schanged %sunchanged %sremoved %s", c.Revision, names(c.Added), names(c.Changed), names(c.Unchanged), names(c.Removed))
}

func TestApply(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	d := s.conn.Definitions()
	for _, step := range []struct {
		docs []*audience.Definition
		opts bus.ApplyOptions
		want string
	}{
		{nil, bus.ApplyOptions{}, "0 added changed unchanged removed "},
		{[]*audience.Definition{definition(t, "b", "X"), definition(t, "a", "X")}, bus.ApplyOptions{}, "1 added a@1 b@1 changed unchanged removed "},
		{[]*audience.Definition{definition(t, "b", "X")}, bus.ApplyOptions{}, "1 added changed unchanged a@1 b@1 removed "},
		{[]*audience.Definition{definition(t, "b", "Y")}, bus.ApplyOptions{DryRun: true}, "1 added changed b@2 unchanged a@1 removed "},
		{[]*audience.Definition{definition(t, "b", "Y"), definition(t, "c", "X")}, bus.ApplyOptions{}, "2 added c@1 changed b@2 unchanged a@1 removed "},
		{[]*audience.Definition{definition(t, "b", "X")}, bus.ApplyOptions{PruneMissing: true}, "3 added changed b@3 unchanged removed a@1 c@1 "},
	} {
		change, err := d.Apply(t.Context(), step.docs, step.opts)
		if got := describe(&change); err != nil || got != step.want {
			t.Errorf("got %q, %v; want %q", got, err, step.want)
		}
	}
	manifest, docs, err := d.Current(t.Context())
	if err != nil || manifest.Revision != 3 || names(manifest.Audiences) != "b@3 " || len(docs) != 1 {
		t.Fatalf("the newest is %+v with %d documents, %v", manifest, len(docs), err)
	}
	if got, want := docs[0].Digest(), definition(t, "b", "X").Digest(); got != want {
		t.Errorf("the stored definition has digest %s, want %s", got, want)
	}
}

func TestApplyIsRefusedWhole(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	d := s.conn.Definitions()
	refers, err := rules.Parse("refers.yaml", []byte("audience: refers\nwhen:\n  audience: nobody\n"))
	if err != nil {
		t.Fatal(err)
	}
	_, err = d.Apply(t.Context(), append(refers, definition(t, "good", "X")), bus.ApplyOptions{})
	var wrong audience.Diagnostics
	if !errors.As(err, &wrong) || wrong[0].File != "refers.yaml" {
		t.Errorf("a reference to nobody: %v, want a diagnostic in refers.yaml", err)
	}
	_, err = d.Apply(t.Context(), []*audience.Definition{definition(t, "twice", "X"), definition(t, "twice", "Y")}, bus.ApplyOptions{})
	if !errors.As(err, &wrong) {
		t.Errorf("two definitions of one audience: %v, want a diagnostic", err)
	}
	if manifest, _, err := d.Current(t.Context()); err != nil || manifest.Revision != 0 {
		t.Errorf("the newest revision is %d, %v; want 0", manifest.Revision, err)
	}
}

func TestDelete(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	d := s.conn.Definitions()
	s.define(definition(t, "a", "X"), definition(t, "b", "X"))
	if _, err := d.Delete(t.Context(), "a", "x"); !errors.Is(err, bus.ErrUnknownAudience) {
		t.Errorf("deleting one that does not exist: %v, want %v", err, bus.ErrUnknownAudience)
	}
	change, err := d.Delete(t.Context(), "a")
	if got, want := describe(&change), "2 added changed unchanged b@1 removed a@1 "; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

// TestApplyRace applies concurrently: no change is lost and no revision is skipped.
func TestApplyRace(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	const sides = 6
	var wg sync.WaitGroup
	for i := range sides {
		wg.Go(func() {
			doc := definition(t, fmt.Sprintf("a%d", i), "X")
			if _, err := s.conn.Definitions().Apply(context.WithoutCancel(t.Context()), []*audience.Definition{doc}, bus.ApplyOptions{}); err != nil {
				t.Errorf("side %d: %v", i, err)
			}
		})
	}
	wg.Wait()
	manifest, _, err := s.conn.Definitions().Current(t.Context())
	if err != nil || manifest.Revision != sides || len(manifest.Audiences) != sides {
		t.Errorf("the newest is revision %d with %d audiences, %v; want %d and %d", manifest.Revision, len(manifest.Audiences), err, sides, sides)
	}
}

// TestHeadIsMovedOn covers a writer that dies between storing a manifest and advancing the head.
func TestHeadIsMovedOn(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.define(definition(t, "a", "X"))
	s.define(definition(t, "b", "X"))
	stream, err := s.js.Stream(t.Context(), "KV_"+subject.BucketDefinitions)
	if err != nil {
		t.Fatal(err)
	}
	head := "$KV." + subject.BucketDefinitions + ".head"
	if err := stream.Purge(t.Context(), jetstream.WithPurgeSubject(head)); err != nil {
		t.Fatal(err)
	}
	told := make(chan uint64, 10)
	defer s.bus.Watch(func(r partition.RevisionAvailable) { told <- r.Revision })()
	for got := range told { // an intermediate revision may be reported first
		if got == 2 {
			break
		}
	}
	if got := s.define(definition(t, "c", "X")); got != 3 {
		t.Errorf("the next revision is %d, want 3", got)
	}
}

// TestRevisionIsToldWithoutHead checks that watchers see a revision at once, even if its writer died before
// advancing the head.
func TestRevisionIsToldWithoutHead(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.define(definition(t, "a", "X"))
	told := make(chan uint64, 10)
	defer s.bus.Watch(func(r partition.RevisionAvailable) { told <- r.Revision })()
	if got := <-told; got != 1 {
		t.Fatalf("told of revision %d, want 1", got)
	}
	kv, err := s.js.KeyValue(t.Context(), subject.BucketDefinitions)
	if err != nil {
		t.Fatal(err)
	}
	first, err := kv.Get(t.Context(), "rev.1")
	if err != nil {
		t.Fatal(err)
	}
	second := bytes.Replace(first.Value(), []byte(`"revision":1`), []byte(`"revision":2`), 1)
	if _, err := kv.Create(t.Context(), "rev.2", second); err != nil {
		t.Fatal(err)
	}
	select {
	case got := <-told:
		if got != 2 {
			t.Errorf("told of revision %d, want 2", got)
		}
	case <-time.After(10 * time.Second):
		t.Error("not told of revision 2")
	}
}

// TestManyDefinitions needs more than one record for the manifest.
func TestManyDefinitions(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	var docs []*audience.Definition
	for i := range 2100 {
		docs = append(docs, definition(t, fmt.Sprintf("a%d", i), "X"))
	}
	revision := s.define(docs...)
	ch := make(chan *rules.RuleSet, 1)
	s.bus.ReadRuleSet(partition.ReadRuleSet{Revision: revision}, func(r partition.RuleSetRead) { ch <- r.Rules })
	if got := len((<-ch).Audiences()); got != len(docs) {
		t.Errorf("the rule set has %d audiences, want %d", got, len(docs))
	}
}

func TestOtherEvaluation(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	data := fmt.Appendf(nil, `{"revision":1,"evaluation":%d,"digest":"x"}`, level.Newest+1)
	kv, err := s.js.KeyValue(t.Context(), subject.BucketDefinitions)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := kv.Create(t.Context(), "rev.1", data); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.conn.Definitions().Current(t.Context()); !errors.Is(err, bus.ErrEvaluation) {
		t.Errorf("got %v, want %v", err, bus.ErrEvaluation)
	}
	// The installation's nodes could neither read nor skip a revision of this build.
	_, err = s.conn.Definitions().Apply(t.Context(), []*audience.Definition{definition(t, "a", "X")}, bus.ApplyOptions{})
	if !errors.Is(err, bus.ErrEvaluation) {
		t.Errorf("apply: got %v, want %v", err, bus.ErrEvaluation)
	}
	if _, err := kv.Get(t.Context(), "rev.2"); !errors.Is(err, jetstream.ErrKeyNotFound) {
		t.Errorf("revision 2: got %v, want none", err)
	}
}

func TestDeleteNamesDependents(t *testing.T) {
	t.Parallel()
	d := newSite(t, 1).conn.Definitions()
	defs, err := rules.Parse("a.yaml", []byte(`
- {attribute: views, value: {event: Viewed}}
- {attribute: score, value: {formula: views * views}}
- {audience: keen, when: {attribute: score, gte: 3}, carry: {score: {attribute: score}}}
- {audience: mail, when: {audience: keen}, carry: {score: {attribute: score}}}
`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Apply(t.Context(), defs, bus.ApplyOptions{}); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[membership.AudienceKey]string{
		"attribute:views": "cannot delete attribute:views: it is used by attribute:score",
		"attribute:score": "cannot delete attribute:score: it is used by keen, mail",
		"keen":            "cannot delete keen: it is used by mail",
	} {
		_, err := d.Delete(t.Context(), key)
		if got, _ := errors.AsType[audience.Diagnostics](err); len(got) != 1 || got[0].Message != want {
			t.Errorf("%s: got %v, want %q", key, err, want)
		}
	}
	change, err := d.Delete(t.Context(), "attribute:views", "attribute:score", "keen", "mail")
	if err != nil || len(change.Removed) != 4 {
		t.Errorf("deleting all removed %v, %v", change.Removed, err)
	}
}
