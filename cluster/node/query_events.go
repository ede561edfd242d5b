package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// `usher timeline`, `usher events` and the console show an operator what has arrived: one user's events with their
// effects, the latest events of all users, or a summary by name. Any node serves these queries by reading the logs
// itself.

// timelineRequest is the request on usher.timeline, for a user's events and transitions.
type timelineRequest struct {
	Key    membership.UserKey `json:"key"`
	Before uint64             `json:"before,omitempty"` // Next of the previous page
	Limit  int                `json:"limit,omitempty"`  // the number of events. Default and maximum: 200
}

const timelineMax = 200

// Timeline returns a user's latest events with their effects. Pass 0 as before for the first page, and
// [journal.Timeline.Next] for the next.
func Timeline(ctx context.Context, nc *nats.Conn, key membership.UserKey, before uint64, limit int) (*journal.Timeline, error) {
	return ask[journal.Timeline](ctx, nc, subject.RequestTimeline, timelineRequest{key, before, limit}, quickTimeouts())
}

// Events returns the latest incoming events that match w.
func Events(ctx context.Context, nc *nats.Conn, w journal.Wanted) (*journal.Latest, error) {
	// A search scans every log. Quick retries would pile more scans onto a slow node.
	return ask[journal.Latest](ctx, nc, subject.RequestEvents, w, timeouts{attempt: 5 * time.Second, total: 30 * time.Second})
}

// catalogRequest is the request on usher.catalog. Over is in seconds.
type catalogRequest struct {
	Over int `json:"over,omitempty"` // default 3600
}

// Catalog summarizes the recent incoming and rejected events by name.
func Catalog(ctx context.Context, nc *nats.Conn, over time.Duration) (*journal.Catalog, error) {
	return ask[journal.Catalog](ctx, nc, subject.RequestCatalog, catalogRequest{int(over.Seconds())}, timeouts{attempt: 2 * time.Second, total: 10 * time.Second})
}

func (s *services) catalog(ctx context.Context, body []byte) (any, error) {
	var r catalogRequest
	if err := json.Unmarshal(body, &r); err != nil || r.Over < 0 {
		return nil, fmt.Errorf("%w: expected {\"over\": 3600}, in seconds", errRequest)
	}
	if r.Over == 0 {
		r.Over = int(time.Hour.Seconds())
	}
	manifest, _, err := s.node.Conn().Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	return s.logs.CatalogByScope(ctx, time.Now().Add(-time.Duration(r.Over)*time.Second), manifest.Scopes())
}

func (s *services) events(ctx context.Context, body []byte) (any, error) {
	var w journal.Wanted
	if err := json.Unmarshal(body, &w); err != nil {
		return nil, fmt.Errorf("%w: want {\"event\": ..., \"limit\": ...}: %w", errRequest, err)
	}
	if w.Key != "" {
		if _, err := subject.Encode(string(w.Key)); err != nil {
			return nil, err
		}
	}
	latest, err := s.logs.Latest(ctx, w)
	if err != nil || len(latest.Events) == 0 {
		return latest, err
	}
	latest.Events, err = s.erased.remove(ctx, s.node.conn, latest.Events)
	return latest, err
}

// erasedEvents hides the events of erased users until their partition has deleted them.
type erasedEvents struct {
	mu   sync.Mutex
	keys *bus.BlockedKeys // nil until the first query
}

func (e *erasedEvents) remove(ctx context.Context, conn *bus.Conn, events []*journal.Event) ([]*journal.Event, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.keys == nil {
		e.keys = conn.BlockedKeys()
	}
	if err := e.keys.Refresh(ctx); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(events, func(ev *journal.Event) bool {
		m := partition.Message{Kind: partition.EventMessage, Seq: ev.Sequence, Time: time.UnixMilli(ev.At).UnixNano(), Payload: ev.Body}
		if ev.Type == "traits" {
			m.Kind = partition.TraitsMessage
		}
		return e.keys.Hides(ev.Key, &m)
	}), nil
}

func (s *services) timeline(ctx context.Context, body []byte) (any, error) {
	var r timelineRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, fmt.Errorf("%w: want {\"key\": ...}: %w", errRequest, err)
	}
	if r.Limit <= 0 || r.Limit > timelineMax {
		r.Limit = timelineMax
	}
	if r.Before > 0 {
		return s.logs.Person(ctx, r.Key, r.Before, r.Limit)
	}
	// The user's owner knows the position of their last message, so the log after it need not be read.
	known, err := call[actors.Inspection](ctx, s.routed(inspectRoute()), keyRequest{r.Key})
	if err != nil {
		return nil, err
	}
	t := &journal.Timeline{Next: known.Seq + 1}
	if known.Read > 0 { // otherwise an older node without trails responded
		t, err = s.logs.Recent(ctx, r.Key, trailOf(known), r.Limit)
	}
	if err == nil && len(t.Events) == 0 && t.Next > 0 {
		t, err = s.logs.Person(ctx, r.Key, t.Next, r.Limit)
	}
	if err == nil {
		err = s.logs.Changes(ctx, t)
	}
	if err == nil && len(mergedIDs(known)) > 0 {
		err = s.addMergedEvents(ctx, t, known, r.Limit)
	}
	return t, err
}

func trailOf(in *actors.Inspection) journal.Trail {
	return journal.Trail{Since: in.RecentSince, At: in.Recent, Read: in.Read}
}
