package node_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/internal/wire/activity"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestNoActivityChangesForLaterEvents(t *testing.T) {
	t.Parallel()
	server := testserver.Start(t, embedded.Config{Partitions: 2})
	conn := server.Connect()
	beat := func(user subject.Token) {
		payload := fmt.Appendf(nil, `{"userId":%q,"event":"Heartbeat"}`, user)
		testutil.Must(t, conn.Ingest(t.Context(), []bus.Event{{Key: user, Payload: payload}}))
	}
	config := node.Config{NATS: &bus.Config{InProcess: server.InProcess()}}
	first := testnode.Start(t, config)
	beat("saved")

	config.Installation.NoActivity = []string{"Heartbeat"}
	if _, err := node.Start(t.Context(), config); !errors.Is(err, bus.ErrFixed) {
		t.Fatalf("without the request: got %v, want %v", err, bus.ErrFixed)
	}
	config.ChangeNoActivity = true
	if _, err := node.Start(t.Context(), config); err == nil || !strings.Contains(err.Error(), "stop all nodes") {
		t.Fatalf("beside a running node: got %v, want a refusal", err)
	}
	first.Stop()
	beat("unsaved") // beyond the checkpoint, as after a crash

	changed := testnode.Start(t, config)
	beat("later")
	changed.Apply(`{audience: backfilled, when: {event: Heartbeat, within: session}}`)
	for user, want := range map[membership.UserKey]bool{"saved": true, "unsaved": true, "later": false} {
		got, err := node.Inspect(t.Context(), conn.NATS(), user)
		testutil.Must(t, err)
		if open, member := got.Session != nil, len(got.Memberships) > 0; open != want || member != want {
			t.Errorf("%s: has a session: %t, is a member: %t; want both %t", user, open, member, want)
		}
	}
	testnode.Start(t, config) // a further node with the same flags changes nothing
}

func TestNodeThatMissedAChangeOfNoActivityDoesNotRejoin(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{Name: "a"})
	js, err := jetstream.New(n.Conn().NATS())
	testutil.Must(t, err)
	changed := n.Installation()
	changed.NoActivity, changed.NoActivityBefore = []string{"Heartbeat"}, []activity.Period{{Until: 1}}
	record, err := json.Marshal(changed)
	testutil.Must(t, err)
	_, err = js.Publish(t.Context(), "$KV."+subject.BucketInstallation+".installation", record)
	testutil.Must(t, err)

	members, err := js.KeyValue(t.Context(), subject.BucketMembers)
	testutil.Must(t, err)
	key, err := subject.BucketKey("a")
	testutil.Must(t, err)
	testutil.Must(t, members.Delete(t.Context(), key)) // as the node that made the change evicts it
	testutil.Eventually(t, func() error {
		if got := fmt.Sprint(n.Err()); !strings.Contains(got, "--no-activity") {
			return fmt.Errorf("got the failure %s, want one that names the flag", got)
		}
		return nil
	})
}
