package main

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
)

// serveSubscriber starts a node with NATS accounts and connects as the subscriber.
func serveSubscriber(t *testing.T) (*installation, *nats.Conn) {
	t.Helper()
	i := serveForTest(t, "--token", "operator", "--subscriber-password", "s")
	nc, err := nats.Connect(i.url, nats.UserInfo("subscriber", "s"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return i, nc
}

// TestSubscriberCreatesConsumer: a setting with its zero value counts as absent.
func TestSubscriberCreatesConsumer(t *testing.T) {
	t.Parallel()
	_, nc := serveSubscriber(t)
	for name, tt := range map[string]struct {
		settings string
		wantCode int
	}{
		// What `nats consumer add TRANSITIONS cli --pull --defaults` sends.
		"cli":      {`"deliver_policy":"all","replay_policy":"instant","max_deliver":-1,"num_replicas":0,"pause_until":"0001-01-01T00:00:00Z"`, 0},
		"zeros":    {`"deliver_subject":"","flow_control":false,"idle_heartbeat":0,"rate_limit_bps":null`, 0},
		"metadata": {`"metadata":null`, 0},
		"push":     {`"deliver_subject":"elsewhere"`, 400},
		"paused":   {`"pause_until":"2999-01-01T00:00:00Z"`, 400},
	} {
		request := `{"stream_name":"TRANSITIONS","action":"","config":{"durable_name":"` + name + `","ack_policy":"explicit",` + tt.settings + `}}`
		m, err := nc.Request("$JS.API.CONSUMER.CREATE.TRANSITIONS."+name, []byte(request), testutil.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		var got struct {
			Name  string
			Error struct{ Code int }
		}
		if err := json.Unmarshal(m.Data, &got); err != nil || got.Error.Code != tt.wantCode || (got.Name == name) != (tt.wantCode == 0) {
			t.Errorf("%s: got %s, %v; want error code %d", name, m.Data, err, tt.wantCode)
		}
	}
}

// TestDeniedPublishNamesPermission: a publish that is not permitted is not retried.
func TestDeniedPublishNamesPermission(t *testing.T) {
	t.Parallel()
	i, nc := serveSubscriber(t)
	for flag, denied := range map[string]string{"--traits=false": `"events.u"`, "--traits": `"traits.u"`} {
		code, _, said := usherRun(t, "publish", "u", `{"event": "E"}`, flag, "--user", "subscriber", "--password", "s", "--nats", i.url)
		if code != exitFailed || !strings.Contains(said, denied) || !strings.Contains(said, "users.conf") {
			t.Errorf("publish %s: exit code %d, want %d and the subject %s:\n%s", flag, code, exitFailed, denied, said)
		}
	}
	code, _, said := usherRun(t, "sync", write(t, "c.csv", "id,plan\nu,pro\n"), "--key", "id", "--state", t.TempDir(), "--user", "subscriber", "--password", "s", "--nats", i.url)
	if code != exitFailed || !strings.Contains(said, "producer") {
		t.Errorf("sync: exit code %d, want %d and the role that may publish:\n%s", code, exitFailed, said)
	}
	client, err := usher.FromConn(nc)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	err = client.Publish(t.Context(), usher.Event{Event: "E", UserID: "u"})
	if !errors.Is(err, nats.ErrPermissionViolation) || !errors.Is(err, usher.ErrNotStored) {
		t.Errorf("got %v, want a permission violation and ErrNotStored", err)
	}
}
