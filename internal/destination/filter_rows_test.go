package destination

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	neverBoughtAcme = "when: {not: {event: Ordered, where: {product_id.brand: Acme}}}"
	inStock         = "when: {model: product, id: {trait: wish}, where: {in_stock: true}}"
	withoutModel    = "when: {trait: vip, eq: true}"
)

// productRules returns a revision in which the audience cart has some fields. Its model is loaded if it has columns.
func productRules(t *testing.T, cart string, columns ...string) *modelRules {
	t.Helper()
	definitions, err := rules.Parse("a.yaml", []byte(`- {model: product, id: product_id}
- {audience: stocked, `+inStock+`}
- {audience: any-product, when: {model: product, id: {trait: wish}}}
- {audience: no-acme, `+neverBoughtAcme+`}
- {attribute: wish, value: {model: product, id: {trait: wish}, columns: [name]}}
- {audience: cart, `+cart+`}`))
	testutil.Must(t, err)
	var versioned []audience.Versioned
	for _, d := range definitions {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	testutil.Must(t, err)
	stored := model.Stored{Name: "product", Columns: columns}
	if len(columns) > 0 {
		stored.Version = 2
	}
	return &modelRules{models: []model.Stored{stored}, reads: &editReads{set: set.WithColumns(map[string][]string{"product": columns})}}
}

func TestTriggerAwaitsOnlyTheRowsThatItNeeds(t *testing.T) {
	t.Parallel()
	const (
		notLoaded = "sync products has not loaded model product yet"
		isStale   = "sync products, which loads model product, is stale"
	)
	now := time.Now()
	all := []string{"brand", "in_stock", "name"}
	fresh := control.ModelSync{Name: "products", StaleAt: now.Add(time.Minute)}
	stale := control.ModelSync{Name: "products", StaleAt: now.Add(-time.Minute)}
	requiring := func(key usher.AudienceKey) triggerNeeds {
		return triggerNeeds{require: key, all: []usher.AudienceKey{key}}
	}
	reading := func(key usher.AudienceKey) triggerNeeds { return triggerNeeds{all: []usher.AudienceKey{key}} }
	for name, c := range map[string]struct {
		cart    string
		needs   triggerNeeds
		columns []string
		sync    control.ModelSync
		want    string
	}{
		"no model":                     {cart: withoutModel, sync: stale},
		"an event's row, not loaded":   {cart: neverBoughtAcme, sync: fresh, want: notLoaded},
		"no sync":                      {cart: neverBoughtAcme, want: "no sync loads model product"},
		"an unlisted column":           {cart: neverBoughtAcme, columns: []string{"Brand"}, sync: fresh, want: "model product has no column brand"},
		"an event's row, stale":        {cart: neverBoughtAcme, columns: all, sync: stale},
		"current rows, fresh":          {cart: inStock, columns: all, sync: fresh},
		"current rows, stale":          {cart: inStock, columns: all, sync: stale, want: isStale},
		"current rows, no schedule":    {cart: inStock, columns: all, sync: control.ModelSync{Name: "products"}},
		"a reference, stale":           {cart: "when: {audience: stocked}", columns: all, sync: stale, want: isStale},
		"no column, not loaded":        {cart: "when: {audience: any-product}", sync: fresh, want: notLoaded},
		"carried rows, stale":          {cart: withoutModel + ", carry: {wish: {attribute: wish}}", columns: all, sync: stale},
		"require, stale":               {cart: withoutModel, needs: requiring("stocked"), columns: all, sync: stale, want: isStale},
		"exclude, not loaded":          {cart: withoutModel, needs: reading("no-acme"), sync: fresh, want: notLoaded},
		"a mapped attribute, unloaded": {cart: withoutModel, needs: reading("attribute:wish"), sync: fresh, want: notLoaded},
		"a mapped attribute, stale":    {cart: withoutModel, needs: reading("attribute:wish"), columns: all, sync: stale},
	} {
		got := ""
		needs := productRules(t, c.cart, c.columns...).needsOf("cart", c.needs)
		if wait := awaitedRows(needs, map[string]control.ModelSync{"product": c.sync}, now); wait != nil {
			got = wait.Reason
		}
		if got != c.want {
			t.Errorf("%s: got the reason %q, want %q", name, got, c.want)
		}
	}
}

// rowsRig is a trigger whose model is loaded in revision 2.
type rowsRig struct {
	*rig
	active  atomic.Uint64 // the revision of the users' partition
	staleAt atomic.Pointer[time.Time]
	asked   atomic.Int64
}

func newRowsRig(t *testing.T, cfg preset.Config, cart string) *rowsRig {
	t.Helper()
	cfg.Mode, cfg.Attempts = preset.Trigger, 1
	r := &rowsRig{rig: newRig(t, storedConfig(cfg), preset.Limits{}, always(http.StatusOK))}
	r.active.Store(1)
	r.staleAt.Store(new(time.Time))
	revisions := map[uint64]*modelRules{1: productRules(t, cart), 2: productRules(t, cart, "brand", "in_stock")}
	r.filter.barrier = func(context.Context, CaughtUpRequest) (uint64, error) {
		r.asked.Add(1)
		return r.active.Load(), nil
	}
	r.filter.rows = &rowGate{
		rulesAt: func(_ context.Context, revision uint64) (*modelRules, error) { return revisions[revision], nil },
		syncs: func(context.Context) (map[string]control.ModelSync, error) {
			return map[string]control.ModelSync{"product": {Name: "products", StaleAt: *r.staleAt.Load()}}, nil
		},
		now: time.Now,
	}
	return r
}

// Rule 38c.
func TestTriggerWaitsUntilTheFirstLoadIsActiveForItsUser(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRowsRig(t, preset.Config{}, neverBoughtAcme)
		r.toggle("buyer", "browser")
		r.wantAfter(t, time.Minute)
		r.move("buyer", usher.CauseRuleChanged, "")
		r.active.Store(2)
		r.wantAfter(t, 2*time.Second, "browser entered")
	})
}

