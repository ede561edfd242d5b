package traitsync

import (
	"fmt"
	"math"
	"time"

	"github.com/usher-audiences/usher/internal/source"
)

// The overlaps of a sync that declares none.
const (
	timeOverlapDefault   = 5 * time.Minute
	numberOverlapDefault = 1000
)

// cursorValues describes the values that [source.ParsePosition] reads.
const cursorValues = "an ISO time or a number below 2^63"

// watermark finds the highest cursor value of a run.
type watermark struct {
	highest source.Position
	// began bounds a time: one row dated in the future would hide all changes until then.
	began time.Time
	kinds map[source.PositionKind]bool
}

func (w *watermark) see(p source.Position) {
	if p.Kind == 0 {
		return
	}
	w.kinds[p.Kind] = true
	if p.Kind == source.TimePosition && p.Value > w.began.UnixMicro() {
		return
	}
	if w.highest.Kind != p.Kind || p.Value > w.highest.Value {
		w.highest = p
	}
}

// check refuses a column that cannot serve as the document's cursor.
func (w *watermark) check(s *spec, wantValue bool) error {
	switch {
	case len(w.kinds) > 1:
		return fmt.Errorf("the cursor column %s holds both numbers and times", s.Cursor)
	case len(w.kinds) == 0 && wantValue:
		return fmt.Errorf("no row has %s in the cursor column %s", cursorValues, s.Cursor)
	}
	_, err := s.lowerBound(w.highest)
	return err
}

// lowerBound returns the cursor value from which a run reads after one has reached a watermark.
func (s *spec) lowerBound(reached source.Position) (source.Position, error) {
	overlap, err := s.overlap()
	switch {
	case err != nil || reached.Kind == 0:
		return source.Position{}, err
	case overlap.Kind == 0 && reached.Kind == source.TimePosition:
		overlap.Value = timeOverlapDefault.Microseconds()
	case overlap.Kind == 0:
		overlap.Value = numberOverlapDefault
	case overlap.Kind != reached.Kind && overlap.Value != 0:
		return source.Position{}, fmt.Errorf("the overlap does not fit the cursor column %s: times need a duration, and numbers a whole number", s.Cursor)
	}
	reached.Value = max(reached.Value, math.MinInt64+overlap.Value) - overlap.Value
	return reached, nil
}
