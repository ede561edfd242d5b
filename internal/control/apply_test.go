package control

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

func TestApplyRecordsOnlyChanges(t *testing.T) {
	t.Parallel()
	f := install(t)
	dry := f.request(buyers, hook("a", "x"))
	dry.DryRun = true
	f.expect(dry, "buyers added 1", "hook/a added 1")
	f.expect(f.request(buyers, hook("a", "x")), "buyers added 1", "hook/a added 1")
	f.expect(f.request("# why\n"+buyers, "# how\n"+hook("a", "x")), "buyers unchanged 1", "hook/a unchanged 1")
	if r, err := f.Resource(t.Context(), "hook", "a"); err != nil || r.Text != "# how\n"+hook("a", "x") || r.By != "ann" {
		t.Errorf("got %+v, %v, want the new comment", r, err)
	}
	f.refused(f.request(carts, "audience: vip\nwhen: {audience: missing}\n"), CodeDefinition)
	f.refused(f.request(carts, "hook: b\naudience: missing\n"), CodeDefinition)
	f.refused(&Request{Delete: []Ref{{"hook", "a"}, {KindAudience, "carts"}}}, CodeNotFound)
	f.refused(&Request{Delete: []Ref{{"hook", "a"}, {"hook", "*"}}}, CodeNotFound)
	f.refused(&Request{Delete: []Ref{{"other", "a"}}}, CodeNotFound)
	f.refused(&Request{Delete: []Ref{{KindAudience, "buyers"}}}, CodeInUse)
	f.expect(&Request{Delete: []Ref{ParseRef("buyers"), ParseRef("hook/a"), ParseRef("hook/a")}}, "buyers removed 1", "hook/a removed 1")

	f.expectActions("definitions.apply", "definitions.delete")
	for i, r := range f.records() {
		if r.ID != uint64(i+1) || r.Revision != r.ID || r.Actor != ann() || len(r.Items) != 2 || time.Since(r.Time).Abs() > time.Hour {
			t.Errorf("record %d is %+v", i+1, r)
		}
	}
}

func TestAttributeRef(t *testing.T) {
	t.Parallel()
	f := install(t)
	f.expect(f.request("attribute: views\nvalue: {event: Product Viewed, within: 1d}\npublic: true\n"), "attribute:views added 1")
	f.expect(&Request{Delete: []Ref{ParseRef("attribute:views")}}, "attribute:views removed 1")
	if item := f.records()[1].Items[0]; item.Ref() != (Ref{KindAttribute, "views"}) {
		t.Errorf("got %+v", item)
	}
}

func TestExpectedVersions(t *testing.T) {
	t.Parallel()
	f := install(t)
	at := func(r *Request, ref string, version uint64) *Request {
		r.Versions = map[Ref]uint64{ParseRef(ref): version}
		return r
	}
	edited := strings.Replace(buyers, "Completed", "Paid", 1)
	f.refused(at(f.request(buyers), "buyers", 1), CodeConflict)
	f.expect(at(f.request(buyers), "buyers", 0), "buyers added 1")
	f.refused(at(f.request(edited), "buyers", 0), CodeConflict)
	f.expect(at(f.request(edited), "buyers", 1), "buyers changed 2")
	f.expect(at(f.request(hook("a", "x")), "hook/a", 0), "hook/a added 1")
	f.refused(at(f.request(hook("a", "y")), "hook/a", 0), CodeConflict)
	f.expect(at(&Request{Delete: []Ref{{"hook", "a"}}}, "hook/a", 1), "hook/a removed 1")
	f.expect(f.request(hook("a", "x")), "hook/a added 2")
	f.refused(at(f.request(hook("a", "y")), "hook/a", 1), CodeConflict) // read before it was recreated
	f.refused(at(&Request{Delete: []Ref{{KindAudience, "carts"}}}, "carts", 1), CodeConflict)

	r := f.request(carts)
	r.Revision = new(uint64(1))
	f.refused(r, CodeConflict)
	r.Revision = new(uint64(2))
	f.expect(r, "carts added 1")
}

func TestPruneOnlyDefinedKinds(t *testing.T) {
	t.Parallel()
	f := install(t)
	prune := func(documents ...string) *Request {
		r := f.request(documents...)
		r.Prune = true
		return r
	}
	f.expect(f.request(buyers, carts, hook("a", "x"), hook("b", "x")), "buyers added 1", "carts added 1", "hook/a added 1", "hook/b added 1")
	f.refused(prune(carts), CodeInUse)
	f.expect(prune(buyers), "carts removed 1", "buyers unchanged 1")
	f.expect(prune(buyers, hook("b", "y")), "buyers unchanged 1", "hook/b changed 2", "hook/a removed 1")
}

