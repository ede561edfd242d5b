package console_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// TestStoredTraitsAreABoundedSample stores more users than the sample reads, and more names than it returns.
func TestStoredTraitsAreABoundedSample(t *testing.T) {
	t.Parallel()
	const users, namesMax = 5100, 200
	n := testnode.Start(t, node.Config{})
	client, err := usher.Connect(n.URL())
	testutil.Must(t, err)
	defer client.Close()
	for i := range users {
		key := fmt.Sprintf("u%d", i)
		update := fmt.Appendf(nil, `{"userId": %q, "traits": {"plan": "pro", "own_%d": true}}`, key, i)
		testutil.Must(t, client.UpdateTraitsRawAsync(t.Context(), usher.UserKey(key), update))
	}
	testutil.Must(t, client.Flush(t.Context()))
	n.Apply(buyersText) // its revision follows the updates in each log
	n.Age()

	pages := console.New(console.Config{Node: n.Node, Log: slog.New(slog.DiscardHandler), Open: true})
	defer pages.Close()
	server := httptest.NewServer(pages)
	defer server.Close()
	response, err := http.Get(server.URL + "/console/traits")
	testutil.Must(t, err)
	defer func() { _ = response.Body.Close() }()
	var got struct{ Traits []string }
	testutil.Must(t, json.NewDecoder(response.Body).Decode(&got))
	if len(got.Traits) != namesMax || got.Traits[0] != "plan" || !slices.IsSorted(got.Traits[1:]) {
		t.Errorf("got status %d and %d names, %q; want %d, with plan first and the rest in order", response.StatusCode, len(got.Traits), got.Traits, namesMax)
	}
}
