package feed_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// Two nodes serve a separate gateway while other pages keep asking. The edits wait for no node, like `apply --wait 0`.
func TestPrivateFlagsEndWhenTheEditIsStored(t *testing.T) {
	t.Parallel()
	const visible, private = risk + "---\n" + recent + public, risk + hidden + "---\n" + recent
	s := startAsGateway(t, false, visible)
	s.view("kettle", "", somebody)
	s.track("Declined", "", somebody)
	s.Await(usher.Entered, "risk", somebody)
	second, err := node.Start(t.Context(), node.Config{NATS: &bus.Config{URL: s.URL}})
	testutil.Must(t, err)
	defer func() { testutil.Must(t, second.Stop(t.Context())) }()
	testutil.Must(t, second.AwaitReady(t.Context()))
	defer s.keepAsking()()

	store := func(text string) {
		defs, err := rules.Parse("edit.yaml", []byte(text))
		testutil.Must(t, err)
		_, err = second.Conn().Definitions().Apply(t.Context(), defs, bus.ApplyOptions{})
		testutil.Must(t, err)
	}
	check := func(want bool) {
		for range 4 { // either node may respond
			got := s.evaluate("", anonymous, http.StatusOK)
			for _, name := range []string{`"risk"`, `"recent"`} {
				if strings.Contains(got, name) != want {
					t.Fatalf("got %s; want %s in it: %v", got, name, want)
				}
			}
		}
	}
	for range 5 {
		check(true)
		store(private)
		check(false)
		store(visible)
	}
}

// keepAsking has several pages request their flags until stop is called.
func (s *site) keepAsking() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var pages sync.WaitGroup
	for range 4 {
		pages.Go(func() {
			for ctx.Err() == nil {
				response, err := s.client.Post(s.url+"/ofrep/v1/evaluate/flags", "application/json", strings.NewReader(anonymous))
				if err != nil {
					s.t.Error(err)
					return
				}
				_, _ = io.Copy(io.Discard, response.Body)
				_ = response.Body.Close()
			}
		})
	}
	return func() {
		cancel()
		pages.Wait()
	}
}