func TestStaleSyncHoldsEntriesUpToTheirMaxAge(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRowsRig(t, preset.Config{MaxAge: time.Minute}, inStock)
		r.active.Store(2)
		r.staleAt.Store(new(time.Now().Add(-time.Second)))
		r.toggle("early")
		r.wantAfter(t, 45*time.Second)
		r.toggle("late")
		r.wantAfter(t, 45*time.Second)
		r.staleAt.Store(new(time.Now().Add(time.Hour)))
		r.wantAfter(t, 2*time.Second, "late entered")
		if got := r.tally.snapshot().Skipped[SkipExpired]; got != 1 {
			t.Errorf("got %d expired entries, want 1", got)
		}
	})
}

func TestEntriesThatWaitForRowsShareTheirRequests(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRowsRig(t, preset.Config{}, neverBoughtAcme)
		for i := range 200 {
			r.toggle(fmt.Sprint("u", i))
		}
		r.wantAfter(t, time.Minute)
		if got, limit := r.asked.Load(), int64(200*60/4); got > limit {
			t.Errorf("got %d requests in a minute, want at most %d", got, limit)
		}
	})
}

// An entity's owner may be in a partition that is further behind.
func TestRecipientIsReadAfterTheLoad(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRowsRig(t, preset.Config{Require: "no-acme"}, withoutModel)
		r.active.Store(2)
		r.filter.rows.needs = triggerNeeds{require: "no-acme", all: []usher.AudienceKey{"no-acme"}}
		r.filter.recipient = func(_ context.Context, request RecipientRequest) (*Recipient, error) {
			if request.Revision != 2 {
				t.Errorf("got a request for revision %d, want 2", request.Revision)
			}
			return new(Recipient), nil
		}
		r.toggle("ann")
		r.wantAfter(t, time.Second, "ann entered")
	})
}
