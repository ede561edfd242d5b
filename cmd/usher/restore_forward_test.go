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
	"github.com/usher-audiences/usher/internal/ops/datadir"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// orders is a stream, whose messages an installation on the same server counts.
type orders struct {
	t    *testing.T
	url  string
	conn *bus.Conn
	js   jetstream.JetStream
	node *erasureTest
}

func newOrders(t *testing.T) *orders {
	url := natsForTest(t, 2)
	conn, err := bus.Connect(t.Context(), bus.Config{URL: url})
	testutil.Must(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn.NATS())
	testutil.Must(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}})
	testutil.Must(t, err)
	o := &orders{t: t, url: url, conn: conn, js: js, node: serveOnServer(t, url)}
	mustRun(t, "apply", write(t, "orders.yaml", "{attribute: orders, value: {event: Paid, within: lifetime}}"), "--nats", url)
	return o
}

func (o *orders) add(n int) {
	for range n {
		_, err := o.js.Publish(o.t.Context(), "orders.ann", []byte("{}"))
		testutil.Must(o.t, err)
	}
}

// begin starts a forwarder to the installation at a URL.
func (o *orders) begin(to string, flags ...string) *call {
	args := []string{"forward", "ORDERS", "--key", "token.2", "--event", "Paid", "--nats", to, "--source-nats", o.url}
	return begin(o.t, "", nil, append(args, flags...)...)
}

func (o *orders) forward(to string, flags ...string) (stop func()) {
	c := o.begin(to, flags...)
	c.err.await(o.t, "forwarding ORDERS")
	return func() {
		c.cancel(&interruption{syscall.SIGTERM})
		c.end(o.t)
	}
}

// printedFlags returns the flags that a pattern's group finds in a command's output.
func printedFlags(t *testing.T, output, pattern string) []string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(output)
	if found == nil {
		t.Fatalf("got %q, want %s in it", output, pattern)
	}
	return strings.Fields(found[1])
}

const startTimePattern = `stream ORDERS, consumer usher-forward: (--start-time \S+)`

// TestForwardAgainAfterARestore takes a backup while the forwarder is behind, and restores it under a running one.
func TestForwardAgainAfterARestore(t *testing.T) {
	t.Parallel()
	o, file := newOrders(t), filepath.Join(t.TempDir(), "backup.zip")
	o.add(7) // history, which never counts
	stop := o.forward(o.url)
	o.add(50)
	awaitOrders(t, o.conn, 50)
	stop()
	awaitForwarderPosition(t, o.conn)
	o.add(30)
	mustRun(t, "backup", file, "--nats", o.url)
	stop = o.forward(o.url)
	o.add(20)
	awaitOrders(t, o.conn, 100)

	o.node.stop()
	_, said := mustRun(t, "restore", file, "--replace", "--nats", o.url)
	serveOnServer(t, o.url)
	o.add(50)
	awaitOrders(t, o.conn, 100)
	stop()
	o.forward(o.url, printedFlags(t, said, startTimePattern)...)
	awaitOrders(t, o.conn, 150)
}

func TestDrillLeavesProductionItsConsumer(t *testing.T) {
	t.Parallel()
	o, file := newOrders(t), filepath.Join(t.TempDir(), "backup.zip")
	stop := o.forward(o.url)
	o.add(10)
	awaitOrders(t, o.conn, 10)
	stop()
	awaitForwarderPosition(t, o.conn)
	mustRun(t, "backup", file, "--nats", o.url)
	production := o.begin(o.url)

	url := natsForTest(t, 2)
	_, said := mustRun(t, "restore", file, "--nats", url)
	serveOnServer(t, url)
	restored, err := bus.Connect(t.Context(), bus.Config{URL: url})
	testutil.Must(t, err)
	defer restored.Close()
	afterLoss := printedFlags(t, said, startTimePattern)
	refused := o.begin(url, afterLoss...)
	refused.err.await(t, "--take-over")
	stop = o.forward(url, printedFlags(t, said, `(--consumer usher-forward-drill --start-time \S+)`)...)
	o.add(10)
	awaitOrders(t, o.conn, 20)
	awaitOrders(t, restored, 20)
	stop()

	o.add(10)
	o.forward(url, append(afterLoss, printedFlags(t, refused.err.String(), `(--take-over \w+)`)...)...)
	awaitOrders(t, restored, 30)
	production.end(t)
	examined := begin(t, "", nil, "doctor", "--nats", o.url)
	examined.end(t)
	wantParts(t, examined.out.String(), "lost it to another installation")
}

func TestCopiedDirectoryGetsANewID(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	id := func() (id string) {
		testutil.Must(t, datadir.Read(t.Context(), dir, nil, func(conn *bus.Conn) (err error) {
			id, _, err = conn.Identity(t.Context())
			return err
		}))
		return id
	}
	testutil.Must(t, datadir.Restore(t.Context(), dir, 1, nil, func(conn *bus.Conn) error {
		_, err := conn.Install(t.Context(), bus.Installation{Partitions: 1})
		return err
	}))
	original := id()
	mustRun(t, "restore", "--copied", dir)
	if got := id(); got == original {
		t.Errorf("got the original's id %s, want a new one", got)
	}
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
	got := describeForwarding(&backup.Manifest{Begun: begun, Ended: begun.Add(time.Hour)}, true)
	if want := "--start-time 2027-01-04T09:59:30Z"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}
