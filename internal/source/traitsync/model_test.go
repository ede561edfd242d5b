package traitsync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/ushertest"
)

const (
	productsSync = "{sync: products, model: product, directory: d, path: products.csv, key: id}"
	productCount = 100
	restockRules = `
- {model: product}
- ` + productsSync + `
- audience: restocked
  public: false
  when: {model: product, id: {trait: wish}, where: {stock: {gt: 0}}}
  max_entries: {count: 50, within: 1d}
- {destination: mail, audience: restocked, mode: trigger, url: "%s", map: {user: {formula: key}}}`
)

// modelShop has the products p0 to p99, and a trigger that mails the user pN when product pN is in stock.
type modelShop struct {
	*ushertest.Installation
	t       *testing.T
	catalog *Catalog
	file    string
	stock   map[int]string // by product; the default is 0

	mu     sync.Mutex
	mailed []string
}

func newModelShop(t *testing.T, users ...usher.UserKey) *modelShop {
	t.Helper()
	s := &modelShop{t: t, catalog: new(Catalog), file: filepath.Join(t.TempDir(), "products.csv"), stock: make(map[int]string)}
	vendor := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a short one fails the comparison
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mailed = append(s.mailed, strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(string(body)), `{"user":"`), `"}`))
	}))
	t.Cleanup(vendor.Close)
	policy := outbound.Policy{Env: func(string) (string, bool) { return "", false }}
	testutil.Must(t, policy.AllowPrivateHost(vendor.Listener.Addr().String()))
	testutil.Must(t, s.catalog.AddDirectory("d="+filepath.Dir(s.file)))
	s.Installation = ushertest.Start(t, func(c *node.Config) {
		c.Kinds, c.SyncEngine = control.Kinds{catalog.Resource(), Resource()}, s.catalog
		c.OpenDestination = func(cfg preset.Config) (preset.Sender, error) { return catalog.Open(cfg, policy) }
	})
	s.Apply(fmt.Sprintf(restockRules, vendor.URL))
	for _, user := range users {
		testutil.Must(t, s.Client.UpdateTraitsRawAsync(t.Context(), user, fmt.Appendf(nil, `{"userId":%q,"traits":{"wish":%[1]q}}`, user)))
	}
	testutil.Must(t, s.Client.Flush(t.Context()))
	return s
}

func (s *modelShop) set(first, end int, stock string) {
	for i := first; i < end; i++ {
		s.stock[i] = stock
	}
}

// export writes the first rows of the table.
func (s *modelShop) export(rows int) {
	text := []byte("id,stock\n")
	for i := range rows {
		stock, set := s.stock[i]
		if !set {
			stock = "0"
		}
		text = fmt.Appendf(text, "p%d,%s\n", i, stock)
	}
	testutil.Must(s.t, os.WriteFile(s.file, text, 0o600))
}

// run exports the first rows, and has the node run the sync.
func (s *modelShop) run(rows int, options syncs.RunOptions) *syncs.Run {
	s.t.Helper()
	s.export(rows)
	ctx, cancel := context.WithTimeout(s.t.Context(), testutil.Timeout)
	defer cancel()
	ticket, err := s.Node.Syncs().Request(ctx, control.Actor{}, "products", options)
	testutil.Must(s.t, err)
	run, err := s.Node.Syncs().Await(ctx, ticket)
	testutil.Must(s.t, err)
	return run
}

func (s *modelShop) load(rows int, options syncs.RunOptions, want syncs.Silence) *syncs.Run {
	s.t.Helper()
	run := s.run(rows, options)
	if run.Error != "" || run.Silent != want {
		s.t.Fatalf("got %+v, want a success that is silent for the reason %q", run, want)
	}
	return run
}

