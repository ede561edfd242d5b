package testnode

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestAgeKeepsUsersAndPurgesTheirMessages(t *testing.T) {
	t.Parallel()
	n := Start(t, node.Config{Installation: bus.Installation{Partitions: 1}})
	_, err := n.Conn().NATS().Request(subject.Traits("ann"), []byte(`{"userId": "ann", "traits": {"plan": "pro"}}`), testutil.Timeout)
	testutil.Must(t, err)
	n.Apply("audience: pro\nwhen: {trait: plan, eq: pro}")

	n.Age()

	js, err := jetstream.New(n.Conn().NATS())
	testutil.Must(t, err)
	log, err := js.Stream(t.Context(), subject.LogStream(0))
	testutil.Must(t, err)
	if _, err := log.GetLastMsgForSubject(t.Context(), subject.Log(0, subject.KindTraits)); !errors.Is(err, jetstream.ErrMsgNotFound) {
		t.Errorf("reading the trait update: got %v, want %v", err, jetstream.ErrMsgNotFound)
	}
	user, err := node.Inspect(t.Context(), n.Conn().NATS(), "ann")
	testutil.Must(t, err)
	if got := user.Traits["plan"]; got != "pro" {
		t.Errorf("plan: got %v, want pro", got)
	}
}
