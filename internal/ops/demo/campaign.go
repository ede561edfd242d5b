package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// The campaign's visitors come once and abandon a checkout. They know nothing of the holdout: only a reminder
// that reaches the inbox changes their behaviour.
const (
	abandonerPrefix = "simulated-"
	abandonerEvery  = 150 * time.Millisecond
	abandonersMax   = 3000

	// The shares of visitors who order without a reminder, and with one.
	ordersAnyway   = 0.15
	ordersReminded = 0.45
	// A visitor decides this long after the checkout: halfway through the goal window of campaign.yaml.
	decidesAfter = 15 * time.Second
)

// campaign simulates the visitors whose lift the demo measures.
type campaign struct {
	reminded sync.Map // by the key of each visitor: whether a reminder has arrived
}

// remind delivers a reminder, and reports whether the key is a simulated visitor's.
func (c *campaign) remind(key usher.UserKey) bool {
	c.reminded.CompareAndSwap(key, false, true)
	return strings.HasPrefix(string(key), abandonerPrefix)
}

// play publishes the visitors' events until all have decided or ctx ends.
func (c *campaign) play(ctx context.Context, seed uint64, publish func(Action)) {
	random := rand.New(rand.NewPCG(seed, 0xca47))
	var visiting sync.WaitGroup
	defer visiting.Wait()
	for n := 1; n <= abandonersMax && retry.Sleep(ctx, abandonerEvery) == nil; n++ {
		key := usher.UserKey(fmt.Sprintf("%s%04d", abandonerPrefix, n))
		item, reluctance := shelved("headphones", random.IntN(shelf)), random.Float64()
		visiting.Go(func() { c.visit(ctx, key, item, reluctance, publish) })
	}
}

func (c *campaign) visit(ctx context.Context, key usher.UserKey, item product, reluctance float64, publish func(Action)) {
	track := func(name string, properties map[string]any) {
		properties["simulated"] = true
		publish(Action{Key: key, Event: usher.Event{Type: usher.Track, Event: name, UserID: string(key), MessageID: string(key) + " " + name, Properties: properties}})
	}
	c.reminded.Store(key, false)
	track("Checkout Started", map[string]any{"products": []any{map[string]any{"name": item.id, "price": item.price}}})
	if retry.Sleep(ctx, decidesAfter) != nil {
		return
	}
	reminded := c.reminded.CompareAndDelete(key, true)
	persuaded := reminded && reluctance < ordersReminded
	if reluctance < ordersAnyway || persuaded {
		track("Order Completed", map[string]any{"total": item.price, "currency": "EUR"})
	}
}
