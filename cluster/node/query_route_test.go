package node

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/testutil"
)

// buyerLookups returns the ways to ask whether a user is a buyer.
func buyerLookups(ctx context.Context, n *Node, client *usher.Client) map[string]func(usher.UserKey) (bool, error) {
	routes := n.Operators()
	get := func(path, want string) (bool, error) {
		response := httptest.NewRecorder()
		routes.ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
		if response.Code != http.StatusOK {
			return false, fmt.Errorf("status %d: %s", response.Code, response.Body)
		}
		return strings.Contains(response.Body.String(), want), nil
	}
	return map[string]func(usher.UserKey) (bool, error){
		"SDK":     func(key usher.UserKey) (bool, error) { return client.IsMember(ctx, "buyers", key) },
		"profile": func(key usher.UserKey) (bool, error) { return get("/v1/profiles/"+string(key), `"buyers"`) },
		"consistent member": func(key usher.UserKey) (bool, error) {
			return get("/v1/audiences/buyers/members/"+string(key)+"?consistent=true", `"since"`)
		},
		"flags": func(key usher.UserKey) (bool, error) {
			flags, err := n.Flags(ctx, key)
			return err == nil && slices.Contains(flags.Profile.Memberships, "buyers"), err
		},
	}
}

func TestNoLookupFailsInHandover(t *testing.T) {
	t.Parallel()
	first := startForTest(t, func(c *Config) { c.Audiences = definitions(t, buyersText) })
	client, err := usher.Connect(first.URL())
	testutil.Must(t, err)
	defer client.Close()
	keys := []usher.UserKey{"u0", "u1"} // one in each partition
	for _, key := range keys {
		_, err := client.PublishAndProfile(t.Context(), usher.Event{Event: "Order Completed", UserID: string(key)})
		testutil.Must(t, err)
	}
	check := func(name string, lookup func(usher.UserKey) (bool, error)) {
		for _, key := range keys {
			if member, err := lookup(key); !member {
				t.Errorf("%s of %s: got false, %v, want a member", name, key, err)
			}
		}
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for name, lookup := range buyerLookups(t.Context(), first, client) {
		asking.Go(func() {
			for range retry.Ticks(ctx, time.Millisecond) {
				check(name, lookup)
			}
		})
	}

	var second *Node
	handedOver := false
	second = startForTest(t, func(c *Config) {
		c.NATS = &bus.Config{URL: first.URL()}
		c.AfterHandOver = func() {
			handedOver = true
			for name, lookup := range buyerLookups(t.Context(), second, client) {
				check("on the node that has left: "+name, lookup)
			}
		}
	})
	testutil.Must(t, second.Stop(t.Context()))
	if !handedOver {
		t.Error("AfterHandOver was not called")
	}
}
