package workers

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

// queue holds a group's waiting requests at the node that serves it. The hub's mutex guards it.
type queue struct {
	hub     *Hub
	serving int        // calls of Serve that have not been stopped; at 0, no request waits
	waiting []*request // the oldest first
	// reserved counts the transitions that are being checked for a waiting worker. It exceeds len(waiting) if
	// requests have ended meanwhile.
	reserved int
	starved  []chan<- struct{} // to signal when a worker becomes free
	// acceptLate reports whether a +ACK after ack_wait completes the transition with a sequence. It may be nil.
	acceptLate func(seq uint64) bool
}

func (q *queue) served() bool { return q != nil && q.serving > 0 }

// receive takes a request from another node.
func (q *queue) receive(m *nats.Msg) {
	r := new(request)
	if json.Unmarshal(m.Data, r) != nil || !subject.IsInbox(r.Reply) {
		return
	}
	q.hub.respond(m.Reply, nil)
	q.hub.mu.Lock()
	defer q.hub.mu.Unlock()
	q.add(r)
}

func (q *queue) add(r *request) {
	switch {
	case !q.served():
		q.hub.respond(r.Reply, nil)
	case len(q.waiting) >= WaitingMax:
		q.hub.respond(r.Reply, errCrowded())
	default:
		r.expiry = time.AfterFunc(r.Wait, func() {
			q.hub.mu.Lock()
			defer q.hub.mu.Unlock()
			q.dismiss(func(other *request) bool { return other == r })
		})
		q.waiting = append(q.waiting, r)
		q.signal()
	}
}

// take removes and returns the oldest request, or nil.
func (q *queue) take() *request {
	if len(q.waiting) == 0 {
		return nil
	}
	r := q.waiting[0]
	q.waiting = slices.Delete(q.waiting, 0, 1)
	r.expiry.Stop()
	return r
}

// dismiss gives the matching requests an empty response.
func (q *queue) dismiss(matches func(*request) bool) {
	q.waiting = slices.DeleteFunc(q.waiting, func(r *request) bool {
		if !matches(r) {
			return false
		}
		r.expiry.Stop()
		q.hub.respond(r.Reply, nil)
		return true
	})
}

func (q *queue) signal() {
	for _, wake := range q.starved {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
	q.starved = q.starved[:0]
}
