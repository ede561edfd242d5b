package funnel_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

const cart = `
audience: cart
when: {event: Added, within: 1d, since: Bought}
carry: {email: {last: email, of: Added, within: 1d}}
`

// receiver refuses the address "refused" until it is repaired, and fails the first attempt at "flaky".
type receiver struct {
	*httptest.Server
	mu       sync.Mutex
	accepted map[string]int // by path
	blocked  map[string]bool
	retried  bool
	repaired bool
}

func newReceiver(t *testing.T) *receiver {
	t.Helper()
	r := &receiver{accepted: map[string]int{}, blocked: map[string]bool{}}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		var body struct{ To string }
		_ = json.NewDecoder(request.Body).Decode(&body) // a wrong body gives wrong counts
		r.mu.Lock()
		defer r.mu.Unlock()
		switch {
		case r.blocked[request.URL.Path]:
			w.WriteHeader(http.StatusUnauthorized)
		case body.To == "refused" && !r.repaired:
			w.WriteHeader(http.StatusBadRequest)
		case body.To == "flaky" && !r.retried:
			r.retried = true
			w.WriteHeader(http.StatusInternalServerError)
		default:
			r.accepted[request.URL.Path]++
		}
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) count(name string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.accepted["/"+name]
}

// block keeps a destination's entries pending, or lets them through again.
func (r *receiver) block(name string, blocked bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocked["/"+name] = blocked
}

func (r *receiver) trigger(name string) string {
	return fmt.Sprintf("destination: %s\naudience: cart\nmode: trigger\nurl: %s/%[1]s\nmap: {to: {formula: data.email}}\n", name, r.URL)
}

type campaign struct {
	*ushertest.Installation
	t *testing.T
}

func configure(c *node.Config, data string) {
	c.Server.Data, c.CheckpointEvery, c.Kinds = data, 10*time.Millisecond, control.Kinds{catalog.Resource()}
	c.OpenDestination = func(cfg preset.Config) (preset.Sender, error) {
		return catalog.Open(cfg, outbound.Policy{AllowPrivate: true})
	}
}

func start(t *testing.T, data string) *campaign {
	t.Helper()
	return &campaign{ushertest.Start(t, func(c *node.Config) { configure(c, data) }), t}
}

func (c *campaign) addDestination(text string) {
	c.t.Helper()
	documents, err := control.Kinds{catalog.Resource()}.Parse(map[string][]byte{"destination.yaml": []byte(text)})
	testutil.Must(c.t, err)
	_, err = c.Node.Control().Apply(c.t.Context(), control.Actor{}, &control.Request{Documents: documents})
	testutil.Must(c.t, err)
}

func (c *campaign) publish(e usher.Event) {
	c.t.Helper()
	testutil.Must(c.t, c.Client.Publish(c.t.Context(), e))
}

func added(email string) map[string]any {
	if email == "" {
		return nil
	}
	return map[string]any{"email": email}
}

func (c *campaign) enter(user, email string) {
	c.t.Helper()
	c.publish(usher.Event{UserID: user, Event: "Added", Properties: added(email)})
	c.Await(usher.Entered, "cart", usher.UserKey(user))
}

func (c *campaign) buy(user string) {
	c.t.Helper()
	c.publish(usher.Event{UserID: user, Event: "Bought"})
	c.Await(usher.Exited, "cart", usher.UserKey(user))
}

// await reads funnels until one satisfies done. Each of them must add up.
func (c *campaign) await(done func(*funnel.Report) bool) *funnel.Report {
	c.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		r, err := funnel.Read(c.t.Context(), c.Node.Conn(), c.Node.Destinations(), "cart")
		testutil.Must(c.t, err)
		for _, s := range append([]funnel.Stages{r.Overall}, r.Destinations...) {
			sum := r.HeldOut + s.Delivered + s.Pending + s.Failed + s.Unrecorded + s.NoAddress + s.Earlier
			for _, n := range s.Skipped {
				sum += n
			}
			if sum != r.Entered {
				c.t.Fatalf("the stages add up to %d: %+v", sum, r)
			}
		}
		c.checkDays(r)
		if done(r) {
			return r
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("got %+v", r)
		}
		testutil.Must(c.t, retry.Sleep(c.t.Context(), 50*time.Millisecond))
	}
}

