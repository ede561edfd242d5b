package node

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestAnswers queries a node as a plain NATS client.
func TestAnswers(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, buyersText) })
	nc := connect(t, n)
	client, err := usher.FromConn(nc)
	testutil.Must(t, err)
	defer client.Close()
	if _, err := AwaitRevision(t.Context(), nc, 1); err != nil {
		t.Fatal(err)
	}
	entering, err := client.Watch(t.Context(), "buyers", usher.WithMembers())
	testutil.Must(t, err)
	if err := client.Publish(t.Context(), usher.Event{Event: "Order Completed", UserID: "u.1"}); err != nil {
		t.Fatal(err)
	}
	if _, err := entering.Next(t.Context()); err != nil {
		t.Fatal(err)
	}
	request := func(subject, body string) *nats.Msg {
		t.Helper()
		m, err := nc.Request(subject, []byte(body), testutil.Timeout)
		if err != nil {
			t.Fatalf("%s %s: %v", subject, body, err)
		}
		return m
	}

	m := request("usher.session", `{"key":"u.1"}`)
	if !strings.Contains(string(m.Data), `"audience":"buyers"`) {
		t.Errorf("usher.session: %s", m.Data)
	}
	var members MembersPage
	testutil.Eventually(t, func() error { // the owner gets the acknowledgement a little later
		testutil.Must(t, json.Unmarshal(request("usher.members", `{"audience":"buyers"}`).Data, &members))
		if members.Count == 0 {
			return errors.New("got no member, want 1")
		}
		return nil
	})
	if members.Count != 1 || members.Members[0].Key != "u.1" {
		t.Errorf("usher.members: %+v, %v", members, err)
	}
	if since := members.Members[0].Since; time.Since(since) > testutil.Timeout {
		t.Errorf("a member since %v", since)
	}
	var status ClusterStatus
	if err := json.Unmarshal(request("usher.status", "").Data, &status); err != nil || !status.Ready || len(status.Partitions) != 2 {
		t.Errorf("usher.status: %+v, %v", status, err)
	}
	for subject, body := range map[string]string{
		"usher.session": "nonsense", "usher.forget": `{"key":""}`, "usher.members": `nonsense`,
	} {
		if m := request(subject, body); m.Header.Get(micro.ErrorCodeHeader) != "400" {
			t.Errorf("%s %s: %v %s, want error 400", subject, body, m.Header, m.Data)
		}
	}

	if err := Forget(t.Context(), nc, "u.1"); err != nil {
		t.Error(err)
	}
	if x, err := Explain(t.Context(), nc, "u.1", "buyers"); err != nil || x.Member {
		t.Errorf("explain after forget: %+v, %v", x, err)
	}
	if err := json.Unmarshal(request("usher.members", `{"audience":"buyers"}`).Data, &members); err != nil || members.Count != 0 {
		t.Errorf("usher.members after forget: %+v, %v", members, err)
	}
}
