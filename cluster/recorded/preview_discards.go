package recorded

import (
	"context"
	"errors"
	"strconv"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
)

// Discarded counts the keys whose history of one condition a change discards, and that no backfill restores.
type Discarded struct {
	Users int `json:"users"`
	// Waits is how many of them lose a pending wait of an absence or a held condition.
	Waits int `json:"waits,omitempty"`
	// AtMost says that both are upper bounds, because the loss depends on what the backfill finds.
	AtMost bool `json:"atMost,omitempty"`
}

func (f *Forecast) addDiscarded(id string, d Discarded) {
	if f.Discards == nil {
		f.Discards = make(map[string]Discarded)
	}
	d.Users += f.Discards[id].Users
	d.Waits += f.Discards[id].Waits
	f.Discards[id] = d
}

// countDiscarded counts what the drafts discard. The run must be at the revision before them.
func (v *Preview) countDiscarded(ctx context.Context, r *ruleChanger) error {
	discards := rules.Discards(r.run.Rules(), v.next)
	if len(discards) == 0 {
		return nil
	}
	purged, err := v.purgedUntil(ctx, r.p)
	if err != nil {
		return err
	}
	now := v.forecast.At
	for i := range discards {
		d := &discards[i]
		counted := Discarded{AtMost: d.Partly}
		since := max(purged, rules.Reach{Until: now, Keep: r.keep}.Since(d.Backfill))
		r.run.Sessions(func(s *session.Session) {
			history, wait := s.Loses(d, now, since)
			if history {
				counted.Users++
			}
			if wait {
				counted.Waits++
			}
		})
		if counted.Users > 0 {
			v.forecast.addDiscarded(strconv.FormatUint(d.ID, 16), counted)
		}
	}
	return nil
}

// purgedUntil returns the last instant before a purged log's first message, or 0. The log is shorter than its
// retention after that was raised.
func (v *Preview) purgedUntil(ctx context.Context, p int) (int64, error) {
	state, err := v.installation.conn.StreamState(ctx, subject.LogStream(p))
	if err != nil || state.First <= 1 {
		return 0, err
	}
	until := v.forecast.At
	err = v.installation.LogFrom(ctx, p, 0, func(m *Message) error {
		until = m.At - 1
		return ErrEnough
	})
	if errors.Is(err, ErrEnough) {
		return until, nil
	}
	return until, err
}
