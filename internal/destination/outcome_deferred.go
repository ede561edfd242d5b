package destination

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// A deferred entry is known only by its outcome. So the index marks each page that may have one, before the page is
// written. Scans read only those pages, and the ring grows instead of overwriting one (rule 32f).

const (
	// grownPagesMax bounds a ring that has grown.
	grownPagesMax = 2000
	// markKept is how long a page stays marked after its last morning. Whoever defers an entry later than that has a
	// later morning, and changes the index, which makes a concurrent removal of the mark fail.
	markKept = time.Minute
	// overflowShown is how long doctor reports that deferred entries were overwritten.
	overflowShown = 7 * 24 * time.Hour
)

func (e *logEntry) isDeferred() bool { return e.Morning != 0 }

// mark notes the pages of the deferred entries, and reports whether that has changed the index.
func (x *outcomeIndex) mark(entries []logEntry) (changed bool) {
	for i := range entries {
		e := &entries[i]
		if !e.isDeferred() {
			continue
		}
		switch page := x.pageOf(e.seq); {
		case page < 0:
			x.Overflowed, changed = e.settled, true
		case e.Morning > x.Mornings[x.First+page]:
			if x.Mornings == nil {
				x.Mornings = make(map[int]int64)
			}
			x.Mornings[x.First+page], changed = e.Morning, true
		}
	}
	return changed
}

// makeRoom finds a slot for a further page in a full ring: that of the oldest page, or a new one if that is marked.
func (x *outcomeIndex) makeRoom(now int64) {
	_, marked := x.Mornings[x.First]
	if marked && len(x.Starts) < grownPagesMax {
		for i := len(x.Slots); i < len(x.Starts); i++ {
			x.Slots = append(x.Slots, (x.First+i)%pagesMax)
		}
		x.Slots = append(x.Slots, len(x.Slots))
		return
	}
	if marked {
		x.Overflowed = now
		delete(x.Mornings, x.First)
	}
	if x.Slots != nil {
		oldest := shift(&x.Slots)
		x.Slots = append(x.Slots, oldest)
	}
	x.First++
	x.Starts = x.Starts[1:]
}

// eachDeferred visits the deferred entries in order, and removes the marks that are no longer needed. It reports whether
// any remain.
func (l *outcomeLog) eachDeferred(ctx context.Context, visit func(logEntry)) (more bool, err error) {
	passed := time.Now().Add(-markKept).UnixMilli()
	index, revision, err := l.readIndex(ctx)
	if err != nil {
		return true, err
	}
	empty, err := l.readMarked(ctx, index, visit)
	if err != nil {
		return true, err
	}
	marks := len(index.Mornings)
	maps.DeleteFunc(index.Mornings, func(page int, morning int64) bool { return empty[page] && morning < passed })
	if len(index.Mornings) < marks {
		_, err = l.indexes.SwapJSON(ctx, l.name, index, revision)
	}
	if errors.Is(err, bus.ErrRecordChanged) {
		return true, nil // the next scan removes them
	}
	return len(index.Mornings) > 0, err
}

// readMarked visits the deferred entries, and returns the numbers of the marked pages that have none.
func (l *outcomeLog) readMarked(ctx context.Context, index *outcomeIndex, visit func(logEntry)) (map[int]bool, error) {
	empty := make(map[int]bool)
	for _, number := range slices.Sorted(maps.Keys(index.Mornings)) {
		page, _, err := l.readPage(ctx, index, number-index.First)
		if err != nil && !errors.Is(err, errPageDamaged) {
			return nil, err
		}
		page = slices.DeleteFunc(page, func(e logEntry) bool { return !e.isDeferred() })
		empty[number] = len(page) == 0
		for i := range page {
			visit(page[i])
		}
	}
	return empty, nil
}

// countDeferred counts the entries that wait for each morning, without those that a skip has dropped.
func (l *outcomeLog) countDeferred(ctx context.Context, skipUntil int64) (mornings, error) {
	index, _, err := l.readIndex(ctx)
	if err != nil {
		return nil, err
	}
	waiting := make(mornings)
	_, err = l.readMarked(ctx, index, func(e logEntry) {
		if e.at > skipUntil {
			waiting[e.Morning] = morning{messages: waiting[e.Morning].messages + 1, last: e}
		}
	})
	return waiting, err
}

// examineDeferred returns a finding for each campaign that has recently had more deferred entries than it can keep.
func (s *Service) examineDeferred(ctx context.Context) (findings []bus.Finding) {
	all, _ := s.all(ctx) // the caller has just read them, and reports a failure
	for _, d := range all {
		if !d.campaign() {
			continue
		}
		index, _, err := s.outcomeLog(d.durable()).readIndex(ctx)
		if err != nil || time.Since(time.UnixMilli(index.Overflowed)) > overflowShown {
			continue
		}
		findings = append(findings, bus.Finding{
			Severity: bus.Warning, Check: checkName, About: d.Destination.Name,
			Found: fmt.Sprintf("too many entries arrived while messages waited for the morning; the oldest of those were dropped at %s",
				time.UnixMilli(index.Overflowed).UTC().Format(time.RFC3339)),
			Remedy: "give its audience the channel's hours as enter_during, which has no such limit",
		})
	}
	return findings
}
