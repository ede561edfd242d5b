package forward

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestForwardsNewReadableMessagesAndResumes(t *testing.T) {
	s := newShop(t)
	s.publish(99)
	f := s.forwarder()
	stop := s.run(f)
	s.publish(1)
	s.publishRaw("shop.ann", "not JSON")
	s.publishRaw("shop.ann", `{"n":97,"text":"`+strings.Repeat("x", 40_000)+`"}`)
	s.publishRaw("shop.ann.filtered", `{"n":96}`)
	s.publishRaw("shop.ann", "\x81\xa1n\x02")
	s.publishRaw("shop.ann", "")
	s.wantLog(f, 1, 2, 0)
	stop()
	if forwarded, skipped := f.Totals(); forwarded != 3 || skipped != 2 {
		t.Errorf("got %d forwarded and %d skipped, want 3 and 2", forwarded, skipped)
	}
	s.wantReports("unreadable [[3 3]]", "too_large [[4 4]]")
	s.publish(3)
	testutil.Eventually(t, func() error {
		if pending, lag, err := f.consumer.backlog(t.Context()); pending != 1 || lag <= 0 {
			return errors.Join(err, fmt.Errorf("got %d pending and a lag of %v, want 1 and some", pending, lag))
		}
		return nil
	})
	s.run(s.forwarder())
	s.wantLog(f, 1, 2, 0, 3)
}

func TestSuccessorStartsAtTheFirstUnacknowledged(t *testing.T) {
	s := newShop(t)
	first := s.forwarder()
	s.publish(1, 2, 3)
	event, err := first.mapping.event(s.take(first, 3)[0], "")
	testutil.Must(t, err)
	s.publishRaw(event.Subject(), string(event.Payload))
	first.consumer.close()
	s.publish(4, 5)
	s.run(s.forwarder())
	s.run(s.forwarder())
	s.wantLog(first, 1, 2, 3, 4, 5)
}

func TestMissedDeliveryIsNotOvertaken(t *testing.T) {
	s := newShop(t)
	f := s.forwarder()
	s.publish(1)
	s.take(f, 1)
	f.consumer.next = 1 // as if the network had lost it
	s.publish(2)
	s.run(f)
	s.wantLog(f, 1, 2)
}

func TestFrozenForwarderDropsItsBatch(t *testing.T) {
	s := newShop(t)
	f := s.forwarder()
	s.publish(1)
	b := f.nextBatch(s.take(f, 1))
	f.consumer.renewed = time.Now().Add(-pinTimeout)
	if err := f.store(t.Context(), b); !errors.Is(err, errExpired) {
		t.Errorf("store: got %v, want %v", err, errExpired)
	}
	if err := f.consumer.acknowledge(t.Context(), b.deliveries[0]); !errors.Is(err, errExpired) {
		t.Errorf("acknowledge: got %v, want %v", err, errExpired)
	}
}

// cutDialer makes sockets that hold what is written during a cut, and send it afterwards unless they are closed.
type cutDialer struct {
	mu    sync.Mutex
	isCut bool
	held  []func()
}

type cutConn struct {
	net.Conn
	dialer *cutDialer
}

func (d *cutDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	return &cutConn{Conn: conn, dialer: d}, err
}

func (c *cutConn) Write(p []byte) (int, error) {
	c.dialer.mu.Lock()
	defer c.dialer.mu.Unlock()
	if !c.dialer.isCut {
		return c.Conn.Write(p)
	}
	data := slices.Clone(p)
	c.dialer.held = append(c.dialer.held, func() { _, _ = c.Conn.Write(data) })
	return len(p), nil
}

func (d *cutDialer) set(isCut bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, write := range d.held {
		write()
	}
	d.isCut, d.held = isCut, nil
}

func TestCutOffForwarderStoresNothingLater(t *testing.T) {
	s := newShop(t)
	network := new(cutDialer)
	nc, err := nats.Connect(s.url, nats.SetCustomDialer(network), nats.ReconnectBufSize(-1))
	testutil.Must(t, err)
	defer nc.Close()
	standby := s.forwarder()
	s.from = nc
	f, err := s.open(nc)
	testutil.Must(t, err)
	f.sender = ingest.NewSender(nc, ingest.Config{})
	defer f.sender.Close()
	s.publish(1)
	b := f.nextBatch(s.take(f, 1))

	network.set(true)
	expiry := f.consumer.pinExpiry()
	f.consumer.abandon()
	testutil.Must(t, f.consumer.keepPulling())
	if got := f.consumer.pinExpiry(); !got.Equal(expiry) {
		t.Errorf("a pull that did not arrive moved the pin's expiry by %v", got.Sub(expiry))
	}
	s.run(standby)
	if err := f.store(t.Context(), b); err == nil {
		t.Fatal("stored a batch during the cut")
	}
	s.wantLog(standby, 1)

	network.set(false)
	testutil.Eventually(t, nc.Flush)
	s.publish(2)
	s.wantLog(standby, 1, 2)
	if all, _ := s.logged(); len(all) != 2 {
		t.Errorf("the log has the events %v, want each once", all)
	}
}

func TestAccountLimitsUnacknowledgedMessages(t *testing.T) {
	s := newShop(t)
	options := &server.Options{DontListen: true, NoSigs: true}
	testutil.Must(t, options.ProcessConfigString(fmt.Sprintf(
		`jetstream {store_dir: %q}, accounts {A {jetstream {max_ack_pending: 3}, users: [{user: a, password: a}]}}`, t.TempDir())))
	limited, err := server.NewServer(options)
	testutil.Must(t, err)
	limited.Start()
	t.Cleanup(limited.WaitForShutdown)
	t.Cleanup(limited.Shutdown)
	nc, err := nats.Connect("", nats.InProcessServer(limited), nats.UserInfo("a", "a"), nats.Timeout(testutil.Timeout))
	testutil.Must(t, err)
	t.Cleanup(nc.Close)
	s.useServer(nc)
	f := s.forwarder()
	s.publish(1, 2, 3, 4, 5, 6, 7)
	s.forwardOnce(f, 1, 2, 3, 4, 5, 6, 7)
}

func TestBatchFitsInAUsersMessageIDs(t *testing.T) {
	s := newShop(t)
	f := s.forwarder()
	s.publish(1)
	if b := f.nextBatch(slices.Repeat(s.take(f, 1), batchMax)); len(b.deliveries) != keyEventsMax {
		t.Errorf("got a batch with %d messages of one user, want %d", len(b.deliveries), keyEventsMax)
	}
}

func TestRefusesWhatWouldLoseMessages(t *testing.T) {
	s := newShop(t)
	s.forwarder()
	_, err := s.stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "billing"})
	testutil.Must(t, err)
	_, err = s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy})
	testutil.Must(t, err)
	for want, cfg := range map[string]Config{
		"stream not found":    {Stream: "TYPO"},
		"in a loop":           {Stream: subject.LogStream(0)},
		"work queue":          {Stream: "JOBS"},
		"not a forwarder's":   {Stream: "SHOP", Consumer: "billing"},
		"subject filters":     {Stream: "SHOP"},
		"started at sequence": {Stream: "SHOP", Subjects: []string{"shop.*"}, StartSequence: 5},
		"in the future":       {Stream: "SHOP", Consumer: "other", StartTime: time.Now().Add(time.Hour)},
		"ends at sequence":    {Stream: "SHOP", Consumer: "other", StartSequence: 5},
	} {
		if _, err := New(t.Context(), s.conn.NATS(), s.conn.NATS(), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error with %q", cfg, err, want)
		}
	}
}
