package delivery

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

const cart = "audience: cart\nwhen: {event: Product Added, since: Order Completed}\n"

// open lets destinations reach the tests' receivers on loopback.
func open(d preset.Config) (preset.Sender, error) {
	env := func(name string) (string, bool) { return "write-key", name == "KEY" }
	return catalog.Open(d, outbound.Policy{Env: env, Trusted: true, AllowPrivate: true})
}

// site is an installation with the audience "cart".
type site struct {
	testing.TB
	client  *usher.Client
	control *control.Service
	service *destination.Service
	node    *node.Node
}

func start(tb testing.TB, changes ...func(*node.Config)) *site {
	tb.Helper()
	i := ushertest.Start(tb, append(changes, func(c *node.Config) { c.OpenDestination = open })...)
	i.Apply(cart)
	return siteOf(tb, i.Node, i.Client)
}

func siteOf(tb testing.TB, n *node.Node, client *usher.Client) *site {
	return &site{TB: tb, client: client, control: control.New(n.Conn(), control.Config{Kinds: kinds()}), service: n.Destinations(), node: n}
}

func kinds() control.Kinds {
	return control.Kinds{catalog.Resource(), catalog.ChannelResource(), traitsync.Resource()}
}

func (s *site) apply(format string, args ...any) {
	s.Helper()
	documents, err := kinds().Parse(map[string][]byte{"test.yaml": fmt.Appendf(nil, format, args...)})
	testutil.Must(s, err)
	_, err = s.control.Apply(s.Context(), control.Actor{Name: "test"}, &control.Request{Documents: documents})
	testutil.Must(s, err)
}

// track publishes an event for each user, in order.
func (s *site) track(event string, users ...string) {
	s.Helper()
	for _, user := range users {
		testutil.Must(s, s.client.PublishAsync(s.Context(), usher.Event{Event: event, UserID: user}))
	}
	testutil.Must(s, s.client.Flush(s.Context()))
}

func (s *site) add(users ...string) { s.track("Product Added", users...) }
func (s *site) pay(users ...string) { s.track("Order Completed", users...) }

func names(prefix string, n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprint(prefix, i)
	}
	return all
}

// until waits for a condition. On failure it shows the destinations.
func (s *site) until(what string, holds func() bool) {
	s.Helper()
	tick := time.NewTicker(25 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(testutil.Timeout); !holds(); <-tick.C {
		if time.Now().After(deadline) {
			all, err := s.service.Statuses(s.Context())
			s.Fatalf("timed out waiting until %s: %+v, %v", what, all, err)
		}
	}
}

// await waits until a destination's status meets a condition, and returns it.
func (s *site) await(name string, holds func(*destination.Status) bool) (status destination.Status) {
	s.Helper()
	s.until("the status of "+name+" is as expected", func() bool {
		all, _ := s.service.Statuses(s.Context())
		i := slices.IndexFunc(all, func(s destination.Status) bool { return s.Name == name })
		if i >= 0 {
			status = all[i]
		}
		return i >= 0 && holds(&status)
	})
	return status
}

func is(state destination.State) func(*destination.Status) bool {
	return func(s *destination.Status) bool { return s.State == state }
}

// members waits until the audience has n members.
func (s *site) members(n int) {
	s.Helper()
	s.until(fmt.Sprint(n, " are members"), func() bool {
		members, err := s.client.Members(s.Context(), "cart")
		return err == nil && len(members) == n
	})
}

// background runs a function until the returned one is called or the test ends.
func (s *site) background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil {
			s.Error(err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	s.Cleanup(stop)
	return stop
}

// call is a transition as a receiver got it, in either body format.
type call struct {
	ID           string `json:"-"`
	Type         string
	Key          string
	To, Audience string
	N            uint64
	At           time.Time
	Event        any
	UserID       string
	AnonymousID  string
	Properties   map[string]any
	Data         map[string]any
	Batch        []call
}

type receiver struct {
	*httptest.Server
	mu       sync.Mutex
	respond  func(*call) int
	requests int
	accepted []call
}

func always(status int) func(*call) int { return func(*call) int { return status } }

func receive(tb testing.TB, respond func(*call) int) *receiver {
	tb.Helper()
	r := &receiver{respond: respond}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		c := call{ID: in.Header.Get("Webhook-Id")}
		body, err := io.ReadAll(in.Body)
		if err != nil {
			return // the sender was killed
		}
		if err := json.Unmarshal(body, &c); err != nil {
			tb.Errorf("%v: %s", err, body)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.requests++
		status := r.respond(&c)
		if status == http.StatusOK {
			r.accepted = append(r.accepted, c)
		}
		if status == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "600")
		}
		w.WriteHeader(status)
	}))
	tb.Cleanup(r.Close)
	return r
}

func (r *receiver) set(respond func(*call) int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.respond = respond
}

func (r *receiver) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.requests
}

func (r *receiver) calls() []call {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.accepted)
}

// got returns the accepted calls as "KEY TYPE".
func (r *receiver) got() (lines []string) {
	for _, c := range r.calls() {
		lines = append(lines, c.Key+" "+c.Type)
	}
	return lines
}
