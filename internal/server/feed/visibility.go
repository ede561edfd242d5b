package feed

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/wire/visibility"
)

// visibilityReader reads the record of hidden audiences and public attributes. Concurrent callers share a
// request, so a gateway has at most one in flight.
type visibilityReader struct {
	nc       *nats.Conn
	requests parallel.SharedRead[*visibility.Record]

	// Only the running request uses these.
	record *visibility.Record
	data   string // the record as stored
}

// read returns the record as of some instant after the call, so it covers every transition
// that the caller already has. It never falls back on an earlier result.
func (v *visibilityReader) read(ctx context.Context) (*visibility.Record, error) {
	record, err := v.requests.Do(ctx, func() (*visibility.Record, error) {
		err := v.request(ctx)
		return v.record, err
	})
	if err != nil {
		return nil, fmt.Errorf("read the visibility of audiences: %w", err)
	}
	return record, nil
}

func (v *visibilityReader) request(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readMax)
	defer cancel()
	stored, err := leader.Get(ctx, v.nc, "KV_"+subject.BucketKeys, leader.Query{Last: "$KV." + subject.BucketKeys + "." + visibility.Key})
	if err != nil {
		return err
	}
	data := "{}"
	if stored != nil {
		data = string(stored.Data)
	}
	if v.record != nil && data == v.data {
		return nil
	}
	record := new(visibility.Record)
	if err := json.Unmarshal([]byte(data), record); err != nil {
		return err
	}
	v.record, v.data = record, data
	return nil
}

// followVisibility has every stream apply a changed record. The server announces a change;
// the ticker covers a lost announcement.
func (f *Feed) followVisibility() {
	ticker := time.NewTicker(sweepEvery)
	defer ticker.Stop()
	var known *visibility.Record
	for {
		select {
		case <-f.closing.Done():
			return
		case <-ticker.C:
		case <-f.hub.announced:
		}
		if record, err := f.visibility.read(f.closing); err == nil && record != known {
			known = record
			f.hub.reviewAll()
		}
	}
}

// reviewAll makes every stream read the record again.
func (h *hub) reviewAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, listening := range h.streams {
		for s := range listening {
			s.pending.review = true
			h.queue(s)
		}
	}
}

// refresh reads the record. If the hidden audiences differ from those that the browser's
// state was built with, it sends the memberships again.
func (s *stream) refresh(ctx context.Context) error {
	epoch := s.visible.Epoch
	if err := s.readVisibility(); err != nil || s.visible.Epoch == epoch {
		return err
	}
	return s.resume(ctx, "")
}

func (s *stream) readVisibility() error {
	// Streams share the request, so no browser's context may cancel it.
	record, err := s.feed.visibility.read(s.feed.closing)
	if err == nil {
		s.visible = record
	}
	return err
}
