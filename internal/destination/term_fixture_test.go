package destination

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

// termDestination is the name of a termSite's only destination.
const termDestination = "crm"

// termSite is a real NATS server on a fake clock, so pins expire and messages are redelivered as in production.
type termSite struct {
	t        *testing.T
	server   *server.Server
	admin    *Service // runs no engine
	document control.Resource
	stored   map[string][]uint64 // the sequences of each subject

	mu       sync.Mutex
	requests []string // each as "node: key type", in the order of their starts
}

func withTermSite(t *testing.T, test func(*testing.T, *termSite)) {
	t.Helper()
	simulateNATS(t, func(t *testing.T) { test(t, newTermSite(t)) })
}

// simulateNATS runs a test, which must not be parallel: the server and its client have global timers and channels,
// which only one clock may use at a time.
func simulateNATS(t *testing.T, test func(*testing.T)) {
	t.Helper()
	emptyPools := func() { // a sync.Pool keeps a timer for one collection
		runtime.GC()
		runtime.GC()
	}
	emptyPools()
	defer emptyPools()
	synctest.Test(t, test)
}

func newTermSite(t *testing.T) *termSite {
	t.Helper()
	srv, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true, JetStream: true, StoreDir: t.TempDir()})
	testutil.Must(t, err)
	srv.Start()
	t.Cleanup(func() {
		srv.Shutdown()
		pass(time.Minute) // for goroutines that end at a timeout
	})
	s := &termSite{t: t, server: srv, stored: make(map[string][]uint64)}
	s.admin = s.connect("admin").Service
	s.document = control.Resource{Kind: catalog.Kind, Name: termDestination, Created: time.Now()}
	_, err = s.admin.js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: subject.StreamTransitions, Subjects: []string{subject.Transitions("*"), subject.RemovalsAll},
		Storage: jetstream.MemoryStorage, AllowDirect: true,
	})
	testutil.Must(t, err)
	_, err = s.admin.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{
		Bucket: subject.BucketDefinitions, Storage: jetstream.MemoryStorage,
	})
	testutil.Must(t, err)
	return s
}

// apply stores the next version of the destination, with some fields in JSON.
func (s *termSite) apply(fields string) {
	s.t.Helper()
	s.document.Version++
	s.document.Updated = time.Now()
	s.document.Spec = fmt.Appendf(nil, `{"destination": %q, "url": "https://crm.example", %s}`, termDestination, fields)
	data, err := json.Marshal(s.document)
	testutil.Must(s.t, err)
	testutil.Must(s.t, s.admin.conn.Records("resource-"+catalog.Kind).Put(s.t.Context(), termDestination, data))
	testutil.Must(s.t, s.destination().invalid)
}

func (s *termSite) destination() *stored {
	s.t.Helper()
	d, err := s.admin.find(s.t.Context(), termDestination)
	testutil.Must(s.t, err)
	return d
}

func (s *termSite) consumer() *jetstream.ConsumerInfo {
	s.t.Helper()
	consumer, err := s.admin.js.Consumer(s.t.Context(), subject.StreamTransitions, s.destination().durable())
	testutil.Must(s.t, err)
	return consumer.CachedInfo()
}

// toggle stores each key's next transition: an entry, then an exit, and so on.
func (s *termSite) toggle(audience string, keys ...string) {
	s.t.Helper()
	for _, key := range keys {
		to := subject.Transition(audience, subject.Token(key))
		n := len(s.stored[to]) + 1
		var predecessor uint64
		if n > 1 {
			predecessor = s.stored[to][n-2]
		}
		kind := []usher.TransitionType{usher.Exited, usher.Entered}[n%2]
		data := fmt.Appendf(nil,
			`{"type":%q,"audience":%q,"key":%q,"userId":%q,"n":%d,"position":"1-%d-0","at":%q,"cause":"event"}`,
			kind, audience, key, key, n, n, time.Now().Format(time.RFC3339Nano))
		ack, err := s.admin.js.Publish(s.t.Context(), to, data, jetstream.WithExpectLastSequencePerSubject(predecessor))
		testutil.Must(s.t, err)
		s.stored[to] = append(s.stored[to], ack.Sequence)
	}
}

// wantAfter lets time pass, and checks the requests that have started since its last call.
func (s *termSite) wantAfter(d time.Duration, want ...string) {
	s.t.Helper()
	pass(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.requests, want) {
		s.t.Fatalf("requests within %v: got %q, want %q", d, s.requests, want)
	}
	s.requests = nil
}

