package bus_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	productModel = "model: product\nid: product_id\n"
	cheapViewers = "audience: cheap\nwhen: {event: Viewed, where: {product_id.price: {lt: 5}}}\n"
)

// shop is a site with the model product, which its first revision declares and an audience reads.
type shop struct {
	*site
	defs  *bus.Definitions
	table *model.Table // of the last load
}

func newShop(t *testing.T) *shop {
	t.Helper()
	s := &shop{site: newSite(t, 1)}
	s.defs = s.conn.Definitions()
	s.apply(productModel, cheapViewers)
	return s
}

func (s *shop) parse(documents ...string) []*audience.Definition {
	s.t.Helper()
	docs, err := rules.Parse("shop.yaml", []byte(strings.Join(documents, "---\n")))
	testutil.Must(s.t, err)
	return docs
}

func (s *shop) apply(documents ...string) uint64 {
	s.t.Helper()
	change, err := s.defs.Apply(s.t.Context(), s.parse(documents...), bus.ApplyOptions{})
	testutil.Must(s.t, err)
	return change.Revision
}

func (s *shop) manifest(revision uint64) *bus.Manifest {
	s.t.Helper()
	m, err := s.defs.ManifestAt(s.t.Context(), revision)
	testutil.Must(s.t, err)
	return &m
}

func (s *shop) product() model.Stored {
	s.t.Helper()
	m, err := s.defs.Manifest(s.t.Context())
	testutil.Must(s.t, err)
	stored, _ := m.Model("product")
	return stored
}

// next returns the news that some changes are.
func (s *shop) next(changes ...model.Change) model.Load {
	return model.Load{Model: "product", Replaces: s.product().Version, Table: s.table.With(changes), Columns: []string{"price"}, News: true}
}

func (s *shop) store(load model.Load) uint64 {
	s.t.Helper()
	revision, err := s.defs.StoreLoad(s.t.Context(), load)
	testutil.Must(s.t, err)
	s.table = load.Table
	return revision
}

func (s *shop) load(changes ...model.Change) uint64 {
	s.t.Helper()
	return s.store(s.next(changes...))
}

// reprice stores a number of loads, each of which changes the price of p0.
func (s *shop) reprice(loads int) (last uint64) {
	s.t.Helper()
	for range loads {
		last = s.load(priced(0, int(s.product().Version)+100))
	}
	return last
}

func priced(id, price int) model.Change {
	return model.Change{ID: fmt.Sprintf("p%d", id), Row: fmt.Sprintf(`{"price":%d}`, price)}
}

// record returns a stored record of the definitions' bucket.
func (s *site) record(key string) string {
	s.t.Helper()
	kv, err := s.js.KeyValue(s.t.Context(), subject.BucketDefinitions)
	testutil.Must(s.t, err)
	entry, err := kv.Get(s.t.Context(), key)
	testutil.Must(s.t, err)
	return string(entry.Value())
}

// TestManifestWithoutModelsIsStoredAsBefore has the fields of 0.9.0, whose nodes read the record until finalizing.
func TestManifestWithoutModelsIsStoredAsBefore(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.define(definition(t, "a", "X"))
	s.define(definition(t, "a", "Y"))
	m, err := s.conn.Definitions().Manifest(t.Context())
	testutil.Must(t, err)
	const form = `{"revision":2,"evaluation":%d,"digest":%q,"audiences":[{"key":"a","version":2,"digest":%q}]`
	got, _, _ := strings.Cut(s.record("rev.2"), `,"sessions":`)
	if want := fmt.Sprintf(form, m.Evaluation, m.Digest, m.Audiences[0].Digest); strings.TrimSuffix(got, "}") != want {
		t.Errorf("got %s, want %s}", got, want)
	}
}

func TestOnlyALoadWithANewColumnIsAnEdit(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.load(priced(1, 10))
	s.load(priced(1, 9))
	if got := s.load(); got != 3 {
		t.Errorf("an unchanged table: got revision %d, want its version, 3", got)
	}
	silent := s.next(priced(2, 1))
	silent.News = false
	s.store(silent)
	branded := s.next()
	branded.Columns = []string{"brand"}
	s.store(branded)
	s.load(priced(1, 8))
	s.apply("audience: other\nwhen: {event: A}\n")
	for revision, want := range map[uint64]string{
		1: "edit 1, news false, version 0, 0 rows []",
		2: "edit 2, news false, version 2, 1 rows [price]",
		3: "edit 2, news true, version 3, 1 rows [price]",
		4: "edit 2, news false, version 4, 2 rows [price]",
		5: "edit 5, news false, version 5, 2 rows [brand price]",
		6: "edit 5, news true, version 6, 2 rows [brand price]",
		7: "edit 7, news false, version 6, 2 rows [brand price]",
	} {
		m := s.manifest(revision)
		product := m.Models[0]
		got := fmt.Sprintf("edit %d, news %t, version %d, %d rows %v", m.LastEdit(), m.IsNews(), product.Version, product.Rows, product.Columns)
		if got != want || m.Revision != revision || len(m.Audiences) < 2 {
			t.Errorf("revision %d: got %s and %d definitions, want %s", revision, got, len(m.Audiences), want)
		}
	}
	if record := s.record("rev.6"); strings.Contains(record, "cheap") || strings.Contains(record, "brand") {
		t.Errorf("a load's record repeats its edit: %s", record)
	}
}

