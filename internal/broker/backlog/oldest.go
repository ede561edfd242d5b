package backlog

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/leader"
)

// Oldest returns a consumer's first pending message, or nil. It reads only a few files, so it suits a status.
//
// The server reports only a sequence before that message, which may be many files away. If the message neither
// follows that sequence directly nor lies in the last files, Oldest returns the newest pending one, with the time that
// the oldest would have if all were evenly spread.
func Oldest(
	ctx context.Context, nc *nats.Conn, stream *jetstream.StreamState, c *jetstream.ConsumerInfo,
) (*leader.Message, error) {
	p := pending{
		store:   newStore(nc),
		filters: Filters(&c.Config),
		from:    c.AckFloor.Stream + 1,
		count:   max(1, c.NumPending+uint64(c.NumAckPending)),
	}
	if c.NumAckPending == 0 {
		p.from = c.Delivered.Stream + 1
	}
	l := layoutOf(stream)
	if l.isShort(p.from) {
		return p.search(ctx, p.from)
	}
	next, err := p.store.get(ctx, leader.Query{Seq: p.from, Next: ">"})
	if next == nil || slices.ContainsFunc(p.filters, func(f string) bool { return matches(f, next.Subject) }) {
		return next, err
	}
	tail := l.last - shortFiles*l.perFile + 1
	if p.countFrom(ctx, tail) >= p.count {
		return p.search(ctx, tail)
	}
	return p.estimate(ctx)
}

// pending describes the messages that a consumer has yet to acknowledge.
type pending struct {
	store   natsStore
	filters []string
	from    uint64 // none has a lower sequence
	count   uint64
}

// search returns the first match from a sequence on.
func (p *pending) search(ctx context.Context, seq uint64) (first *leader.Message, err error) {
	for _, filter := range p.filters {
		m, err := p.store.get(ctx, leader.Query{Seq: seq, Next: filter})
		if err != nil {
			return nil, err
		}
		if m != nil && (first == nil || m.Seq < first.Seq) {
			first = m
		}
	}
	return first, nil
}

// countFrom returns the number of matches from a sequence near the end on, or fewer after a failure.
func (p *pending) countFrom(ctx context.Context, seq uint64) (n uint64) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, filter := range p.filters {
		body := fmt.Appendf(nil, `{"seq":%d,"batch":1,"next_by_subj":%q}`, seq, filter)
		m, err := p.store.js.Conn().RequestWithContext(ctx, directGet, body)
		if err == nil && m.Header.Get("Status") == "" {
			later, _ := strconv.ParseUint(m.Header.Get("Nats-Num-Pending"), 10, 64) // 0 if absent
			n += 1 + later
		}
	}
	return n
}

// estimate returns the last match, with the likely time of the first.
func (p *pending) estimate(ctx context.Context) (last *leader.Message, err error) {
	for _, filter := range p.filters {
		m, err := p.store.get(ctx, leader.Query{Last: filter})
		if err != nil {
			return nil, err
		}
		if m != nil && (last == nil || m.Seq > last.Seq) {
			last = m
		}
	}
	if last == nil || last.Seq < p.from {
		return nil, nil
	}
	likely, err := p.store.get(ctx, leader.Query{Seq: p.from + (last.Seq-p.from)/p.count, Next: ">"})
	if likely != nil {
		last.Time = likely.Time
	}
	return last, err
}
