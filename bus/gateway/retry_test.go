package gateway_test

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
)

// lossyLog stands in for the logs of a server without streams. It fails the first attempt
// of every 500th event, although it has stored it, and counts events as a node does.
type lossyLog struct {
	mu      sync.Mutex
	counted int
	latest  map[string]int // the value of counted when a payload last counted
}

func (l *lossyLog) store(m *nats.Msg) {
	const remembered = 1024
	l.mu.Lock()
	defer l.mu.Unlock()
	reply := `{"stream": "LOG_0", "seq": 1}`
	if at, seen := l.latest[string(m.Data)]; !seen || l.counted-at >= remembered {
		if !seen && l.counted%500 == 0 {
			reply = `{"error": {"code": 503, "err_code": 10008, "description": "unavailable"}}`
		}
		l.counted++
		l.latest[string(m.Data)] = l.counted
	}
	_ = m.Respond([]byte(reply))
}

// TestRetriesCountOnce sends more events of one user than a node remembers.
func TestRetriesCountOnce(t *testing.T) {
	t.Parallel()
	const total = 3000
	events := make([]bus.Event, total)
	for i := range events {
		events[i] = bus.Event{Key: "u", Payload: []byte(strconv.Itoa(i))}
	}
	for name, send := range map[string]func(*testing.T, *bus.Conn) error{
		"one request": func(t *testing.T, conn *bus.Conn) error { return conn.Ingest(t.Context(), events) },
		"concurrent requests": func(t *testing.T, conn *bus.Conn) error {
			var requests sync.WaitGroup
			errs := make([]error, total/100)
			for i := range errs {
				requests.Go(func() { errs[i] = conn.Ingest(t.Context(), events[i*100:][:100]) })
			}
			requests.Wait()
			return errors.Join(errs...)
		},
		"Go SDK": func(t *testing.T, conn *bus.Conn) error {
			client, err := usher.FromConn(conn.NATS())
			if err != nil {
				return err
			}
			defer client.Close()
			for i, e := range events {
				if err := client.PublishRawAsync(t.Context(), "u", e.Payload); err != nil {
					return fmt.Errorf("event %d: %w", i, err)
				}
			}
			return client.Flush(t.Context())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			conn, log := connectLossy(t)
			if err := send(t, conn); err != nil {
				t.Fatal(err)
			}
			log.mu.Lock()
			defer log.mu.Unlock()
			if log.counted != total {
				t.Errorf("%d events counted, want %d", log.counted, total)
			}
		})
	}
}

func connectLossy(t *testing.T) (*bus.Conn, *lossyLog) {
	t.Helper()
	srv, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true, JetStream: true, StoreDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	srv.Start()
	t.Cleanup(srv.Shutdown)
	conn, err := bus.Connect(t.Context(), bus.Config{InProcess: srv})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	log := &lossyLog{latest: make(map[string]int)}
	if _, err := conn.NATS().Subscribe("events.u", log.store); err != nil {
		t.Fatal(err)
	}
	return conn, log
}
