package feed_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

const currentPrices = `
- {model: product, id: id}
- {attribute: viewed, public: true, value: {model: product, id: {last: id, of: Viewed, within: 1d}, columns: [price]}}
- {attribute: wished, public: true, value: {model: product, id: {trait: wish}, columns: [price]}}
`

// loadPrice stores a table whose only product has a price, or none for 0, and waits until that load is complete.
func (s *site) loadPrice(price int) {
	s.t.Helper()
	ctx, definitions := s.t.Context(), s.Node.Conn().Definitions()
	manifest, err := definitions.Manifest(ctx)
	testutil.Must(s.t, err)
	load := model.Load{Model: "product", Table: new(model.Table), Columns: []string{"price"}, News: price > 0}
	stored, _ := manifest.Model("product")
	load.Replaces = stored.Version
	if price > 0 {
		load.Table = load.Table.With([]model.Change{{ID: "kettle", Row: fmt.Sprintf(`{"price":%d}`, price)}})
	}
	revision, err := definitions.StoreLoad(ctx, load)
	testutil.Must(s.t, err)
	_, err = node.AwaitRevision(ctx, s.Node.Conn().NATS(), revision)
	testutil.Must(s.t, err)
}

// wantAttributes fails on any other event, so these tests also show that a load makes no stream start again.
func TestALoadIsPushedToAVisitorWithAnActor(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, currentPrices)
	s.loadPrice(30)
	p := s.follow(s.token(somebody, http.StatusOK), `{}`)
	s.view("kettle", "", somebody)
	p.wantAttributes(`{"viewed":[{"price":30}]}`)
	s.feed.StopPolls()
	s.loadPrice(20)
	p.wantAttributes(`{"viewed":[{"price":20}]}`)
	s.feed.StopPolls()
	s.loadPrice(0) // a silent load
	p.wantAttributes(`{}`)
}

func TestThePollBringsALoadToAVisitorWithoutAnActor(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t, func(c *node.Config) { c.Installation.Partitions, c.SessionsMax = 1, 1 })
	i.Apply(currentPrices)
	s := serveFeed(t, i, i.Node.Conn().NATS(), httptest.NewServer)
	s.loadPrice(30)
	for _, key := range []usher.UserKey{ann, "bob", "cid"} { // the others displace her
		testutil.Must(t, s.Client.UpdateTraits(t.Context(), key, map[string]any{"wish": "kettle"}))
	}
	testutil.Eventually(t, func() error {
		state, err := node.Inspect(t.Context(), s.Node.Conn().NATS(), ann)
		if err == nil && (state.Seq == 0 || state.Active) {
			return fmt.Errorf("got position %d and active %t, want a stored user", state.Seq, state.Active)
		}
		return err
	})
	p := s.follow(s.sign(ann), `{"wished":[{"price":30}]}`)
	s.loadPrice(20)
	s.feed.PollAll()
	p.wantAttributes(`{"wished":[{"price":20}]}`)
}
