package feed

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/internal/wire/visibility"
)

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
		if record, err := f.visibility.Read(f.closing); err == nil && record != known {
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
	record, err := s.feed.visibility.Read(s.feed.closing)
	if err == nil {
		s.visible = record
	}
	return err
}
