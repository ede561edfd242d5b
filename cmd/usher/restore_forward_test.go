package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// TestForwardAgainAfterARestore takes a backup while the forwarder is behind, and restores it under a running one.
func TestForwardAgainAfterARestore(t *testing.T) {
	t.Parallel()
	url, file := natsForTest(t, 2), filepath.Join(t.TempDir(), "backup.zip")
	conn, err := bus.Connect(t.Context(), bus.Config{URL: url})
	testutil.Must(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn.NATS())
	testutil.Must(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}})
	testutil.Must(t, err)
	order := func(n int) {
		for range n {
			_, err := js.Publish(t.Context(), "orders.ann", []byte("{}"))
			testutil.Must(t, err)
		}
	}
	forward := func(flags ...string) (stop func()) {
		c := begin(t, "", nil, append([]string{"forward", "ORDERS", "--key", "token.2", "--event", "Paid", "--nats", url}, flags...)...)
		c.err.await(t, "forwarding ORDERS")
		return func() {
			c.cancel(&interruption{syscall.SIGTERM})
			c.end(t)
		}
	}
	node := serveOnServer(t, url)
	mustRun(t, "apply", write(t, "orders.yaml", "{attribute: orders, value: {event: Paid, within: lifetime}}"), "--nats", url)

	order(7) // history, which never counts
	stop := forward()
	order(50)
	awaitOrders(t, conn, 50)
	stop()
	awaitForwarderPosition(t, conn)
	order(30)
	mustRun(t, "backup", file, "--nats", url)
	stop = forward()
	order(20)
	awaitOrders(t, conn, 100)

	node.stop()
	_, said := mustRun(t, "restore", file, "--replace", "--nats", url)
	found := regexp.MustCompile(`stream ORDERS, consumer usher-forward: --start-time (\S+)`).FindStringSubmatch(said)
	if found == nil {
		t.Fatalf("got %q, want the forwarder's --start-time", said)
	}
	serveOnServer(t, url)
	order(50)
	awaitOrders(t, conn, 100)
	stop()
	forward("--start-time", found[1])
	awaitOrders(t, conn, 150)
}

func awaitOrders(t *testing.T, conn *bus.Conn, want int) {
	t.Helper()
	pattern := regexp.MustCompile(fmt.Sprintf(`"orders":%d\b`, want))
	testutil.Eventually(t, func() error {
		m, err := conn.NATS().Request("usher.lookup.profile", []byte(`{"key": "ann", "consistent": true}`), testutil.Timeout)
		if err == nil && !pattern.Match(m.Data) {
			return fmt.Errorf("got the profile %s, want %d orders", m.Data, want)
		}
		return err
	})
}

func awaitForwarderPosition(t *testing.T, conn *bus.Conn) {
	t.Helper()
	testutil.Eventually(t, func() error {
		data, err := conn.Records(forwarding.RecordKind).Find(t.Context(), forwarding.PositionsKey)
		if err == nil && data == nil {
			return fmt.Errorf("no node has stored the record %s", forwarding.PositionsKey)
		}
		return err
	})
}

func TestWithoutPositionsForwardingStartsBeforeTheBackup(t *testing.T) {
	t.Parallel()
	begun := time.Date(2027, 1, 4, 10, 0, 30, 0, time.UTC)
	got := describeForwarding(&backup.Manifest{Begun: begun, Ended: begun.Add(time.Hour)})
	if want := "--start-time 2027-01-04T09:59:30Z"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}
