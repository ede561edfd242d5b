package feed

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/api/ofrep"
	"github.com/usher-audiences/usher/internal/api/visible"
)

const (
	// streamsMax bounds the streams that are open at a time.
	streamsMax = 20_000
	// visitorMax bounds the streams of one visitor, who has one per tab.
	visitorMax = 50
	// readingMax bounds the streams that resume from their actors at a time. After a restart, all browsers reconnect at once.
	readingMax = 64
	// searchingMax bounds those that resume from the transitions stream, for which all live transitions wait.
	searchingMax = 4
)

// Config configures a [Feed].
type Config struct {
	Conn *nats.Conn
	// Because adds the deciding conditions to each change. That reveals the audience's definition to the
	// visitor.
	Because bool
}

// Site is the site that a request's write key identifies.
type Site struct {
	// Secret signs the tokens of its users.
	Secret string
	// Valid reports whether the write key is still valid. Nil means always.
	Valid func(context.Context) bool
}

// Feed streams visitors' memberships to browsers. It is safe for concurrent use.
type Feed struct {
	cfg     Config
	js      jetstream.JetStream
	closing context.Context // ends all streams
	close   context.CancelFunc
	running sync.WaitGroup

	reading     chan struct{} // see readingMax
	searching   chan struct{} // see searchingMax
	visibility  *visible.Reader
	seed        maphash.Seed
	files       filesCheck
	evaluating  chan struct{} // bounds the OFREP queries in flight
	flagDecoder ofrep.Decoder

	opening sync.Mutex
	hub     *hub // nil until the first stream
}

// New returns a feed. It subscribes to all transitions when the first stream opens.
func New(cfg Config) (*Feed, error) {
	js, err := jetstream.New(cfg.Conn)
	if err != nil {
		return nil, fmt.Errorf("feed: %w", err)
	}
	f := &Feed{cfg: cfg, js: js, reading: make(chan struct{}, readingMax), seed: maphash.MakeSeed()}
	f.searching = make(chan struct{}, searchingMax)
	f.evaluating = make(chan struct{}, pollersMax)
	f.closing, f.close = context.WithCancel(context.Background())
	f.visibility = visible.NewReader(f.closing, cfg.Conn, readMax)
	return f, nil
}

// Close ends every stream. Browsers reconnect by themselves.
func (f *Feed) Close() error {
	f.opening.Lock()
	defer f.opening.Unlock()
	f.close()
	if f.hub == nil {
		return nil
	}
	err := f.hub.close()
	f.running.Wait()
	return err
}

// Streams returns the number of open streams.
func (f *Feed) Streams() int {
	f.opening.Lock()
	defer f.opening.Unlock()
	if f.hub == nil {
		return 0
	}
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	return f.hub.count
}

// errFull is returned when a limit on streams is reached.
var errFull = errors.New("too many open streams: retry later")

// join registers a stream with the hub, which it starts on first use.
func (f *Feed) join(s *stream) (*hub, error) {
	f.opening.Lock()
	defer f.opening.Unlock()
	if err := f.closing.Err(); err != nil {
		return nil, err
	}
	if f.hub == nil {
		h, err := newHub(f.cfg.Conn)
		if err != nil {
			return nil, fmt.Errorf("feed: %w", err)
		}
		f.hub = h
		f.running.Go(f.watch)
		f.running.Go(f.followVisibility)
		for range pollersMax {
			f.running.Go(func() { h.runPolls(f.closing) })
		}
		for range workersMax {
			f.running.Go(func() { h.runWorker(f.closing) })
		}
	}
	return f.hub, f.hub.join(s)
}

// watch makes all streams catch up after a reconnect or dropped messages, and periodically sweeps for closed
// ones.
func (f *Feed) watch() {
	connected := f.cfg.Conn.StatusChanged(nats.CONNECTED)
	defer f.cfg.Conn.RemoveStatusListener(connected)
	slow := f.hub.sub.StatusChanged(nats.SubscriptionSlowConsumer)
	look := time.NewTicker(sweepEvery)
	defer look.Stop()
	for {
		select {
		case <-f.closing.Done():
			return
		case now := <-look.C:
			f.hub.sweep(now)
		case <-connected:
			f.hub.checkGap()
		case _, open := <-slow:
			if !open {
				slow = nil
				continue
			}
			f.hub.checkGap()
		}
	}
}