func (s *modelShop) expectHeld(rows int, reason string) *syncs.Run {
	s.t.Helper()
	before := s.version()
	run := s.run(rows, syncs.RunOptions{})
	named := strings.Contains(run.Error, reason) && strings.Contains(run.Error, "products --accept")
	if run.Code != syncs.CodeSourceChanged || !named || s.version() != before {
		s.t.Fatalf("got %+v and version %d, want a hold for %q and version %d", run, s.version(), reason, before)
	}
	return run
}

func (s *modelShop) version() uint64 {
	newest, err := s.Node.Conn().Definitions().Manifest(s.t.Context())
	testutil.Must(s.t, err)
	stored, _ := newest.Model("product")
	return stored.Version
}

func (s *modelShop) expectEntry(user usher.UserKey, want usher.Cause) {
	s.t.Helper()
	if got := s.Await(usher.Entered, "restocked", user).Cause; got != want {
		s.t.Errorf("%s: got an entry with the cause %s, want %s", user, got, want)
	}
}

func (s *modelShop) expectMailed(want ...string) {
	s.t.Helper()
	testutil.Eventually(s.t, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if got := slices.Sorted(slices.Values(s.mailed)); !slices.Equal(got, want) {
			return fmt.Errorf("got mails to %q, want %q", got, want)
		}
		return nil
	})
}

func TestDamagedFeedsOfAModelFireNoTrigger(t *testing.T) {
	t.Parallel()
	s, plain := newModelShop(t, "p0", "p1", "p2", "p3", "p4", "p5", "p30", "p60", "p99"), syncs.RunOptions{}
	s.expectHeld(0, "the table is empty")

	t.Log("a first feed")
	s.set(0, 1, "1")
	s.load(productCount, plain, syncs.SilentFirst)
	s.expectEntry("p0", usher.CauseRuleChanged)
	if before, run := s.version(), s.load(productCount, plain, ""); run.Unchanged != productCount || s.version() != before {
		t.Errorf("an unchanged table: got %+v and version %d, want version %d", run, s.version(), before)
	}

	t.Log("a truncated feed, and its repair beside a real restock")
	s.expectHeld(40, "had 100 usable rows and now has 40")
	s.load(70, plain, "")
	s.set(99, 100, "1")
	s.set(1, 2, "1")
	if run := s.load(productCount, plain, ""); run.Updated != 31 || run.Imported != 30 {
		t.Errorf("got %+v, want 31 updated rows, 30 of them silently", run)
	}
	s.expectEntry("p99", usher.CauseRuleChanged)
	s.expectEntry("p1", usher.CauseTraits)

	t.Log("an edit of the sync, a bad row, and its repair")
	s.Apply(strings.Replace(productsSync, "}", ", types: {stock: number}}", 1))
	s.set(2, 3, "1")
	s.set(3, 4, "many")
	if run := s.load(productCount, plain, syncs.SilentEdited); !strings.Contains(run.Warning, `products.csv:5, id "p3"`) {
		t.Errorf("got the warning %q, want the bad row", run.Warning)
	}
	s.expectEntry("p2", usher.CauseRuleChanged)
	s.set(3, 4, "1")
	s.load(productCount, plain, "")
	s.expectEntry("p3", usher.CauseRuleChanged)

	t.Log("a restore")
	testutil.Must(t, s.Node.Conn().Restoration().MarkModels(t.Context()))
	s.set(4, 5, "1")
	s.load(productCount, plain, syncs.SilentRestored)
	s.expectEntry("p4", usher.CauseRuleChanged)
	s.set(5, 6, "1")
	s.load(productCount, plain, "")

	t.Log("grossly wrong feeds")
	whole := maps.Clone(s.stock)
	s.set(10, 70, "")
	if run := s.expectHeld(productCount, `60 of the 100 values of column "stock"`); run.MassChange {
		t.Errorf("got %+v, want no mass change", run)
	}
	s.stock = whole
	s.set(20, 50, "1")
	if run := s.expectHeld(productCount, "30 rows change in a table of 100"); !run.MassChange {
		t.Errorf("got %+v, want a mass change", run)
	}
	s.load(productCount, syncs.RunOptions{Accept: true}, syncs.SilentRequested)
	s.expectEntry("p30", usher.CauseRuleChanged)

	t.Log("a real sale")
	s.set(50, 80, "1")
	s.expectHeld(productCount, "--announce")
	s.load(productCount, syncs.RunOptions{Accept: true, Announce: true}, "")
	s.expectMailed("p1", "p5", "p60")
}

