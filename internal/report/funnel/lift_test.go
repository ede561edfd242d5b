package funnel_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/ushertest"
)

const measuredCart = cart + "holdout: {percent: 20, new_entries_only: true}\ngoal: {event: Paid, within: 1d}\n"

func (r *receiver) mirror(name string) string {
	return fmt.Sprintf("destination: %s\naudience: cart\nmode: mirror\nurl: %s/%[1]s\n", name, r.URL)
}

// enrollTen enrolls ten users, and waits until their entries are saved.
func (c *campaign) enrollTen(prefix, email string) {
	c.t.Helper()
	for i := range 10 {
		c.publish(usher.Event{UserID: fmt.Sprint(prefix, i), Event: "Added", Properties: added(email)})
	}
	sent := time.Now()
	c.await(func(r *funnel.Report) bool { return r.Lift.AsOf.After(sent) })
}

// settled waits until every destination has an outcome for every user.
func (c *campaign) settled() *funnel.Report {
	c.t.Helper()
	return c.await(func(r *funnel.Report) bool {
		open := 0
		for _, s := range r.Destinations {
			open += s.Pending + s.Unrecorded
		}
		return open == 0
	})
}

// expectLift checks a lift report in which all other treated users got nothing.
func (c *campaign) expectLift(delivered int, diluted bool) {
	c.t.Helper()
	lift, err := funnel.Lift(c.t.Context(), c.Node.Conn(), "cart", nil)
	testutil.Must(c.t, err)
	if d := lift.Delivery; d == nil || d.Delivered != delivered || lift.Diluted != diluted {
		c.t.Errorf("got %+v and diluted: %t, want %d delivered and diluted: %t", d, lift.Diluted, delivered, diluted)
	}
	var text strings.Builder
	testutil.Must(c.t, lift.WriteText(&text))
	line := fmt.Sprintf(": %d of %d\n", delivered, lift.Treated.Enrolled)
	if !strings.Contains(text.String(), line) || strings.Contains(lift.Summary, "diluted") != diluted {
		c.t.Errorf("got:\n%swant %q, and diluted: %t", &text, line, diluted)
	}
}

func TestLiftIsDilutedByEntriesBeforeTheDestination(t *testing.T) {
	t.Parallel()
	c, to := start(t, t.TempDir()), newReceiver(t)
	c.Apply(measuredCart)
	c.enrollTen("early", "address")
	c.addDestination(to.trigger("mail"))
	c.enrollTen("late", "address")
	c.settled()
	c.expectLift(to.count("mail"), true)
}

func TestMirrorBesideATriggerIsNoMessage(t *testing.T) {
	t.Parallel()
	c, to := start(t, t.TempDir()), newReceiver(t)
	c.Apply(measuredCart)
	c.addDestination(to.mirror("ads") + "---\n" + to.trigger("mail") + "---\n" + to.mirror("warehouse"))
	c.enrollTen("customer", "address")
	c.settled()
	mails := to.count("mail")
	c.expectLift(mails, false)

	c.enrollTen("nameless", "")
	r := c.settled()
	if r.Overall.Delivered != mails || r.Overall.Deliveries != mails {
		t.Errorf("overall: got %+v, want %d delivered", r.Overall, mails)
	}
	if got, want := r.Destinations[0].Delivered, to.count("ads"); got != want {
		t.Errorf("delivered by the mirror: got %d, want %d", got, want)
	}
	c.expectLift(mails, true)
}

func TestOnlyAMirrorReachesEarlierMembers(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"mirror", "trigger"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			c, to := start(t, t.TempDir()), newReceiver(t)
			c.Apply(cart)
			c.addDestination(strings.Replace(to.mirror("vendor"), "mirror", mode, 1))
			c.enter("ann", "address")
			c.settled()
			c.Apply(cart + "holdout: {percent: 0.01}\n")
			c.await(func(r *funnel.Report) bool { return r.Lift.Treated.Enrolled == 1 })
			if mode == "mirror" {
				c.expectLift(1, false)
			} else {
				c.expectLift(0, true)
			}
		})
	}
}

func TestDeliveryAfterTheGoalWindowDilutesLift(t *testing.T) {
	t.Parallel()
	c, to := start(t, t.TempDir()), newReceiver(t)
	c.Apply(cart + "holdout: {percent: 0.01}\ngoal: {event: Paid, within: 1s}\n")
	to.block("mail", true)
	c.addDestination(to.trigger("mail"))
	c.enter("ann", "address")
	c.await(func(r *funnel.Report) bool { return r.Lift.Treated.Closed == 1 })
	c.expectLift(0, true)
	to.block("mail", false)
	c.expect(funnel.Stages{Delivered: 1, Deliveries: 1})
	c.expectLift(0, true)
}

func TestPendingDeliveryDoesNotDiluteAnOpenWindow(t *testing.T) {
	t.Parallel()
	c, to := start(t, t.TempDir()), newReceiver(t)
	c.Apply(measuredCart)
	to.block("mail", true)
	c.addDestination(to.trigger("mail"))
	c.enrollTen("customer", "address")
	lift, err := funnel.Lift(t.Context(), c.Node.Conn(), "cart", nil)
	testutil.Must(t, err)
	if d := lift.Delivery; d == nil || d.Delivered != 0 || d.Missed != 0 || lift.Diluted {
		t.Errorf("got %+v and diluted: %t, want nobody delivered or missed", d, lift.Diluted)
	}
}

func TestOperatorCanReadDeliveries(t *testing.T) {
	t.Parallel()
	c, to := &campaign{new(ushertest.Installation), t}, newReceiver(t)
	definitions, err := rules.Parse("", []byte(cart+"goal: {event: Paid, within: 1d}"))
	testutil.Must(t, err)
	cfg := node.Config{
		Server:       embedded.Config{Listen: "127.0.0.1:0", User: "operator", Password: "operator"},
		Installation: bus.Installation{Partitions: 1}, Audiences: definitions,
	}
	configure(&cfg, t.TempDir())
	c.Node, err = node.Start(t.Context(), cfg)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, c.Node.Stop(context.Background())) })
	testutil.Must(t, c.Node.AwaitReady(t.Context()))
	_, err = node.AwaitRevision(t.Context(), c.Node.Conn().NATS(), 1)
	testutil.Must(t, err)
	c.addDestination(to.trigger("mail"))
	operator, err := bus.Connect(t.Context(), bus.Config{URL: c.Node.URL(), User: "operator", Password: "operator"})
	testutil.Must(t, err)
	defer operator.Close()
	testutil.Must(t, operator.NATS().Publish(subject.Events("ann"), []byte(`{"userId":"ann","event":"Added","properties":{"email":"address"}}`)))
	c.await(func(r *funnel.Report) bool { return r.Lift.Delivery.Delivered == 1 })
	lift, err := funnel.Lift(t.Context(), operator, "cart", nil)
	testutil.Must(t, err)
	if want := to.count("mail"); lift.Delivery == nil || lift.Delivery.Delivered != want {
		t.Errorf("got %+v, want %d delivered", lift.Delivery, want)
	}
}
