package funnel_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// TestNATSRoles checks that a subscriber gets held-out transitions and an operator a report.
func TestNATSRoles(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	definitions, err := rules.Parse("", []byte("audience: checkout\nwhen: {event: Checkout Started}\nholdout: {percent: 99.99}"))
	check(err)
	n, err := node.Start(t.Context(), node.Config{
		Server:       embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0", User: "operator", Password: "operator", SubscriberPassword: "subscriber"},
		Installation: bus.Installation{Partitions: 1}, CheckpointEvery: 10 * time.Millisecond,
		Audiences: definitions,
	})
	check(err)
	t.Cleanup(func() { check(n.Stop(context.Background())) })
	check(n.AwaitReady(t.Context()))
	_, err = node.AwaitRevision(t.Context(), n.Conn().NATS(), 1)
	check(err)
	operator, err := bus.Connect(t.Context(), bus.Config{URL: n.URL(), User: "operator", Password: "operator"})
	check(err)
	defer operator.Close()
	subscriber, err := nats.Connect(n.URL(), nats.UserInfo("subscriber", "subscriber"))
	check(err)
	defer subscriber.Close()
	heldOut, err := subscriber.SubscribeSync(subject.HeldOut("checkout", "ann"))
	check(err)
	check(subscriber.Flush())
	check(operator.NATS().Publish(subject.Events("ann"), []byte(`{"userId":"ann","event":"Checkout Started"}`)))
	_, err = heldOut.NextMsg(time.Minute)
	check(err)
	testutil.Eventually(t, func() error {
		r, err := funnel.Lift(t.Context(), operator, "checkout", nil)
		check(err)
		if r.HeldOut.Enrolled == 0 {
			return errors.New("got nobody held out, want ann")
		}
		return nil
	})
}