// runByHand runs the sync beside the node's scheduler, and calls look before each look at the nodes.
func (s *modelShop) runByHand(ctx context.Context, options syncs.RunOptions, look func(*syncs.Revisions)) (run syncs.Run, err error) {
	document, err := parseDocument(productsSync)
	testutil.Must(s.t, err)
	// The node would purge a state without a lease.
	const lease = `{"state": "by-hand", "lease": {"expires": "2999-01-01T00:00:00Z"}}`
	testutil.Must(s.t, s.Node.Conn().Records("sync-run").Put(ctx, "by-hand", []byte(lease)))
	job := &syncs.Job{Spec: document, State: "by-hand", Options: options, Log: slog.New(slog.DiscardHandler)}
	job.Revisions = func(ctx context.Context) (syncs.Revisions, error) {
		status, err := s.Node.Cluster(ctx)
		if err != nil {
			return syncs.Revisions{}, err
		}
		reached := syncs.Revisions{Live: status.LiveRevision, Complete: status.CompleteRevision}
		look(&reached)
		return reached, ctx.Err()
	}
	return run, s.catalog.Run(ctx, s.Node.Conn(), job, &run)
}

func (s *modelShop) loadByHand(rows int) syncs.Run {
	s.t.Helper()
	s.export(rows)
	run, err := s.runByHand(s.t.Context(), syncs.RunOptions{}, func(*syncs.Revisions) {})
	testutil.Must(s.t, err)
	return run
}

// crashAfterLoad ends a run once it has stored one load.
func (s *modelShop) crashAfterLoad(rows int, options syncs.RunOptions) {
	s.t.Helper()
	s.export(rows)
	ctx, crash := context.WithCancel(s.t.Context())
	defer crash()
	before := s.version()
	_, err := s.runByHand(ctx, options, func(*syncs.Revisions) {
		if s.version() != before {
			crash()
		}
	})
	if !errors.Is(err, context.Canceled) {
		s.t.Fatalf("got %v, want a canceled run", err)
	}
}

func (s *modelShop) expectStock(id, want string) {
	s.t.Helper()
	definitions := s.Node.Conn().Definitions()
	newest, err := definitions.Manifest(s.t.Context())
	testutil.Must(s.t, err)
	table, err := definitions.Rows(s.t.Context(), &newest, "product")
	testutil.Must(s.t, err)
	if row, _ := table.Row(id); model.DecodeRow(row)["stock"] != want {
		s.t.Errorf("got the row %s, want a stock of %s", row, want)
	}
}

