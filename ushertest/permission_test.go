package ushertest_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

func TestPublishAndProfileNamesTheMissingPermission(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{Server: embedded.Config{
		User: "operator", Password: "operator", ProducerPassword: "producer", SubscriberPassword: "subscriber",
	}})
	for role, denied := range map[string]string{"producer": subject.RequestProfile, "subscriber": "events.ann"} {
		client, err := usher.Connect(n.URL(), usher.WithUser(role, role))
		testutil.Must(t, err)
		t.Cleanup(client.Close)
		for range 2 {
			_, err = client.PublishAndProfile(t.Context(), usher.Event{Event: "Seen", UserID: "ann"})
			if !errors.Is(err, nats.ErrPermissionViolation) || !strings.Contains(err.Error(), denied) {
				t.Fatalf("%s: got %v, want the denial of %s", role, err, denied)
			}
			if got, want := errors.Is(err, usher.ErrNoProfile), role == "producer"; got != want {
				t.Errorf("%s: the event is stored: got %t, want %t", role, got, want)
			}
		}
	}
}