// checkDays wants a trigger's days to add up to its totals.
func (c *campaign) checkDays(r *funnel.Report) {
	c.t.Helper()
	var got, want funnel.Day
	for _, day := range r.Days {
		got.Deliveries += day.Deliveries
		got.Converted += day.Converted
	}
	if r.Mode == preset.Trigger {
		want = funnel.Day{Deliveries: r.Overall.Deliveries, Converted: r.Overall.Converted}
	}
	if got != want {
		c.t.Fatalf("the days add up to %+v, want %+v", got, want)
	}
}

// expect waits for the overall stages, followed by those of the first destinations.
func (c *campaign) expect(want ...funnel.Stages) *funnel.Report {
	c.t.Helper()
	for i := range want {
		if want[i].Skipped == nil {
			want[i].Skipped = skips{}
		}
	}
	return c.await(func(r *funnel.Report) bool {
		got := append([]funnel.Stages{r.Overall}, r.Destinations...)
		return len(got) >= len(want) && reflect.DeepEqual(got[:len(want)], want)
	})
}

type skips = map[destination.Skip]int

func TestEveryUserIsInOneStage(t *testing.T) {
	t.Parallel()
	data, to := t.TempDir(), newReceiver(t)
	final := []funnel.Stages{
		{Delivered: 5, Pending: 1, NoAddress: 1, Skipped: skips{"left": 1}, Earlier: 1, Deliveries: 7},
		{Destination: "mail", Delivered: 4, Pending: 2, NoAddress: 1, Skipped: skips{"left": 1}, Earlier: 1, Deliveries: 5},
		{Destination: "push", Delivered: 2, Pending: 1, Earlier: 6, Deliveries: 2},
	}
	t.Run("before the restart", func(t *testing.T) {
		c := start(t, data)
		c.Apply(cart)
		c.enter("early", "early")
		c.expect(funnel.Stages{Earlier: 1})

		c.addDestination(to.trigger("mail"))
		for _, user := range []string{"twice", "flaky", "refused"} {
			c.enter(user, user)
		}
		c.enter("nameless", "")
		c.publish(usher.Event{AnonymousID: "device", Event: "Added", Properties: added("visitor")})
		c.expect(funnel.Stages{Delivered: 3, Failed: 1, NoAddress: 1, Earlier: 1, Deliveries: 3})

		c.publish(usher.Event{Type: usher.Identify, AnonymousID: "device", UserID: "visitor"})
		c.Await(usher.Entered, "cart", "visitor")
		c.buy("twice")
		c.enter("twice", "twice")
		c.expect(funnel.Stages{Delivered: 3, Failed: 1, NoAddress: 1, Earlier: 1, Deliveries: 4})

		to.block("mail", true)
		c.enter("quick", "quick")
		c.buy("quick")
		c.expect(funnel.Stages{Delivered: 3, Failed: 1, NoAddress: 1, Skipped: skips{"left": 1}, Earlier: 1, Deliveries: 4})
		to.block("mail", false)
		to.mu.Lock()
		to.repaired = true
		to.mu.Unlock()
		_, err := c.Node.Destinations().Redrive(t.Context(), "mail")
		testutil.Must(t, err)
		c.expect(funnel.Stages{Delivered: 4, NoAddress: 1, Skipped: skips{"left": 1}, Earlier: 1, Deliveries: 5})

		to.block("mail", true)
		c.addDestination(to.trigger("push"))
		c.enter("late", "late")
		c.buy("twice")
		c.enter("twice", "twice")
		c.await(func(r *funnel.Report) bool { return r.Destinations[1].Delivered == 2 })
		to.block("push", true)
		c.enter("waiting", "waiting")
		c.expect(final...)
	})
	c := start(t, data)
	r := c.expect(final...)
	if r.Entered != 9 || r.From == nil || r.Lift != nil || to.count("mail") != 5 || to.count("push") != 2 {
		t.Errorf("got %+v, but the receiver accepted %d and %d", r, to.count("mail"), to.count("push"))
	}
	activity, err := c.Node.Destinations().Activity(t.Context(), "mail")
	testutil.Must(t, err)
	var total destination.Period
	for _, p := range activity.Periods {
		total.Delivered, total.Skipped, total.Failed = total.Delivered+p.Delivered, total.Skipped+p.Skipped, total.Failed+p.Failed
	}
	if total != (destination.Period{Delivered: 5, Skipped: 3}) || len(activity.Recent) != 8 || activity.Recent[0].SettledAt.Before(activity.Recent[7].SettledAt) {
		t.Errorf("got %+v", activity)
	}
	if _, err := funnel.Read(t.Context(), c.Node.Conn(), c.Node.Destinations(), "missing"); !errors.Is(err, bus.ErrUnknownAudience) {
		t.Errorf("got %v", err)
	}
}