func TestPartitionsGetALoadWithItsRows(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.load(priced(1, 10))
	s.load(priced(1, 9))
	read := func(revision uint64) *rules.RuleSet {
		done := make(chan partition.RuleSetRead, 1)
		s.bus.ReadRuleSet(partition.ReadRuleSet{Revision: revision}, func(in partition.RuleSetRead) { done <- in })
		return (<-done).Rules
	}
	empty, edit, load := read(1), read(2), read(3)
	if empty.NeedsRows() || len(empty.ModelReads("cheap")[0].Unlisted) != 1 || len(load.ModelReads("cheap")[0].Unlisted) != 0 {
		t.Errorf("got the reads %+v and %+v, want price unlisted only before the first load", empty.ModelReads("cheap"), load.ModelReads("cheap"))
	}
	row, _ := load.Rows()["product"].Row("p1")
	if row != `{"price":9}` || !load.IsNewsAfter(edit) || edit.IsLoad() || load.LastEdit() != 2 {
		t.Errorf("got the row %s, news %t and the edit %d; want the price 9 as news after edit 2", row, load.IsNewsAfter(edit), load.LastEdit())
	}
	if &edit.Models()[0] != &load.Models()[0] {
		t.Error("the load was compiled again")
	}
}

// TestFrozenNodesLoadIsDropped stores a table that was read before another load.
func TestFrozenNodesLoadIsDropped(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.load(priced(1, 10))
	frozen := s.next(priced(1, 9))
	newest := s.load(priced(1, 8))
	if _, err := s.defs.StoreLoad(t.Context(), frozen); !errors.Is(err, model.ErrReplaced) || s.product().Version != newest {
		t.Errorf("got %v and version %d, want a refusal and version %d", err, s.product().Version, newest)
	}
}

func TestOneOfConcurrentLoadsIsStored(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.load(priced(1, 10))
	const writers = 6
	var loads []model.Load
	for i := range writers {
		loads = append(loads, s.next(priced(1, i)))
	}
	results := make(chan error, writers)
	for _, load := range loads {
		go func() {
			_, err := s.defs.StoreLoad(t.Context(), load)
			results <- err
		}()
	}
	stored := 0
	for range writers {
		if err := <-results; err == nil {
			stored++
		} else if !errors.Is(err, model.ErrReplaced) {
			t.Error(err)
		}
	}
	if stored != 1 || s.product().Version != 3 || s.storedVersions() != 2 {
		t.Errorf("got %d successes, version %d and the rows of %d loads; want 1, 3 and 2", stored, s.product().Version, s.storedVersions())
	}
}

func TestModelInUseStaysAndARecreatedOneIsEmpty(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.load(priced(1, 10))
	ctx := t.Context()
	_, deleting := s.defs.Delete(ctx, audience.ModelKey("product"))
	_, pruning := s.defs.Apply(ctx, s.parse(cheapViewers), bus.ApplyOptions{PruneMissing: true})
	_, narrowing := s.defs.Apply(ctx, s.parse("model: product\nid: sku\n"), bus.ApplyOptions{})
	for what, err := range map[string]error{"deleting": deleting, "pruning": pruning, "removing the id": narrowing} {
		if _, refused := errors.AsType[audience.Diagnostics](err); !refused || !strings.Contains(err.Error(), "cheap") {
			t.Errorf("%s: got %v, want a refusal that names the audience", what, err)
		}
	}
	s.apply("model: product\nid: [product_id, sku]\n")
	if got := s.product(); got.Rows != 1 {
		t.Errorf("after an edit of the declaration: got %+v, want its row", got)
	}
	_, err := s.defs.Delete(ctx, audience.ModelKey("product"), "cheap")
	testutil.Must(t, err)
	s.apply(productModel)
	if got := s.product(); got.Version != 0 || got.Rows != 0 || got.Columns != nil || got.Load != "" {
		t.Errorf("got %+v, want a model without a load", got)
	}
}