func TestInterruptedRunsOfAModel(t *testing.T) {
	t.Parallel()
	s := newModelShop(t, "p1", "p2", "p99")
	s.loadByHand(productCount)

	t.Log("a node freezes after it has read the table, and another takes over")
	for _, newest := range []string{"0", "7"} { // with 0, the other run stores nothing
		s.set(0, 1, "5")
		s.export(productCount)
		takeOver := sync.OnceFunc(func() {
			s.set(0, 1, newest)
			s.loadByHand(productCount)
		})
		if _, err := s.runByHand(t.Context(), syncs.RunOptions{}, func(*syncs.Revisions) { takeOver() }); !errors.Is(err, errSuperseded) {
			t.Errorf("the frozen run: got %v, want %v", err, errSuperseded)
		}
		s.expectStock("p0", newest)
	}

	t.Log("a frozen node's load arrives while its successor runs")
	s.set(0, 1, "8")
	s.export(productCount)
	lateLoad := sync.OnceFunc(func() {
		old := new(model.Table).With([]model.Change{{ID: "p0", Row: `{"id":"p0","stock":"1"}`}})
		_, err := s.Node.Conn().Definitions().StoreLoad(t.Context(), model.Load{Model: "product", Replaces: s.version(), Table: old})
		testutil.Must(t, err)
	})
	_, err := s.runByHand(t.Context(), syncs.RunOptions{}, func(*syncs.Revisions) { lateLoad() })
	testutil.Must(t, err)
	s.expectStock("p0", "8")

	t.Log("a crash between the silent load and the news loses neither the news nor the removals")
	s.set(1, 2, "1")
	s.crashAfterLoad(90, syncs.RunOptions{})
	s.expectStock("p1", "0")
	s.set(99, 100, "1")
	s.loadByHand(productCount)
	s.expectEntry("p1", usher.CauseTraits)
	s.expectEntry("p99", usher.CauseRuleChanged)

	t.Log("the run after an unfinished silent one is silent")
	s.set(3, 4, "1")
	s.crashAfterLoad(productCount, syncs.RunOptions{Resend: true})
	s.set(2, 3, "1")
	if run := s.loadByHand(productCount); run.Silent != syncs.SilentResumed {
		t.Errorf("got %+v, want a silent run", run)
	}
}

func TestLoadWaitsForEarlierRevisionsAndRestsAfterASweep(t *testing.T) {
	t.Parallel()
	s := newModelShop(t)
	s.export(productCount)
	looks := 0
	_, err := s.runByHand(t.Context(), syncs.RunOptions{}, func(reached *syncs.Revisions) {
		looks++
		if looks <= 3 {
			reached.Complete = 0
		}
		if looks <= 4 && s.version() != 0 {
			t.Error("the load was stored before the earlier revision was complete")
		}
	})
	testutil.Must(t, err)

	complete := func(context.Context) (syncs.Revisions, error) { return syncs.Revisions{Complete: s.version()}, nil }
	job := &syncs.Job{Revisions: complete, Log: slog.New(slog.DiscardHandler)}
	long := newTurn(s.Node.Conn(), job)
	if taken, err := long.take(t.Context()); !taken || err != nil {
		t.Fatalf("after a brief sweep: got %t and %v, want the turn at once", taken, err)
	}
	long.swept = time.Hour
	testutil.Must(t, long.run(t.Context(), func(uint64) (uint64, error) { return s.version(), nil }))
	if taken, err := newTurn(s.Node.Conn(), job).take(t.Context()); taken || err != nil {
		t.Errorf("after a long sweep: got %t and %v, want a rest", taken, err)
	}
	if got := restAfter(10 * time.Second); got != 39*time.Second {
		t.Errorf("got a rest of %v after a sweep of 10s, want 39s", got)
	}
}

// Behind a pending edit, a pause could make the logs skip the load, and its news would be lost.
func TestLoadWaitsForAnEditThatOvertakesIt(t *testing.T) {
	t.Parallel()
	s := newModelShop(t, "p1")
	s.loadByHand(productCount)
	s.set(1, 2, "1")
	s.export(productCount)
	before, looks := s.version(), 0
	_, err := s.runByHand(t.Context(), syncs.RunOptions{}, func(reached *syncs.Revisions) {
		looks++
		switch {
		case looks == 1: // the run has read the newest revision, and is about to take the turn
			s.Apply("{audience: late, when: {trait: wish, exists: true}}")
		case looks <= 3:
			reached.Complete = before
			if s.version() != before {
				t.Error("the load was stored before the edit was complete")
			}
		}
	})
	testutil.Must(t, err)
	s.expectEntry("p1", usher.CauseTraits)
}

