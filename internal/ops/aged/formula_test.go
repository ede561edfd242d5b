package aged_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
)

// A customer's cart exceeds 0 until it is emptied, if the plan is pro. Other plans have a higher limit.
const overLimit = `
audience: over-limit
when:
  formula: "cart > (plan == 'pro' ? 0.0 : 100.0)"
  with:
    cart: {sum: amount, of: Cart Changed, within: 1d}
    plan: {trait: plan}
`

func TestFormulaComparesMergedEventsWithAPurgedTrait(t *testing.T) {
	t.Parallel()
	in := agedtest.Start(t, agedtest.Config{})
	pro, free := workload.CustomerID(400), workload.CustomerID(401)
	for _, customer := range []string{pro, free} {
		device := "device-of-" + customer
		for range 3 {
			testutil.Must(t, in.Client.Publish(t.Context(), usher.Event{AnonymousID: device, Event: "Cart Changed", Properties: map[string]any{"amount": 9.99}}))
		}
		testutil.Must(t, in.Client.Publish(t.Context(), usher.Event{Type: usher.Identify, UserID: customer, AnonymousID: device}))
	}
	nc, key := in.Node.Conn().NATS(), usher.UserKey(pro)
	testutil.Eventually(t, func() error { // the merge takes several steps
		got, err := node.ExplainMore(t.Context(), nc, past.Question{Key: key, Draft: overLimit, At: time.Now().UnixMilli()})
		if err == nil && (!got.Member || len(got.Unknown) > 0) {
			return fmt.Errorf("explanation of the draft: got %+v, want a member and nothing unknown", got)
		}
		return err
	})
	in.AwaitEvaluated()
	var preview *recorded.Forecast
	testutil.Must(t, node.Preview(t.Context(), nc, node.Draft{Definitions: overLimit}, func(f *recorded.Forecast) { preview = f }))
	if got := preview.Moves("over-limit"); got.Enter != 1 {
		t.Errorf("preview: got %+v, want 1 entry", got)
	}
	in.Apply(overLimit)
	in.Await(usher.Entered, "over-limit", key)

	in.Restart()
	if got, err := in.Client.Members(t.Context(), "over-limit"); err != nil || len(got) != 1 || got[0].Key != key {
		t.Fatalf("got members %+v (%v), want only %s", got, err, key)
	}
	testutil.Must(t, in.Client.Publish(t.Context(), usher.Event{UserID: pro, Event: "Cart Changed", Properties: map[string]any{"amount": -29.97}}))
	in.Await(usher.Exited, "over-limit", key)
}