func TestPlannedChangeFollowsLoads(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	ctx, base := t.Context(), s.load(priced(1, 10))
	planned, err := s.defs.Apply(ctx, s.parse("audience: a\nwhen: {event: A}\n"), bus.ApplyOptions{DryRun: true})
	testutil.Must(t, err)
	loaded := s.reprice(2)
	made, err := s.defs.Make(ctx, planned)
	if err != nil || made.Revision != loaded+1 || s.product().Version != loaded {
		t.Fatalf("got revision %d, version %d, %v; want the edit after load %d, with its rows", made.Revision, s.product().Version, err, loaded)
	}
	s.reprice(1)
	if _, err := s.defs.DeleteOn(ctx, base, "a"); !errors.Is(err, bus.ErrConflict) {
		t.Errorf("based on a revision before an edit: got %v, want a conflict", err)
	}
	if _, err := s.defs.DeleteOn(ctx, made.Revision, "a"); err != nil {
		t.Errorf("based on the last edit: %v", err)
	}
}

// TestInterimRevisionKeepsTheRowsThatItFollows stops an audience while an edit and a load are pending.
func TestInterimRevisionKeepsTheRowsThatItFollows(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.appendRules(1, 0)
	active := s.load(priced(1, 10))
	s.appendRules(active, 0)
	s.apply("audience: a\nwhen: {event: A, within: 1d}\n")
	planned, err := s.defs.PlanDelete(t.Context(), "cheap")
	testutil.Must(t, err)
	pending := s.load(priced(1, 9))
	stop, err := s.defs.Make(t.Context(), planned)
	testutil.Must(t, err)
	interim := s.manifest(pending + 1)
	if !stop.Ahead || interim.Interim == nil || interim.Models[0].Version != active || s.product().Version != pending {
		t.Errorf("got %+v, then version %d; want an interim revision with version %d, then %d", interim, s.product().Version, active, pending)
	}
	history, err := s.defs.Versions(t.Context(), "cheap", 0, 10)
	if err != nil || len(history.Versions) != 2 || history.Versions[0].Revision != stop.Revision {
		t.Errorf("got the versions %+v, %v; want the addition and the deletion", history, err)
	}
}

func TestReadersOfEditsPassOverLoads(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	ctx, first := t.Context(), s.load(priced(1, 10))
	s.reprice(3)
	added := s.apply("audience: a\nwhen: {event: A}\n")
	deleted, err := s.defs.Delete(ctx, "a")
	testutil.Must(t, err)
	s.reprice(140) // more than the revisions in which deletions are searched
	other := s.apply("audience: b\nwhen: {event: B}\n")
	newest := s.reprice(20)
	requests := func() uint64 { return s.conn.NATS().Stats().OutMsgs }
	before := requests()

	if found, err := s.defs.RecentDeletions(ctx, newest); err != nil || len(found) != 1 {
		t.Errorf("got the deletions %v, %v; want that of a", found, err)
	}
	history, err := s.defs.Versions(ctx, "a", 0, 10)
	if err != nil || len(history.Versions) != 2 || history.Versions[1].Revision != added || history.Next != 0 {
		t.Errorf("got the versions %+v, %v; want two, from revision %d", history, err, added)
	}
	var visited []uint64
	testutil.Must(t, s.defs.Edits(ctx, first+1, func(revision uint64, _ []bus.Edit) { visited = append(visited, revision) }))
	if want := []uint64{added, deleted.Revision, other}; !slices.Equal(visited, want) {
		t.Errorf("got the edits %v, want %v", visited, want)
	}
	if got, err := s.defs.UnchangedSince(ctx, s.manifest(newest), "b", 0); err != nil || got != other {
		t.Errorf("b is unchanged since %d, %v; want %d", got, err, other)
	}
	if got, err := s.defs.UnchangedSince(ctx, s.manifest(newest), "cheap", 0); err != nil || got != 1 {
		t.Errorf("cheap is unchanged since %d, %v; want 1", got, err)
	}
	if sent := requests() - before; sent > newest {
		t.Errorf("five readers sent %d requests for %d revisions", sent, newest)
	}
	for after, want := range map[uint64]uint64{0: 1, first: added, added: added + 1, added + 1: other, other - 1: other, other: 0} {
		if got, err := s.defs.NextEdit(ctx, after); err != nil || got != want {
			t.Errorf("the edit after %d: got %d, %v; want %d", after, got, err, want)
		}
	}
}
