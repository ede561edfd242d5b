package recorded_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	productModel = "{model: product, id: product_id}"
	acmeFans     = "{audience: acme, when: {event: Viewed, where: {product_id.brand: Acme}, within: 1h}}"
	available    = "{audience: available, when: {model: product, id: {last: product_id, of: Viewed, within: 1h}, where: {in_stock: true}}}"

	acmeSoldOut = `{"brand":"Acme","in_stock":false}`
	acmeInStock = `{"brand":"Acme","in_stock":true}`
	boltSoldOut = `{"brand":"Bolt","in_stock":false}`
	boltInStock = `{"brand":"Bolt","in_stock":true}`
)

// shop is an installation of one partition with the model product.
type shop struct {
	*testnode.Node
	t   *testing.T
	log *recorded.Installation
}

func startShop(t *testing.T) *shop {
	t.Helper()
	n := testnode.Start(t, node.Config{Installation: bus.Installation{Partitions: 1}})
	n.Apply(productModel)
	log, err := recorded.Of(t.Context(), n.Conn())
	testutil.Must(t, err)
	return &shop{Node: n, t: t, log: log}
}

func (s *shop) view(user, product string) {
	s.t.Helper()
	event := fmt.Appendf(nil, `{"userId":%q,"event":"Viewed","properties":{"product_id":%q}}`, user, product)
	_, err := s.Conn().NATS().Request("events."+user, event, testutil.Timeout)
	testutil.Must(s.t, err)
	testutil.Eventually(s.t, func() error { return aged.Evaluated(s.t.Context(), s.Conn().NATS()) })
}

func (s *shop) preview(draft string) *recorded.Preview {
	s.t.Helper()
	v, err := s.log.Preview(s.t.Context(), parsed(s.t, draft), false)
	testutil.Must(s.t, err)
	return v
}

func (s *shop) count(v *recorded.Preview) *recorded.Forecast {
	s.t.Helper()
	f, err := v.Count(s.t.Context(), 0)
	testutil.Must(s.t, err)
	return f
}

func (s *shop) members(key membership.AudienceKey) int {
	s.t.Helper()
	counts, err := node.Counts(s.t.Context(), s.Conn().NATS())
	testutil.Must(s.t, err)
	return counts.Audiences[key].Members
}

func TestPreviewReadsTheRowsThatTheChangeWill(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.view("ann", "p1")
	s.view("ben", "p1")
	s.view("cat", "p2")
	if got := s.count(s.preview(acmeFans)).Unloaded; len(got) != 1 || got[0].String() != "model product has no rows yet" {
		t.Errorf("before the first load: got %v, want that the model has no rows", got)
	}
	s.LoadRows("product", false, map[string]string{"p1": acmeSoldOut, "p2": boltInStock})
	misspelled := s.count(s.preview("{audience: a, when: {event: Viewed, where: {product_id.brnad: Acme}}}"))
	if got := misspelled.Unloaded; len(got) != 1 || !slices.Equal(got[0].Columns, []string{"brnad"}) {
		t.Errorf("a misspelled column: got %v, want it named", got)
	}
	for _, c := range []struct {
		key   membership.AudienceKey
		draft string
		want  int
	}{{"acme", acmeFans, 2}, {"available", available, 1}} {
		f := s.count(s.preview(c.draft))
		s.Apply(c.draft)
		got, live := f.Moves(c.key).Enter, s.members(c.key)
		if got != c.want || live != c.want || !slices.Equal(f.Conditions, []int{c.want}) || f.Unloaded != nil {
			t.Errorf("%s: got %+v, and %d live members; want %d entries", c.key, f, live, c.want)
		}
	}

	// The loads that arrive during a preview neither hide its draft, nor count as the draft's effect.
	v := s.preview("{audience: viewers, when: {event: Viewed, within: 1h}}")
	s.LoadRows("product", true, map[string]string{"p1": acmeInStock})
	s.LoadRows("product", true, map[string]string{"p2": boltSoldOut})
	f := s.count(v)
	if got, want := f.Moves("available"), (recorded.Moves{Members: 2}); got != want || f.Moves("viewers").Enter != 3 {
		t.Errorf("after two loads: got %+v and %+v, want %+v and 3 entries", got, f.Moves("viewers"), want)
	}

	cost, err := s.log.Cost(t.Context(), "acme", nil)
	testutil.Must(t, err)
	if cost.Events != 3 || cost.Bytes == 0 {
		t.Errorf("got the cost %+v, want 3 events that leave some state", cost)
	}
}

func TestBacktestSeesEachLoadAtItsPosition(t *testing.T) {
	t.Parallel()
	since := time.Now().Add(-time.Minute).UnixMilli()
	s := startShop(t)
	first := s.LoadRows("product", false, map[string]string{"p1": acmeSoldOut, "p2": boltSoldOut})
	s.view("ann", "p1")
	s.view("ben", "p2")
	s.LoadRows("product", true, map[string]string{"p1": boltInStock})  // ann gets a message
	s.LoadRows("product", false, map[string]string{"p2": boltInStock}) // ben enters silently
	s.view("cat", "p2")                                                // cat gets a message
	last := s.LoadRows("product", true, map[string]string{"p1": boltSoldOut, "p2": acmeSoldOut})
	for draft, want := range map[string][3]int{acmeFans: {1, 1, 1}, available: {3, 6, 2}} {
		f, err := s.log.BacktestCampaign(t.Context(), parsed(t, draft)[0], 0, since, time.Now().UnixMilli()+1, 0, 0)
		testutil.Must(t, err)
		if got := [3]int{f.Past.People.With, f.Past.Changes.With, f.Past.Sends.Messages}; got != want {
			t.Errorf("%s: got the people, changes and messages %v, want %v", draft, got, want)
		}
	}

	h, err := s.log.History(t.Context(), parsed(t, available))
	testutil.Must(t, err)
	edit, err := h.At(t.Context(), first)
	testutil.Must(t, err)
	load, err := h.At(t.Context(), last)
	testutil.Must(t, err)
	if &load.Models()[0] != &edit.Models()[0] {
		t.Error("a load was compiled, want it to share the compilation of its last edit")
	}
}
