package journal

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/rules/membership"
)

// Wanted is the query of [Journal.Latest].
type Wanted struct {
	// After is the cursor: Next of the previous response, with a sequence for each partition. Empty requests
	// the latest events.
	After []uint64 `json:"after,omitempty"`
	Limit int      `json:"limit,omitempty"` // default 50, at most 500
	// Event is a name, or a prefix followed by *, and Key a user or an entity. Empty matches all.
	Event string             `json:"event,omitempty"`
	Key   membership.UserKey `json:"key,omitempty"`
	// Text is a case-insensitive substring of the user's key or the event's body.
	Text string `json:"text,omitempty"`
}

// Latest is the response of [Journal.Latest].
type Latest struct {
	Events []*Event `json:"events"` // by ingestion time
	Next   []uint64 `json:"next"`
	// Passed is how many messages were skipped because there were too many.
	Passed uint64 `json:"passed"`
}

const (
	limitDefault = 50
	limitMax     = 500
	// scanMax bounds the messages that are read for one response.
	scanMax = 2000
)

// Latest returns the latest events after the cursor. If there are too many to read, it reads the latest of
// each partition.
func (j *Journal) Latest(ctx context.Context, w Wanted) (*Latest, error) {
	if w.Limit <= 0 {
		w.Limit = limitDefault
	}
	w.Limit, w.Text = min(w.Limit, limitMax), strings.ToLower(w.Text)
	logs, err := parallel.Map(j.partitions, atOnce, func(p int) (*unread, error) { return j.unread(ctx, p, w) })
	if err != nil {
		return nil, err
	}
	all := uint64(0)
	for _, l := range logs {
		all += l.to - l.after
	}
	out := &Latest{Events: []*Event{}}
	found, err := parallel.Map(j.partitions, atOnce, func(p int) ([]*Event, error) {
		l := logs[p]
		if n := l.to - l.after; all > scanMax {
			share := max(1, n*scanMax/all)
			l.passed = n - min(n, share)
		}
		return j.since(ctx, p, l, w)
	})
	out.Events = append(out.Events, slices.Concat(found...)...)
	for _, l := range logs {
		out.Next = append(out.Next, l.to)
		if len(w.After) > 0 {
			out.Passed += l.passed
		}
	}
	slices.SortFunc(out.Events, func(a, b *Event) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Sequence, b.Sequence))
	})
	if more := len(out.Events) - fitting(out.Events, w.Limit); more > 0 {
		out.Events = out.Events[more:]
		if len(w.After) > 0 {
			out.Passed += uint64(more)
		}
	}
	return out, err
}

// fitting returns how many of the last events fit in one response.
func fitting(events []*Event, most int) int {
	n, size := 0, 0
	for _, ev := range slices.Backward(events) {
		size += len(ev.Body)
		tooLarge := n > 0 && size > bodiesMax // the first event always fits
		if n == most || tooLarge {
			break
		}
		n++
	}
	return n
}

// unread is the part of a log after the cursor.
type unread struct{ after, to, passed uint64 }

func (j *Journal) unread(ctx context.Context, p int, w Wanted) (*unread, error) {
	last, err := j.last(ctx, p, w.Key != "")
	l := &unread{to: last}
	switch {
	case err != nil:
		return nil, err
	case w.Key != "" && !j.has(p, w.Key):
		l.after = last
	case p < len(w.After):
		l.after, l.to = w.After[p], max(last, w.After[p]) // a lagging replica may have responded
	default:
		l.after = last - min(last, uint64(max(1, scanMax/j.partitions)))
	}
	return l, nil
}

func (j *Journal) has(p int, key membership.UserKey) bool {
	token, err := subject.Encode(string(key))
	return err == nil && subject.Partition(token, j.partitions) == p
}

// since reads the wanted events in the unread part of a log.
func (j *Journal) since(ctx context.Context, p int, l *unread, w Wanted) ([]*Event, error) {
	var found []*Event
	decode := j.event
	if w.Key != "" { // otherwise each copy would repeat its original
		decode = j.receivedOnce()
	}
	err := j.read(ctx, subject.LogStream(p), l.after+l.passed+1, l.to, func(m *jetstream.RawStreamMsg) {
		if ev := decode(p, m); ev != nil && w.wants(ev) {
			found = append(found, ev)
		}
	})
	return found, err
}

func (w *Wanted) wants(ev *Event) bool {
	prefix, pattern := strings.CutSuffix(w.Event, "*")
	matchesPattern := pattern && strings.HasPrefix(ev.Name, prefix)
	named := w.Event == "" || ev.Name == w.Event || matchesPattern
	said := w.Text == "" || strings.Contains(strings.ToLower(string(ev.Key)+"\n"+string(ev.Body)), w.Text)
	return named && said && (w.Key == "" || ev.Key == w.Key)
}
