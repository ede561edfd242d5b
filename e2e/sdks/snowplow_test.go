//go:build sdks

package sdks

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

// TestRecipesWorkWithSnowplowsShopPlugin has three people share a browser: see testdata/snowplow-shop.cjs.
func TestRecipesWorkWithSnowplowsShopPlugin(t *testing.T) {
	i := ushertest.Start(t)
	// The page backdates its events, which does not shorten hold_for.
	checkout := strings.Replace(recipe(t, "Abandoned checkout", "yaml"), "hold_for: 14m", "hold_for: 1s", 1)
	i.Apply(checkout + "---\n" + recipe(t, "Cart after removals", "yaml") + `---
audience: own-visit-only
when:
  all:
    - {page: /, count: {eq: 1}, within: lifetime}
    - {event: Product Added, count: {eq: 2}, within: lifetime}
    - {event: [Product Removed, Order Completed], within: lifetime}
---
audience: paid
when: {event: Order Completed, where: {order_id: A1, total: 65, products.product_id: scarf}, within: lifetime}
`)
	_, url, key := serveGateway(t, i, &bus.WriteKey{Name: "shop", Public: true})
	cmd := exec.Command("node", "testdata/snowplow-shop.cjs", url, key)
	cmd.Env = []string{"NODE_PATH=../../bin/events/node_modules"}
	if page := program.Start(t, cmd); page.End(t) != 0 {
		t.Fatalf("the page failed:\n%s%s", page.Out, page.Err)
	}
	for user, want := range map[usher.UserKey][]usher.AudienceKey{
		"abandons": {"abandoned-checkout", "items-in-cart", "own-visit-only"},
		"buys":     {"own-visit-only", "paid"},
		"empties":  {"abandoned-checkout", "own-visit-only"},
	} {
		testutil.Eventually(t, func() error {
			memberships, err := i.Client.Memberships(t.Context(), user)
			if err != nil {
				return err
			}
			var got []usher.AudienceKey
			for _, m := range memberships {
				got = append(got, m.Audience)
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				return fmt.Errorf("audiences of %q: got %v, want %v", user, got, want)
			}
			return nil
		})
	}
}
