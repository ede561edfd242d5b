// Package repeats keeps a log short: it limits a repeated error, and folds the equal records of partitions.
package repeats

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

const (
	// linesMax is how many equal records are logged in one period.
	linesMax = 3
	period   = time.Minute
	// kindsMax bounds the kinds of record that are counted. Beyond it, the counts start again.
	kindsMax = 1024
)

// Limit returns a handler that passes on three equal records a minute. Records are equal if they have an err
// attribute, and agree in it, in their message, in the attribute what, and in their logger's attributes. The
// first record of the next minute has the number of those left out, as omitted.
func Limit(next slog.Handler) slog.Handler {
	return &handler{Handler: next, counts: &counts{byKind: make(map[kind]*count)}}
}

type handler struct {
	slog.Handler
	logger string // the attributes and groups that were added to it
	counts *counts
}

type kind struct{ logger, message, what, err string }

func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	k := kind{logger: h.logger, message: r.Message}
	for a := range r.Attrs {
		switch a.Key {
		case "what":
			k.what = a.Value.String()
		case "err":
			k.err = a.Value.String()
		}
	}
	if k.err == "" {
		return h.Handler.Handle(ctx, r)
	}
	omitted, allowed := h.counts.add(k, r.Time)
	if !allowed {
		return nil
	}
	if omitted > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("omitted", omitted))
	}
	return h.Handler.Handle(ctx, r)
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{Handler: h.Handler.WithAttrs(attrs), logger: h.logger + fmt.Sprint(attrs), counts: h.counts}
}

func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{Handler: h.Handler.WithGroup(name), logger: h.logger + name + ".", counts: h.counts}
}

// counts is shared by a handler and those derived from it.
type counts struct {
	mu     sync.Mutex
	byKind map[kind]*count
}

// count is the number of records in the period that began at since.
type count struct {
	since   time.Time
	records int
}

// add counts a record. If it begins a period, omitted is the number of records that the previous one left out.
func (c *counts) add(k kind, now time.Time) (omitted int, allowed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	current := c.byKind[k]
	if current == nil {
		if len(c.byKind) == kindsMax {
			clear(c.byKind)
		}
		current = &count{since: now}
		c.byKind[k] = current
	}
	if now.Sub(current.since) >= period {
		omitted = max(0, current.records-linesMax)
		*current = count{since: now}
	}
	current.records++
	return omitted, current.records <= linesMax
}
