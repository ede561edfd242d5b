package control

import (
	"context"
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
)

// loadPrices stores a load of the model product with another price, and returns its revision.
func (f *fixture) loadPrices() uint64 {
	f.t.Helper()
	d := f.conn.Definitions()
	m, err := d.Manifest(f.t.Context())
	testutil.Must(f.t, err)
	table := new(model.Table).With([]model.Change{{ID: "p", Row: fmt.Sprintf(`{"price":%d}`, m.Revision)}})
	revision, err := d.StoreLoad(f.t.Context(), model.Load{Model: "product", Replaces: m.Models[0].Version, Table: table, Columns: []string{"price"}})
	testutil.Must(f.t, err)
	return revision
}

// installPrices returns an installation with the audience buyers, a loaded model, and some other documents.
func installPrices(t *testing.T, documents ...string) *fixture {
	t.Helper()
	f := install(t)
	documents = append(documents, "model: product\nid: product_id\n", "audience: buyers\nwhen: {event: A}\n")
	_, err := f.Apply(t.Context(), ann(), f.request(documents...))
	testutil.Must(t, err)
	f.loadPrices()
	return f
}

const editedBuyers = "audience: buyers\nwhen: {event: B}\n"

// wantRenumbered checks that a plan, its hook and its audit record have the newest revision.
func (f *fixture) wantRenumbered(plan *Plan) {
	f.t.Helper()
	want, err := f.conn.Definitions().Newest(f.t.Context())
	testutil.Must(f.t, err)
	r, err := f.Resource(f.t.Context(), "hook", "h")
	testutil.Must(f.t, err)
	records := f.records()
	audited := records[len(records)-1].Revision
	if plan.Definitions.Revision != want || r.Rule.Revision != want || audited != want {
		f.t.Errorf("the plan has revision %d, the hook %d and the audit log %d; want %d", plan.Definitions.Revision, r.Rule.Revision, audited, want)
	}
}

func TestLoadDuringAConfirmationDoesNotAskAgain(t *testing.T) {
	t.Parallel()
	f := installPrices(t)
	seen := f.loadPrices()
	f.loadPrices()
	r := f.request(editedBuyers, hook("h", "u"))
	r.Revision = &seen
	asked := 0
	r.Confirm = func(context.Context, *Plan) error {
		asked++
		f.loadPrices()
		return nil
	}
	plan, err := f.Apply(t.Context(), ann(), r)
	if err != nil || asked != 1 {
		t.Fatalf("got %v after %d confirmations, want success after one", err, asked)
	}
	f.wantRenumbered(plan)
	f.expectActions("definitions.apply", "definitions.apply")

	r = f.request("audience: other\nwhen: {event: A}\n")
	r.Revision = &seen
	f.refused(r, CodeConflict)
}

// TestLoadTakesTheRevisionOfAStoredRule loads between a widened hook, which is stored first, and its revision.
func TestLoadTakesTheRevisionOfAStoredRule(t *testing.T) {
	t.Parallel()
	f := installPrices(t, hook("h", "u"))
	kind := hookKind()
	narrow := kind.Parse
	kind.Parse = func(file string, src []byte) (Spec, error) {
		spec, err := narrow(file, src)
		spec.Audiences = nil
		return spec, err
	}
	kind.AwaitWidened = func(context.Context, *bus.Conn, *Resource) error {
		f.loadPrices()
		return nil
	}
	f.Service = New(f.conn, Config{Kinds: Kinds{kind}})
	plan, err := f.Apply(t.Context(), ann(), f.request(editedBuyers, hook("h", "all")))
	testutil.Must(t, err)
	f.wantRenumbered(plan)
}

func TestPendingLoadsConcernTheirReaders(t *testing.T) {
	t.Parallel()
	f := installPrices(t,
		"audience: viewed\nwhen: {event: A, where: {product_id.price: 1}}\n",
		"audience: current\nwhen: {model: product, id: {trait: favorite}, where: {price: 1}}\n")
	f.loadPrices()
	for after, want := range map[uint64]string{1: "map[current:true viewed:true] map[current:true]", 2: "map[] map[current:true]"} {
		pending, err := PendingAfter(t.Context(), f.conn, after)
		if got := fmt.Sprint(pending.Affected, pending.Reloaded); err != nil || got != want {
			t.Errorf("after revision %d: got %s, %v; want %s", after, got, err, want)
		}
	}
}
