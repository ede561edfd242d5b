package bus

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

// ingestRoom is kept free in a message for the server's own headers.
const ingestRoom = 4096

// Event is one event of a producer: whose it is, and its JSON.
type Event struct {
	Key     subject.Token
	Payload []byte
}

// Ingest stores events, in their order for each key unless one has to be sent
// again, and returns when the logs have acknowledged all of them. What is in
// doubt is sent again until ctx ends; the error then wraps [ErrNotStored]. So an
// event may be stored twice, and is told apart by its messageId. For that to work,
// all calls together send at most 256 events of a key while one is unacknowledged.
//
// Of an event that is larger than the server takes as much is stored as it does:
// a node rejects it as too large.
func (c *Conn) Ingest(ctx context.Context, events []Event) error {
	in := ingestion{conn: c, events: events, largest: max(int(c.nc.MaxPayload())-ingestRoom, 0)}
	for next := 0; next < len(events); {
		places, full := in.admit(next)
		if len(places) == 0 {
			select {
			case <-full:
				continue
			case <-ctx.Done():
				return in.notStored(len(events)-next, context.Cause(ctx))
			}
		}
		next += len(places)
		if failed, err := in.store(ctx, places); failed > 0 {
			return in.notStored(failed+len(events)-next, err)
		}
	}
	return nil
}

// ingestion is one call of Ingest.
type ingestion struct {
	conn    *Conn
	events  []Event
	largest int
}

func (in *ingestion) notStored(n int, cause error) error {
	return fmt.Errorf("%d of %d events: %w: %w", n, len(in.events), ErrNotStored, cause)
}

// admit returns the places of the events from first on, up to one whose key's window is
// full, and that window's channel.
func (in *ingestion) admit(first int) (places []int, full <-chan struct{}) {
	for i := first; i < len(in.events); i++ {
		if full = in.conn.ingesting.Admit(string(in.events[i].Key)); full != nil {
			break
		}
		places = append(places, i)
	}
	return places, full
}

// release releases the events at places, except those at the sorted places in keep.
func (in *ingestion) release(places, keep []int) {
	for _, i := range places {
		if _, kept := slices.BinarySearch(keep, i); !kept {
			in.conn.ingesting.Release(string(in.events[i].Key))
		}
	}
}

// store sends admitted events until they are acknowledged or ctx ends, and releases
// them. It returns how many were not acknowledged, and why.
func (in *ingestion) store(ctx context.Context, places []int) (int, error) {
	for attempts := 1; ; attempts++ {
		failed, err := in.send(ctx, places)
		in.release(places, failed)
		if len(failed) == 0 {
			return 0, nil
		}
		places = failed
		select {
		case <-time.After(backoff(attempts)):
		case <-ctx.Done():
			in.release(places, nil)
			return len(places), err
		}
	}
}

// round is one attempt at some of the events.
type round struct {
	mu     sync.Mutex
	left   int
	failed []int
	err    error // of the first that failed
	done   chan struct{}
}

// send publishes the events at these places at once and returns those that were
// not acknowledged, with why.
func (in *ingestion) send(ctx context.Context, places []int) ([]int, error) {
	r := &round{left: len(places), done: make(chan struct{})}
	for _, i := range places {
		e := in.events[i]
		m := &nats.Msg{Subject: subject.Events(e.Key), Data: e.Payload[:min(len(e.Payload), in.largest)]}
		in.conn.ask(&in.conn.gates.ingest, m, func(answer *nats.Msg, err error) { r.answered(i, answer, err) })
	}
	select {
	case <-r.done:
		slices.Sort(r.failed) // so that each key's are sent again in their order
		return r.failed, r.err
	case <-ctx.Done():
		return places, context.Cause(ctx)
	}
}

func (r *round) answered(i int, answer *nats.Msg, err error) {
	if err == nil {
		var reply pubReply
		if reply, err = readPubReply(answer.Data); err == nil && reply.Error != nil {
			err = reply.Error
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failed = append(r.failed, i)
		if r.err == nil {
			r.err = err
		}
	}
	if r.left--; r.left == 0 {
		close(r.done)
	}
}
