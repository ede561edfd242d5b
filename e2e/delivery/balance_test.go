package delivery

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestBusyDestinationMovesToAnAddedNode(t *testing.T) {
	t.Parallel()
	url, _ := startServers(&site{TB: t})
	client, err := usher.Connect(url, usher.WithUser("operator", "operator"))
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	s := siteOf(t, joinNode(t, url, "first", open), client)
	s.applyCart()
	fromFirst, fromSecond := receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	s.apply("{destination: a, audience: cart, url: '%s'}\n---\n{destination: b, audience: cart, url: '%[1]s'}", fromFirst.URL)
	s.add("ann")
	s.until("the first node runs both", func() bool { return fromFirst.count() == 2 })

	joinNode(t, url, "second", func(d preset.Config) (preset.Sender, error) {
		d.URL = fromSecond.URL
		return open(d)
	})
	users := 1
	testutil.Eventually(t, func() error {
		users++
		s.add(fmt.Sprint("user", users))
		if got := fromSecond.count(); got < 10 {
			return fmt.Errorf("the second node: got %d requests, want 10", got)
		}
		return nil
	})
	s.members(users)
	for _, name := range []string{"a", "b"} {
		s.await(name, func(s *destination.Status) bool { return s.Pending == 0 && int(s.Delivered) >= users })
	}
	if got := len(fromFirst.calls()) + len(fromSecond.calls()); got != 2*users {
		t.Errorf("got %d deliveries, want each of %d once", got, 2*users)
	}
}