func TestConfirmSeesConcurrentChanges(t *testing.T) {
	t.Parallel()
	f := install(t)
	r := f.request(buyers, hook("a", "mine"))
	var overwrites [][]string
	r.Confirm = func(_ context.Context, plan *Plan) error {
		if overwrites = append(overwrites, describe(plan.Overwrites())); len(overwrites) == 1 {
			f.expect(f.request(buyers, hook("a", "theirs")), "buyers added 1", "hook/a added 1")
		}
		return nil
	}
	f.expect(r, "buyers unchanged 1", "hook/a changed 2")
	if len(overwrites) != 2 || !slices.Equal(overwrites[1], []string{"hook/a changed 2"}) {
		t.Errorf("got %q, want a second plan that overwrites the hook", overwrites)
	}
	f.expectActions("definitions.apply", "definitions.apply")
}

// Nodes that start together apply the same files. Each change is recorded exactly once.
func TestConcurrentApplies(t *testing.T) {
	t.Parallel()
	f := install(t)
	const writers = 6
	var all sync.WaitGroup
	want := []string{"buyers added 1", "hook/a added 1", "hook/b added 1"}
	for i := range writers {
		want = append(want, fmt.Sprintf("own-%d added 1", i))
		requests := []*Request{f.request(buyers, hook("a", "x"), hook("b", "x")), f.request(fmt.Sprintf("audience: own-%d\nwhen: {event: X}\n", i))}
		all.Go(func() {
			for _, r := range requests {
				if _, err := f.Apply(t.Context(), ann(), r); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	var got []string
	for _, r := range f.records() {
		if got = append(got, describe(r.Items)...); r.Unconfirmed {
			t.Errorf("unconfirmed: %+v", r)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("recorded %q, want %q", got, want)
	}
}

func TestParseResources(t *testing.T) {
	t.Parallel()
	kinds := Kinds{hookKind()}
	for text, place := range map[string]string{
		buyers + "---\n" + hook("a", "bad"):              "a.yaml:6:6",
		hook("a", "x") + "---\n" + hook("a", "y"):        "a.yaml:5:1",
		hook("a.b", "x"):                                 "a.yaml:1:1",
		hook("a", "x") + "url: y\n":                      "a.yaml:4:1",
		"hook: [a]\n":                                    "a.yaml:1:7",
		hook("a", strings.Repeat("x", SpecMax)):          "a.yaml:1:1",
		`[{"hook": "a", "audience": "b", "url": "bad"}]`: "a.yaml:1:40",
	} {
		var wrong audience.Diagnostics
		if _, err := kinds.Parse(map[string][]byte{"a.yaml": []byte(text)}); !errors.As(err, &wrong) || wrong[0].Place.String() != place || wrong[0].Excerpt == "" {
			t.Errorf("%.60q: got %.200v, want an error at %s", text, err, place)
		}
	}
	d, err := kinds.Parse(map[string][]byte{"a.yaml": []byte("\ufeffaudience: buyers\r\nhook: a\r\nurl: \"<ü>\\n\"\r\nid: 9007199254740993\r\n")})
	if want := `{"hook":"a","audience":"buyers","url":"\u003cü\u003e\n","id":9007199254740993}`; err != nil || string(d.Resources[0].Spec.JSON) != want {
		t.Fatalf("got %+v, %v, want %s", d, err, want)
	}
	if warnings := d.Warnings(audience.SessionIdle); len(warnings) > 0 {
		t.Errorf("a file of resources is not empty: %v", warnings)
	}
}

// A leading comment must not swallow a file whose lines end in a lone carriage return.
func TestParseCarriageReturns(t *testing.T) {
	t.Parallel()
	text := strings.ReplaceAll("# why\n"+buyers+"---\n"+hook("a", "x"), "\n", "\r")
	d, err := Kinds{hookKind()}.Parse(map[string][]byte{"a.yaml": []byte(text)})
	if err != nil || len(d.Definitions) != 1 || len(d.Resources) != 1 {
		t.Fatalf("got %+v, %v, want an audience and a hook", d, err)
	}
	if got := d.texts[d.Definitions[0]]; strings.Contains(got, "hook") {
		t.Errorf("the audience's text is %q", got)
	}
}

func TestResourceLimit(t *testing.T) {
	t.Parallel()
	f := install(t)
	documents := []string{buyers}
	for i := range ResourcesMax {
		documents = append(documents, hook(fmt.Sprint("h", i), "x"))
	}
	r := f.request(documents...)
	r.Documents.Resources = append(r.Documents.Resources, f.request(hook("more", "x")).Documents.Resources...)
	f.refused(r, CodeLimit)
	f.expectActions()
}

func TestWatch(t *testing.T) {
	t.Parallel()
	f := install(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	lists := make(chan []Resource, 10)
	go func() {
		defer close(lists)
		f.Watch(ctx, "hook", func(all []Resource) { lists <- all })
	}()
	next := func(want int) {
		t.Helper()
		if all, ok := <-lists; !ok || len(all) != want {
			t.Fatalf("got %+v, want %d resources", all, want)
		}
	}
	next(0)
	f.expect(f.request(buyers, hook("a", "x")), "buyers added 1", "hook/a added 1")
	next(1)
	f.expect(&Request{Delete: []Ref{{"hook", "a"}}}, "hook/a removed 1")
	next(0)
	cancel()
	if all, ok := <-lists; ok {
		t.Errorf("got %+v without a change", all)
	}
}

// Listings do not grow with the number of deleted resources, whose versions still go on counting.
func TestDeletedResourcesAreRetired(t *testing.T) {
	t.Parallel()
	f := install(t)
	watch := func() {
		t.Helper()
		before, err := f.ResourcesRevision(t.Context(), "hook")
		testutil.Must(t, err)
		testutil.Must(t, f.report(t.Context(), "hook", func([]Resource) {}))
		_, deleted, err := f.list(t.Context(), "hook")
		testutil.Must(t, err)
		if after, err := f.ResourcesRevision(t.Context(), "hook"); err != nil || after != before || len(deleted) > 1 {
			t.Errorf("revision %d became %d, and a listing reads the deleted %q; %v", before, after, deleted, err)
		}
	}
	f.expect(f.request(buyers, hook("a", "x"), hook("b", "x"), hook("c", "x")), "buyers added 1", "hook/a added 1", "hook/b added 1", "hook/c added 1")
	f.expect(&Request{Delete: []Ref{{"hook", "a"}, {"hook", "b"}, {"hook", "c"}}}, "hook/a removed 1", "hook/b removed 1", "hook/c removed 1")

	recreate := f.request(hook("a", "y"))
	recreate.Confirm = func(_ context.Context, plan *Plan) error {
		if len(plan.Concurrent) > 0 {
			t.Errorf("retiring counts as a concurrent change: %v", plan.Concurrent)
		}
		watch()
		return nil
	}
	f.expect(recreate, "hook/a added 2")
	testutil.Must(t, f.retire(t.Context(), "hook", "a")) // by a node that listed it before
	f.expect(f.request(hook("a", "y"), hook("b", "y")), "hook/a unchanged 2", "hook/b added 2")
	f.expect(&Request{Delete: []Ref{{"hook", "a"}, {"hook", "b"}}}, "hook/a removed 2", "hook/b removed 2")
	watch()
	f.refused(&Request{Delete: []Ref{{"hook", "a"}}}, CodeNotFound)
	f.expect(f.request(hook("a", "z"), hook("c", "z")), "hook/a added 3", "hook/c added 2")
}

func TestBackupHasResourcesAndAudit(t *testing.T) {
	t.Parallel()
	f := install(t)
	f.expect(f.request(buyers, hook("a", "x")), "buyers added 1", "hook/a added 1")
	path := filepath.Join(t.TempDir(), "backup")
	out, err := os.Create(path)
	testutil.Must(t, err)
	_, err = backup.Write(t.Context(), f.conn, out, func(backup.Progress) {})
	testutil.Must(t, errors.Join(err, out.Close()))
	file, err := backup.Open(path)
	testutil.Must(t, err)
	defer func() { _ = file.Close() }()

	restored := &fixture{New(connect(t), Config{Kinds: f.kinds}), t}
	testutil.Must(t, file.Restore(t.Context(), restored.conn, func(backup.Progress) {}))
	restored.expect(f.request(hook("a", "y")), "hook/a changed 2")
	if records := restored.records(); len(records) != 2 || !records[0].Time.Equal(f.records()[0].Time) {
		t.Errorf("got %+v, want the restored record and a new one", records)
	}
}

func TestReviewFindsHeldOutNonMembersInEitherOrder(t *testing.T) {
	t.Parallel()
	const (
		plain  = "audience: offer\nwhen: {event: Viewed}\n"
		tested = plain + "holdout: {percent: 10}\n"
		rest   = "audience: rest\nwhen: {all: [{event: Viewed}, {audience: offer, is: not_member}]}\n"
	)
	f := install(t)
	for _, step := range []struct {
		text string
		want int
	}{{plain, 0}, {rest, 0}, {tested, 1}, {rest, 1}, {plain, 0}} {
		r := f.request(step.text)
		plan, err := f.Apply(t.Context(), ann(), r)
		testutil.Must(t, err)
		review, err := f.Review(t.Context(), plan)
		if testutil.Must(t, err); len(review.Warnings) != step.want {
			t.Errorf("%s: got %v, want %d warnings", step.text, review.Warnings, step.want)
		}
	}
}

func TestUnchangedDefinitionKeepsItsTimeAndAuthor(t *testing.T) {
	t.Parallel()
	f := install(t)
	written := func(actor, text string) bus.Written {
		r := f.request(text)
		_, err := f.Apply(t.Context(), Actor{Name: actor}, r)
		testutil.Must(t, err)
		w, _, err := f.conn.Definitions().Written(t.Context(), r.Documents.Definitions[0])
		testutil.Must(t, err)
		return w
	}
	first, again := written("ann", buyers), written("bob", "# why\n"+buyers)
	if again.By != "ann" || !again.At.Equal(first.At) || again.Text == first.Text {
		t.Errorf("got %+v after %+v, want only the text to change", again, first)
	}
}
