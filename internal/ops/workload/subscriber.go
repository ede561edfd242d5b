package workload

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

// Subscriber records when each transition arrives. It decodes them later, so that none waits
// for the one before.
type Subscriber struct {
	mu       sync.Mutex
	arrivals []Arrival
}

// Arrival is a received transition.
type Arrival struct {
	At      time.Time
	EventID string // the messageId of the event that caused it; empty if a deadline did

	data []byte
}

// Subscribe records all transitions until the connection is closed.
func Subscribe(nc *nats.Conn) (*Subscriber, error) {
	s := &Subscriber{}
	_, err := nc.Subscribe(subject.AudiencesAll, func(m *nats.Msg) {
		now := time.Now()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.arrivals = append(s.arrivals, Arrival{At: now, data: m.Data})
	})
	if err == nil {
		err = nc.Flush()
	}
	if err != nil {
		return nil, fmt.Errorf("subscribe to transitions: %w", err)
	}
	return s, nil
}

// Len returns the number of transitions received so far.
func (s *Subscriber) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.arrivals)
}

// Arrivals returns the transitions received so far, in order.
func (s *Subscriber) Arrivals() ([]Arrival, error) {
	s.mu.Lock()
	received := s.arrivals
	s.mu.Unlock()
	decoded := make([]Arrival, len(received))
	for i, a := range received {
		var t struct{ Event struct{ MessageID string } }
		if err := json.Unmarshal(a.data, &t); err != nil {
			return nil, fmt.Errorf("decode a transition: %w", err)
		}
		decoded[i] = Arrival{At: a.At, EventID: t.Event.MessageID}
	}
	return decoded, nil
}
