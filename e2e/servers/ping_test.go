package servers_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestSlowClientStaysConnected: the SDK reads a burst over a link that needs twice the ping timeout for it.
// All that time, the pings and answers that the server sends wait behind the burst.
func TestSlowClientStaysConnected(t *testing.T) {
	t.Parallel()
	const (
		messageBytes, messagesPerSecond = 16 << 10, 16
		messages                        = 2 * (natslink.PingsMax + 1) * int(natslink.PingInterval/time.Second) * messagesPerSecond
	)
	c := servers.Start(t, servers.Config{Servers: 1})
	link := c.NewLink(t)
	client, err := usher.Connect(link.URL(), usher.WithUser("subscriber", "subscriber"))
	testutil.Must(t, err)
	defer client.Close()
	sub, err := client.Conn().SubscribeSync("shadow.>")
	testutil.Must(t, err)
	testutil.Must(t, client.Conn().Flush())
	link.Set(servers.Downstream, servers.Fault{BytesPerSecond: messageBytes * messagesPerSecond})
	node := c.Connect(t, "usher")
	for range messages {
		testutil.Must(t, node.Publish("shadow.a.b", make([]byte, messageBytes)))
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	client.Conn().SetDisconnectErrHandler(func(*nats.Conn, error) { cancel() })
	for got := range messages {
		if _, err := sub.NextMsgWithContext(ctx); err != nil {
			t.Fatalf("got %d messages, want %d: %v", got, messages, err)
		}
	}
	testutil.Must(t, client.Conn().FlushWithContext(ctx))
	if log := c.Server(0).Log(); strings.Contains(log, "Stale") {
		t.Errorf("the server took the client for dead:\n%s", log)
	}
}

// TestSDKLeavesSilentServer: the library's own settings would take longer than the test waits.
func TestSDKLeavesSilentServer(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 1})
	first := c.NewLink(t)
	client, err := usher.Connect(first.URL()+","+c.URL(), usher.WithUser("producer", "producer"), usher.WithNATS(nats.DontRandomize()))
	testutil.Must(t, err)
	defer client.Close()
	first.Cut()
	testutil.Eventually(t, func() error {
		if got := client.Conn().ConnectedUrl(); got != c.URL() {
			return fmt.Errorf("connected to %q, want %q", got, c.URL())
		}
		return nil
	})
}

// TestServerDropsSilentClient: the server's own settings would take longer than the test waits.
func TestServerDropsSilentClient(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 1})
	conn, err := net.Dial("tcp", c.Server(0).Address())
	testutil.Must(t, err)
	defer conn.Close()
	testutil.Must(t, conn.SetDeadline(time.Now().Add(testutil.Timeout)))
	_, err = io.WriteString(conn, `CONNECT {"user": "producer", "pass": "producer"}`+"\r\n")
	testutil.Must(t, err)
	got, err := io.ReadAll(conn)
	if err != nil || !strings.Contains(string(got), "Stale Connection") {
		t.Errorf("got %q, %v; want the server to close a stale connection", got, err)
	}
}

// TestSDKLeavesCutOffServer: the first server still answers its clients' pings, but has lost its routes. The
// producer may not ask for the cluster's leader, and the watcher sends no request that could fail.
func TestSDKLeavesCutOffServer(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: 2, ProxyRoutes: true})
	install(t, c, bus.Installation{Partitions: 2})
	connect := func(user string) *usher.Client {
		client, err := usher.Connect(c.URL(), usher.WithUser(user, user), usher.WithNATS(nats.DontRandomize()))
		testutil.Must(t, err)
		t.Cleanup(client.Close)
		return client
	}
	producer, subscriber := connect("producer"), connect("subscriber")
	watcher, err := subscriber.Watch(t.Context(), usher.AllAudiences)
	testutil.Must(t, err)
	defer watcher.Stop()
	c.Isolate(0)
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	testutil.Must(t, producer.Publish(ctx, usher.Event{UserID: "ada", Event: "Login"}))
	testutil.Eventually(t, func() error {
		if got := subscriber.Conn().ConnectedServerName(); got == "" || got == c.Server(0).Name {
			return fmt.Errorf("the watcher is on server %q, want another one", got)
		}
		return nil
	})
	if err := producer.Conn().LastError(); err != nil {
		t.Errorf("the producer's connection: got %v, want no error", err)
	}
}
