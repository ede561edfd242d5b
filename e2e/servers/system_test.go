package servers_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestSystemAccountTells checks the imports of deploy/nats from the system account: disconnect events from
// any server, and each server's statistics.
func TestSystemAccountTells(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3})
	node, err := nats.Connect(c.Server(0).URL(), c.Options(t, "usher")...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Close)
	ends, err := node.SubscribeSync(subject.Disconnected)
	if err != nil {
		t.Fatal(err)
	}
	if err := node.FlushTimeout(testutil.Timeout); err != nil {
		t.Fatal(err)
	}
	// The other servers hear of the subscription over their routes, later.
	testutil.Eventually(t, func() error {
		other, err := nats.Connect(c.Server(1).URL(), append(c.Options(t, "usher"), nats.Name("the one that ends"))...)
		if err != nil {
			t.Fatal(err)
		}
		other.Close()
		m, err := ends.NextMsg(time.Second)
		if err != nil {
			return err
		}
		var event struct {
			Client struct {
				Name    string `json:"name"`
				Account string `json:"acc"`
			} `json:"client"`
		}
		err = json.Unmarshal(m.Data, &event)
		if err != nil || event.Client.Account != "USHER" {
			t.Errorf("told of %s (%v)", m.Data, err)
		}
		if event.Client.Name != "the one that ends" { // others end as well
			return fmt.Errorf("got only the end of %q", event.Client.Name)
		}
		return nil
	})

	operator := c.Connect(t, "operator")
	inbox := operator.NewInbox()
	answers, err := operator.SubscribeSync(inbox)
	if err == nil {
		err = operator.PublishRequest(subject.Servers, inbox, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	seen := make(map[string]bool)
	for len(seen) < 3 {
		m, err := answers.NextMsg(testutil.Timeout)
		if err != nil {
			t.Fatalf("heard of %v only: %v", seen, err)
		}
		var stats struct {
			Server struct {
				Name    string    `json:"name"`
				Version string    `json:"ver"`
				Time    time.Time `json:"time"`
			} `json:"server"`
		}
		if err := json.Unmarshal(m.Data, &stats); err != nil || stats.Server.Version == "" || stats.Server.Time.IsZero() {
			t.Fatalf("a server says %.200s, %v", m.Data, err)
		}
		seen[stats.Server.Name] = true
	}
}
