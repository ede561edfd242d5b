package bus

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestParseMetadata(t *testing.T) {
	t.Parallel()
	want := metadata{seq: 20, delivery: 30, time: 1_795_428_000_123_456_789, pending: 40}
	for _, reply := range []string{
		"$JS.ACK.LOG_1.usher-x.1.20.30.1795428000123456789.40",
		"$JS.ACK.hub.hash.LOG_1.usher-x.1.20.30.1795428000123456789.40",
		"$JS.ACK._.hash.LOG_1.usher-x.1.20.30.1795428000123456789.40.token",
	} {
		if got, ok := parseMetadata(reply); !ok || got != want {
			t.Errorf("parseMetadata(%q) = %+v, %t; want %+v", reply, got, ok, want)
		}
	}
	for _, reply := range []string{
		"", "_INBOX.x", "$JS.ACK.LOG_1.usher-x.1.20.30.1795428000123456789", "$JS.ACK.LOG_1.usher-x.1.20.x.1795428000123456789.40",
		"$JS.ACK.LOG_1.usher-x.1.20.30.1795428000123456789.40.50", "$XX.ACK.LOG_1.usher-x.1.20.30.1795428000123456789.40",
	} {
		if got, ok := parseMetadata(reply); ok {
			t.Errorf("parseMetadata(%q) = %+v, want none", reply, got)
		}
	}
}

func FuzzParseMetadata(f *testing.F) {
	f.Add("$JS.ACK.LOG_1.usher-x.1.20.30.1795428000123456789.40")
	f.Fuzz(func(t *testing.T, reply string) {
		m, ok := parseMetadata(reply)
		if again, _ := parseMetadata(fmt.Sprintf("$JS.ACK.S.C.1.%d.%d.%d.%d", m.seq, m.delivery, m.time, m.pending)); ok && again != m {
			t.Errorf("parseMetadata(%q) = %+v, written and read again %+v", reply, m, again)
		}
	})
}

func TestGoneError(t *testing.T) {
	t.Parallel()
	for want, said := range map[string][2]string{
		"the consumer was deleted: 503 no responders":     {"503", ""},
		"the consumer was deleted: 409 Consumer Deleted":  {"409", "Consumer Deleted"},
		"the consumer was deleted: 500":                   {"500", ""},
		"the consumer was deleted: 503 Leader Not Chosen": {"503", "Leader Not Chosen"},
	} {
		if got := goneError(said[0], said[1]); got.Error() != want || !Passes(got) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestLimiter checks the concurrency limit, the queue's order, and that dequeued entries are dropped.
func TestLimiter(t *testing.T) {
	t.Parallel()
	g := limiter{free: 2}
	const n = 5 * compactMin
	through := 0
	for i := range n {
		if g.acquire(queuedRequest{m: &nats.Msg{Subject: fmt.Sprint(i)}}) {
			through++
		}
	}
	if through != 2 {
		t.Fatalf("%d went through, want 2", through)
	}
	for i := 2; i < n; i++ {
		w, ok := g.release()
		if want := fmt.Sprint(i); !ok || w.m.Subject != want {
			t.Fatalf("next is %v, %t; want %s", w.m, ok, want)
		}
		if waiting := n - 1 - i; len(g.waiting) > 2*waiting+compactMin+1 {
			t.Fatalf("%d wait and the queue holds %d", waiting, len(g.waiting))
		}
	}
	for range 2 {
		if w, ok := g.release(); ok {
			t.Fatalf("next is %v, want none", w.m)
		}
	}
	if g.free != 2 {
		t.Errorf("%d places are free, want 2", g.free)
	}
}

// TestSilence checks that a consumer fails when it is silent with a request open, but not during a slow
// delivery.
func TestSilence(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for _, tt := range []struct {
		name    string
		open    int
		heard   time.Duration // ago
		taking  bool
		isThere bool
	}{
		{"heard of", 1, silenceMax, false, true},
		{"silent", 1, silenceMax + time.Second, false, false},
		{"nothing asked for", 0, time.Hour, false, true},
		{"its reader is slow", 1, time.Hour, true, true},
	} {
		lost, fail := context.WithCancelCause(t.Context())
		p := &pull{open: tt.open, lost: lost, fail: fail}
		p.lastHeard.Store(now.Add(-tt.heard).UnixNano())
		if tt.taking {
			p.delivery.Lock()
		}
		p.checkSilence(now)
		if isThere := p.lost.Err() == nil; isThere != tt.isThere {
			t.Errorf("%s: taken to be there: %v, want %v", tt.name, isThere, tt.isThere)
		}
	}
}

// connectWithLostConsumer returns a connection to a server whose stream S has one message. The requests to its first
// consumer go to the subject "nobody".
func connectWithLostConsumer(t *testing.T) *Conn {
	t.Helper()
	srv, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true, JetStream: true, StoreDir: t.TempDir()})
	testutil.Must(t, err)
	srv.Start()
	t.Cleanup(func() { srv.Shutdown(); srv.WaitForShutdown() })
	c, err := Connect(t.Context(), Config{InProcess: srv})
	testutil.Must(t, err)
	t.Cleanup(c.Close)
	_, err = c.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"})
	testutil.Must(t, err)
	_, err = c.js.Publish(t.Context(), "S", []byte("one"))
	testutil.Must(t, err)
	testutil.Must(t, srv.GlobalAccount().AddMapping(apiConsumerNext+"S.*", "nobody"))
	_, err = c.nc.Subscribe(apiConsumerDelete+"S.*", func(*nats.Msg) { srv.GlobalAccount().RemoveMapping(apiConsumerNext + "S.*") })
	testutil.Must(t, err)
	return c
}

// TestLocalCopyReplacesSilentConsumer leaves the requests unanswered, as a broken link does.
func TestLocalCopyReplacesSilentConsumer(t *testing.T) {
	t.Parallel()
	c := connectWithLostConsumer(t)
	_, err := c.nc.SubscribeSync("nobody")
	testutil.Must(t, err)
	shard := &localShard{localCopy: &localCopy{bus: &Bus{Conn: c}}, stream: "S"}
	complete, err := shard.readRange(t.Context(), nil, 0, 1)
	if err != nil || !complete {
		t.Errorf("complete is %t, %v; want true", complete, err)
	}
}

// TestSweepReplacesUnreachableConsumer refuses the requests, as a server of a cluster does until it has learned of
// the consumer.
func TestSweepReplacesUnreachableConsumer(t *testing.T) {
	t.Parallel()
	c := connectWithLostConsumer(t)
	found, err := c.findAll(t.Context(), "S", nil, func(*nats.Msg, metadata) bool { return true })
	if err != nil || len(found) != 1 {
		t.Errorf("found %v, %v; want one message", found, err)
	}
}

func TestHeartbeatRevealsLostLastDeliveries(t *testing.T) {
	t.Parallel()
	for sent, want := range map[string]error{"7": nil, "8": errOutOfOrder, "": nil} {
		lost, fail := context.WithCancelCause(t.Context())
		p := &pull{last: 7, lost: lost, fail: fail}
		p.status(&nats.Msg{Header: nats.Header{"Status": {"100"}, "Nats-Last-Consumer": {sent}}})
		if got := context.Cause(p.lost); !errors.Is(got, want) {
			t.Errorf("7 received and %q sent: got %v, want %v", sent, got, want)
		}
	}
}