// termNode is a node's Service. It is also the sender of its engines.
type termNode struct {
	*Service
	site    *termSite
	name    string
	latency time.Duration // of each request
	stop    context.CancelFunc
	running sync.WaitGroup

	engines   atomic.Int32           // how many it has started
	throttled atomic.Bool            // its next request gets a 429
	lost      atomic.Pointer[string] // if set, its messages to subjects with this prefix reach nobody
	perByte   atomic.Int64           // the nanoseconds that it takes to receive a byte
}

func (s *termSite) connect(name string) *termNode {
	s.t.Helper()
	n := &termNode{site: s, name: name}
	conn, err := bus.Connect(s.t.Context(), bus.Config{InProcess: n})
	testutil.Must(s.t, err)
	s.t.Cleanup(conn.Close)
	n.Service = NewService(conn, ServiceConfig{Open: func(preset.Config) (preset.Sender, error) {
		n.engines.Add(1)
		return n, nil
	}})
	return n
}

// start runs a node. It returns between two of the node's polls, so that a test's next step races with none.
func (s *termSite) start(name string, latency time.Duration) *termNode {
	s.t.Helper()
	n := s.connect(name)
	n.latency = latency
	ctx, stop := context.WithCancel(s.t.Context())
	n.stop = stop
	n.running.Go(func() { n.Run(ctx) })
	s.t.Cleanup(n.running.Wait)
	pass(switchPollEvery / 10)
	return n
}

// kill ends a node without another message to NATS.
func (n *termNode) kill() {
	n.conn.NATS().Close()
	n.stop()
}

func (n *termNode) Limits() preset.Limits { return preset.Limits{Items: 1} }

func (n *termNode) Encode(id string, t *usher.Transition) (preset.Item, error) {
	return preset.Item{ID: id, Body: fmt.Appendf(nil, "%s: %s %s", n.name, t.Key, t.Type)}, nil
}

func (n *termNode) Write(ctx context.Context, batch []preset.Item) preset.Result {
	n.site.mu.Lock()
	n.site.requests = append(n.site.requests, string(batch[0].Body))
	n.site.mu.Unlock()
	if err := retry.Sleep(ctx, n.latency); err != nil {
		return preset.Result{Outcome: preset.Retry, Err: err}
	}
	if n.throttled.Swap(false) {
		return preset.Result{Outcome: preset.Throttled, RetryAfter: time.Second}
	}
	return preset.Result{Outcome: preset.Delivered}
}

func (n *termNode) InProcessConn() (net.Conn, error) {
	conn, err := n.site.server.InProcessConn()
	if err != nil {
		return nil, err
	}
	l := &termLink{Conn: conn, node: n, incoming: make(chan []byte, 1<<16)}
	go l.readAhead() // synctest waits for it
	return l, nil
}

// termLink is a node's connection. A response takes a microsecond, because review tells by the clock whether a poll
// preceded a term.
type termLink struct {
	net.Conn
	node     *termNode
	incoming chan []byte
	arrived  bytes.Buffer
	greeted  bool // the handshake has ended
}

// readAhead keeps the server from waiting for Read. A wait with a mutex held could stop the fake clock.
func (l *termLink) readAhead() {
	defer close(l.incoming)
	buffer := make([]byte, 32<<10)
	for {
		n, err := l.Conn.Read(buffer)
		if err != nil {
			return
		}
		l.incoming <- bytes.Clone(buffer[:n])
	}
}

func (l *termLink) Read(data []byte) (int, error) {
	if !l.greeted {
		return l.readHandshake(data)
	}
	if l.arrived.Len() == 0 {
		l.arrived.Write(<-l.incoming) // once that is closed, the empty buffer gives io.EOF
		<-time.After(time.Microsecond)
	}
	if perByte := time.Duration(l.node.perByte.Load()); perByte > 0 {
		const packetMax = 1500
		data = data[:min(len(data), packetMax)]
		<-time.After(perByte * time.Duration(min(len(data), l.arrived.Len())))
	}
	return l.arrived.Read(data)
}

// readHandshake takes no time. The client holds its mutex meanwhile, and a goroutine that waits for that mutex, such
// as the handler of the preceding disconnect, stops the fake clock.
func (l *termLink) readHandshake(data []byte) (int, error) {
	if l.arrived.Len() == 0 {
		l.arrived.Write(<-l.incoming)
	}
	n, err := l.arrived.Read(data)
	l.greeted = bytes.Contains(data[:n], []byte("PONG"))
	return n, err
}

// Write loses a message by changing its subject.
func (l *termLink) Write(data []byte) (int, error) {
	if prefix := l.node.lost.Load(); prefix != nil {
		data = bytes.ReplaceAll(data, []byte("PUB "+*prefix), []byte("PUB x"+(*prefix)[1:]))
	}
	return l.Conn.Write(data)
}
