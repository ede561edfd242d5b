package bus_test

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestNodesRepairPlaceholders loses the gateways' copy of the list, as if the command had
// stopped after storing its revision.
func TestNodesRepairPlaceholders(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	conn := s.connect()
	change, err := conn.Definitions().EditPlaceholders(t.Context(), func(membership.Placeholders) (membership.Placeholders, error) {
		return membership.NewPlaceholders()
	})
	if err != nil || !change.Placeholders || change.Revision != 1 {
		t.Fatalf("got %+v, %v; want revision 1", change, err)
	}
	s.publish(nats.NewMsg("$KV." + subject.BucketKeys + ".settings.placeholders"))
	follower, err := conn.FollowPlaceholders()
	if err != nil {
		t.Fatal(err)
	}
	defer follower.Close()
	if !follower.Placeholders().IsDefault() {
		t.Fatalf("without a copy: got %q, want the default list", follower.Placeholders().IDs())
	}
	defer s.bus.Watch(func(partition.RevisionAvailable) {})()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for len(follower.Placeholders().IDs()) > 0 {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("got %q, want the empty list of the revision", follower.Placeholders().IDs())
		}
	}
}
