package bus

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// An exit does not show whether its visitor is blank. So all anonymous exits get the retention of blank visitors,
// unless a reader still needs their records: a funnel, which joins the entries with deliveries and enrollments, or a
// consumer that has not handled them.

// exitHolds says which anonymous visitors' records keep the longer retention.
type exitHolds struct {
	measured  map[string]bool // by audience
	consumers []*jetstream.ConsumerInfo
	parked    map[uint64]bool   // the sequences of dead letters
	records   map[recordID]bool // those that were seen with a dead letter
}

func (b *Bus) readExitHolds(ctx context.Context) (*exitHolds, error) {
	h := &exitHolds{measured: make(map[string]bool), parked: make(map[uint64]bool), records: make(map[recordID]bool)}
	_, definitions, err := b.sets.defs.Current(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range definitions {
		if d.Measured() {
			h.measured[string(d.Audience)] = true
		}
	}
	// The consumers go first, because a pending transition can become a dead letter meanwhile.
	if h.consumers, err = b.Durables(ctx, subject.StreamTransitions); err != nil {
		return nil, err
	}
	state, err := b.client.StreamState(ctx, subject.StreamParked)
	if err != nil || state.Messages == 0 {
		return h, err
	}
	err = b.client.ScanTo(ctx, subject.StreamParked, state.Last, func(m *nats.Msg, _ jsclient.Metadata) error {
		var advisory struct {
			Seq uint64 `json:"stream_seq"`
		}
		if json.Unmarshal(m.Data, &advisory) == nil { // an unreadable one cannot be redriven
			h.parked[advisory.Seq] = true
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the dead letters: %w", err)
	}
	return h, nil
}

// note must see each transition before the exit of its record. A nil value ignores it.
func (h *exitHolds) note(record recordID, seq uint64) {
	if h != nil && h.parked[seq] {
		h.records[record] = true
	}
}

// holds reports whether the record that ends with an exit is still needed.
func (h *exitHolds) holds(record recordID, subj string, exit uint64) bool {
	audience, _, _ := subject.ParseTransition(subj)
	if h.measured[audience] || h.records[record] {
		return true
	}
	return slices.ContainsFunc(h.consumers, func(c *jetstream.ConsumerInfo) bool {
		return (isDestination(c) || c.AckFloor.Stream < exit) && selects(&c.Config, subj)
	})
}

func isDestination(c *jetstream.ConsumerInfo) bool {
	return strings.HasPrefix(c.Name, StoredDestinationPrefix) || c.Config.Metadata[DestinationKey] != ""
}

// selects reports whether a consumer reads a subject.
func selects(cfg *jetstream.ConsumerConfig, subj string) bool {
	if cfg.FilterSubject != "" {
		return matchesFilter(cfg.FilterSubject, subj)
	}
	if len(cfg.FilterSubjects) == 0 {
		return true
	}
	return slices.ContainsFunc(cfg.FilterSubjects, func(filter string) bool { return matchesFilter(filter, subj) })
}

// matchesFilter reports whether a subject matches a filter, which may have NATS's wildcards.
func matchesFilter(filter, subj string) bool {
	for filter != "" && subj != "" {
		var want, token string
		want, filter, _ = strings.Cut(filter, ".")
		token, subj, _ = strings.Cut(subj, ".")
		if want == ">" {
			return true
		}
		if want != "*" && want != token {
			return false
		}
	}
	return filter == subj
}
