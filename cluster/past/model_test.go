package past_test

import (
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestPastTimeHasTheRowsOfThen(t *testing.T) {
	t.Parallel()
	const (
		acme      = "{audience: acme, when: {event: Viewed, where: {product_id.brand: Acme}, within: 1h}}"
		available = "{audience: available, when: {model: product, id: {last: product_id, of: Viewed, within: 1h}, where: {in_stock: true}}}"
		view      = `"event":"Viewed","properties":{"product_id":"p1"}`
	)
	n := start(t)
	n.Apply("[{model: product, id: product_id}, " + acme + ", " + available + "]")
	explain := func(q past.Question) *membership.Explanation {
		q.Key = "ann"
		x, err := node.ExplainWithNearMisses(t.Context(), n.Conn().NATS(), q)
		testutil.Must(t, err)
		return x
	}
	if got, want := explain(past.Question{Audience: "acme"}).When.Unread, "no load of model product has brought the column brand"; got != want {
		t.Errorf("before the first load: got %q, want %q", got, want)
	}

	type moment struct {
		at              int64
		acme, available bool
	}
	var moments []moment
	for _, step := range []struct {
		row, event      string
		acme, available bool
	}{
		{row: `{"brand":"Bolt","in_stock":false}`, event: view},
		{row: `{"brand":"Acme","in_stock":true}`, event: `"event":"Other"`, available: true},
		{row: `{"brand":"Acme","in_stock":false}`, event: view, acme: true},
		{row: `{"brand":"Cork","in_stock":true}`, event: `"event":"Other"`, acme: true, available: true},
	} {
		n.LoadRows("product", true, map[string]string{"p1": step.row})
		m := moment{at: send(t, n, "ann", step.event)}
		m.acme, m.available = explain(past.Question{Audience: "acme"}).Member, explain(past.Question{Audience: "available"}).Member
		if m.acme != step.acme || m.available != step.available {
			t.Errorf("live, with %s: got %+v, want %v and %v", step.row, m, step.acme, step.available)
		}
		moments = append(moments, m)
	}
	for i, live := range moments {
		stored := moment{at: live.at}
		stored.acme = explain(past.Question{Audience: "acme", At: live.at}).Member
		stored.available = explain(past.Question{Audience: "available", At: live.at}).Member
		drafted := moment{at: live.at}
		drafted.acme = explain(past.Question{Draft: acme, At: live.at}).Member
		drafted.available = explain(past.Question{Draft: available, At: live.at}).Member
		if stored != live || drafted != live {
			t.Errorf("after load %d: got %+v, and %+v for drafts; want %+v, as it was live", i+1, stored, drafted, live)
		}
	}
	miss := explain(past.Question{Audience: "acme", At: moments[0].at}).When.NearMiss
	if want := `product_id.brand is "Bolt"`; miss == nil || miss.Found != want {
		t.Errorf("got the near miss %+v, want %s", miss, want)
	}
	if explain(past.Question{Audience: "available", Then: []byte(`{"event":"Viewed","properties":{"product_id":"p9"}}`)}).Member {
		t.Error("after a hypothetical view of an unknown product: got a member, want none")
	}
}
