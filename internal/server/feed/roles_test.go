package feed_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/deploy"
	"github.com/usher-audiences/usher/internal/api/ofrep"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/server/feed"
	"github.com/usher-audiences/usher/ushertest"
)

// startAsGateway runs a feed with only the gateway's permissions in deploy/nats, or in its
// older revision. A denied request fails the test.
func startAsGateway(t *testing.T, older bool, definitions string) *site {
	t.Helper()
	const mappings = `mappings {"events.*": "usher.log.{{partition(2,1)}}.events", "traits.*": "usher.log.{{partition(2,1)}}.traits"}`
	text := fmt.Sprintf("system_account: SYS\nno_auth_user: test\naccounts {\nSYS {\n%s}\nUSHER {\njetstream: enabled\n%s\nusers: [{user: test}]\n%s}\n%s}\n",
		deploy.System, mappings, regexp.MustCompile(`(?s)\nusers: \[.*?\n\]`).ReplaceAllString(deploy.Nodes, ""), deploy.Users)
	if older {
		text = regexp.MustCompile(`(?m)^(.*subscribe: \[.*), "usher.attributes.>".*$`).ReplaceAllString(text, "$1]")
		text = regexp.MustCompile(`(?m)^.*# revision 2$`).ReplaceAllString(text, "")
	}
	var opts server.Options
	if err := opts.ProcessConfigString(regexp.MustCompile(`\$USHER_\w+_PASSWORD`).ReplaceAllString(text, "secret")); err != nil {
		t.Fatal(err)
	}
	opts.Host, opts.Port, opts.NoSigs, opts.JetStream, opts.StoreDir = "127.0.0.1", server.RANDOM_PORT, true, true, t.TempDir()
	ns, err := server.NewServer(&opts)
	if err != nil {
		t.Fatal(err)
	}
	ns.Start()
	t.Cleanup(func() { ns.Shutdown(); ns.WaitForShutdown() })
	if !ns.ReadyForConnections(time.Minute) {
		t.Fatal("the server did not start")
	}
	i := ushertest.Start(t, func(c *node.Config) { c.Server, c.NATS = embedded.Config{}, &bus.Config{URL: ns.ClientURL()} })
	i.Apply(definitions)
	nc, err := nats.Connect(ns.ClientURL(), nats.UserInfo("gateway", "secret"), nats.Timeout(time.Minute), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := nc.LastError(); err != nil && !natsconf.IsProbe(err) {
			t.Error(err)
		}
		nc.Close()
	})
	return serveFeed(t, i, nc, httptest.NewServer)
}

func serveFeed(t *testing.T, i *ushertest.Installation, nc *nats.Conn, listen func(http.Handler) *httptest.Server) *site {
	t.Helper()
	f, err := feed.New(feed.Config{Conn: nc})
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	for pattern, serve := range map[string]func(http.ResponseWriter, *http.Request, feed.Site){
		"GET /v1/me/stream": f.ServeStream, "POST /v1/me/token": f.ServeToken, ofrep.BulkRoute: f.ServeFlags, ofrep.SingleRoute: f.ServeFlags,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { serve(w, r, feed.Site{Secret: secret}) })
	}
	web := listen(mux)
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		web.Close()
	})
	return &site{Installation: i, t: t, feed: f, url: web.URL, client: web.Client()}
}

// stopNode stops the only node, and leaves the NATS server running.
func (s *site) stopNode() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	if err := s.Node.Stop(ctx); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { // the installation's cleanup stops a node, which can be done only once
		var err error
		if s.Node, err = node.Start(context.WithoutCancel(ctx), node.Config{NATS: &bus.Config{URL: s.URL}}); err != nil {
			s.t.Fatal(err)
		}
	})
}

func TestOlderNATSFiles(t *testing.T) {
	t.Parallel()
	// The hidden audience stands for files that were rolled back after it was applied.
	s := startAsGateway(t, true, cart+"---\n"+risk+hidden)
	p := s.listen(s.token(somebody, http.StatusOK), "", http.StatusOK)
	p.wantMemberships()
	s.track("Declined", "", somebody)
	s.track("Product Added", "", somebody)
	p.want("entered", "cart")
	if body := s.evaluate("", anonymous, http.StatusNotImplemented); !strings.Contains(body, "usher doctor") {
		t.Errorf("got %s, want a remedy", body)
	}
}