func TestHoldoutAndConversions(t *testing.T) {
	t.Parallel()
	c, to := start(t, t.TempDir()), newReceiver(t)
	c.Apply(cart)
	c.enter("gone", "gone") // before the measurement
	c.buy("gone")
	c.enter("member", "member") // in neither group
	c.Apply(cart + "holdout: {percent: 50, new_entries_only: true}\ngoal: {event: Paid, within: 1d}\n")
	c.addDestination(to.trigger("mail"))
	const visitors = 20
	each := func(e usher.Event) {
		for i := range visitors {
			own := e
			if own.AnonymousID = fmt.Sprint("device", i); e.UserID != "" {
				own.UserID = fmt.Sprint(e.UserID, i)
			}
			c.publish(own)
		}
	}
	each(usher.Event{Event: "Added", Properties: added("visitor")})
	r := c.await(func(r *funnel.Report) bool { return r.HeldOut+r.Overall.Delivered == visitors })
	treated := to.count("mail")
	if r.HeldOut == 0 || treated == 0 || r.HeldOut != visitors-treated || !r.From.Equal(*r.Lift.Started) {
		t.Fatalf("got %+v, but the receiver accepted %d", r, treated)
	}

	// They exit first, so no transition tells of their merge.
	each(usher.Event{Event: "Bought"})
	sent := time.Now()
	c.await(func(r *funnel.Report) bool { return r.Lift.AsOf.After(sent) })
	each(usher.Event{Type: usher.Identify, UserID: "user"})
	each(usher.Event{UserID: "user", Event: "Paid"})
	c.await(func(r *funnel.Report) bool { return r.ConvertedHeldOut+r.ConvertedTreated == visitors })
	r = c.expect(funnel.Stages{Delivered: treated, Earlier: 1, Deliveries: treated, Converted: treated})
	if r.Entered != visitors+1 || r.ConvertedHeldOut != r.Lift.HeldOut.Enrolled {
		t.Errorf("got %+v", r)
	}
}

func TestVisitorWhoExitsAndSignsInCountsOnce(t *testing.T) {
	t.Parallel()
	c := start(t, t.TempDir())
	c.Apply(cart)
	c.enter("ann", "")
	c.publish(usher.Event{AnonymousID: "device", Event: "Added"})
	c.publish(usher.Event{AnonymousID: "device", Event: "Bought"})
	c.Await(usher.Exited, "cart", "device")
	c.expect(funnel.Stages{Earlier: 2})
	c.publish(usher.Event{Type: usher.Identify, AnonymousID: "device", UserID: "ann"})
	c.expect(funnel.Stages{Earlier: 1})

	c.publish(usher.Event{AnonymousID: "device", Event: "Added"}) // the device's next visitor
	c.expect(funnel.Stages{Earlier: 2})
}
