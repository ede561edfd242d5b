package node_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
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