func TestRunAndPreviewNameMisreadColumns(t *testing.T) {
	t.Parallel()
	s := newModelShop(t)
	s.Apply(`
- {audience: typo, when: {model: product, id: {trait: wish}, where: {stokc: 1}}}
- audience: plenty
  when: {formula: "rows[0].stock * 2.0 > 9.0", with: {rows: {model: product, id: {trait: wish}, columns: [stock]}}}`)
	run := s.load(productCount, syncs.RunOptions{}, syncs.SilentFirst)
	preview, err := s.Node.Syncs().Preview(t.Context(), control.Actor{}, &syncs.PreviewRequest{Name: "products", Limit: 1})
	testutil.Must(t, err)
	for _, got := range []string{run.Warning, strings.Join(preview.Warnings, "; ")} {
		if !strings.Contains(got, `no column "stokc": did you mean "stock"?`) || !strings.Contains(got, "types: {stock: number}") {
			t.Errorf("got the warning %q, want the misspelled column and the type", got)
		}
	}
	if got := string(preview.Rows[0].Traits["id"]); got != `"p0"` {
		t.Errorf("got the key's cell %s, want p0", got)
	}
	if traits, err := supplied(t.Context(), s.Node.Conn()); len(traits[""]) > 0 || err != nil {
		t.Errorf("got the traits %v (%v), want none", traits, err)
	}

	second, err := control.Kinds{Resource()}.Parse(map[string][]byte{"b.yaml": []byte(strings.Replace(productsSync, "products,", "more,", 1))})
	testutil.Must(t, err)
	_, err = s.Node.Control().Apply(t.Context(), control.Actor{}, &control.Request{Documents: second})
	if err == nil || !strings.Contains(err.Error(), "sync products already loads model product") {
		t.Errorf("a second sync: got %v, want a refusal", err)
	}
}

func TestSyncOfAModelNeedsItsDeclarationAndLevel(t *testing.T) {
	t.Parallel()
	documents, err := control.Kinds{Resource()}.Parse(map[string][]byte{"a.yaml": []byte(productsSync)})
	testutil.Must(t, err)
	if err := documents.CheckComplete(); err == nil || !strings.Contains(err.Error(), `unknown model "product"`) {
		t.Errorf("got %v, want an unknown model", err)
	}
	spec := documents.Resources[0].Spec
	testutil.Must(t, spec.CheckLevel(level.Newest))
	if err := spec.CheckLevel(23); !errors.Is(err, level.ErrNotFinalized) {
		t.Errorf("at level 23: got %v, want %v", err, level.ErrNotFinalized)
	}
	if spec.Supplies != nil || spec.Refutes != nil {
		t.Errorf("got %+v, want no traits", spec)
	}
}

func TestModelFileNeedsNoTypeForItsKeyOrDates(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "products.csv")
	testutil.Must(t, os.WriteFile(path, []byte("id,price,released\n7,1.50,2027-01-02\n"), 0o600))
	_, columns, err := ReadModelFile(t.Context(), path, &audience.Model{Name: "product"}, nil, func(string) {})
	testutil.Must(t, err)
	for column, want := range map[string]bool{"id": false, "price": true, "released": false} {
		if got := columns.IsText(column); got != want {
			t.Errorf("column %s is text: got %t, want %t", column, got, want)
		}
	}
}

func TestModelFileIsReadLikeItsSync(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "products.csv")
	testutil.Must(t, os.WriteFile(path, []byte("SKU;Price\n7;1,50\n"), 0o600))
	document, err := parseDocument("{sync: s, model: product, connection: db, table: t, key: sku, columns: [price], types: {price: decimal-comma}}")
	testutil.Must(t, err)
	declared := &audience.Model{Name: "product", IDs: []string{"products.sku"}}
	for want, document := range map[string][]byte{`{"price":1.5,"sku":"7"}`: document, `{"Price":"1,50","sku":"7"}`: nil} {
		table, _, err := ReadModelFile(t.Context(), path, declared, document, func(string) {})
		testutil.Must(t, err)
		if got, _ := table.Row("7"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if _, _, err := ReadModelFile(t.Context(), path, &audience.Model{Name: "product"}, nil, nil); err == nil {
		t.Error("a file without a known key was read")
	}
}
