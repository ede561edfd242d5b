package ushertest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

func TestMemberSetWithShippedPermissions(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{Server: embedded.Config{
		User: "operator", Password: "operator", ProducerPassword: "producer", SubscriberPassword: "subscriber",
	}})
	n.Apply("{audience: paying, when: {trait: plan, eq: pro}}")
	connectAs := func(role string) *usher.Client {
		client, err := usher.Connect(n.URL(), usher.WithUser(role, role), usher.WithConsistentLookups())
		testutil.Must(t, err)
		t.Cleanup(client.Close)
		return client
	}
	producer, subscriber := connectAs("producer"), connectAs("subscriber")
	setPlan := func(key usher.UserKey, plan string) {
		testutil.Must(t, producer.UpdateTraits(t.Context(), key, map[string]any{"plan": plan}))
		if got, err := subscriber.IsMember(t.Context(), "paying", key); err != nil || got != (plan == "pro") {
			t.Fatalf("membership of %s with the plan %s: got %v, %v", key, plan, got, err)
		}
	}
	setPlan("ann@example.com", "pro")
	setPlan("ben", "pro")

	loading, cancel := context.WithCancel(t.Context())
	set, err := subscriber.MemberSet(loading, "paying")
	cancel()
	testutil.Must(t, err)
	defer set.Stop()
	if set.Len() != 2 || !set.Has("ann@example.com") {
		t.Errorf("after loading: got %d members, want ann and ben", set.Len())
	}

	setPlan("ben", "free")
	setPlan("cid", "pro")
	testutil.Must(t, node.Forget(t.Context(), n.Conn().NATS(), "ann@example.com"))
	testutil.Eventually(t, func() error {
		if !set.Has("cid") || set.Len() != 1 {
			return fmt.Errorf("got %d members, want only cid", set.Len())
		}
		return set.Err()
	})

	set.Stop()
	if err := set.Err(); !errors.Is(err, usher.ErrClosed) {
		t.Errorf("after Stop: got %v, want %v", err, usher.ErrClosed)
	}
	if _, err := producer.MemberSet(t.Context(), "paying"); !errors.Is(err, nats.ErrPermissionViolation) {
		t.Errorf("as a producer: got %v, want %v", err, nats.ErrPermissionViolation)
	}
}
