package journal

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"time"
	"unique"

	"github.com/cespare/xxhash/v2"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"
	"golang.org/x/sync/semaphore"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// censusMax bounds the log messages whose names are counted. A longer period is sampled.
	censusMax = 500_000
	// A request reads up to censusReadMin new messages however long that takes, and more
	// until censusReadTime has passed. Later requests read the rest.
	censusReadMin  = 50_000
	censusReadTime = 500 * time.Millisecond
)

// eventName identifies a row of the catalog.
type eventName struct{ typ, name, entity string }

// nameOf interns an event's name. One that is too long to be listed is cut, to bound the cache.
func nameOf(ev *Event, scopes membership.Scopes) unique.Handle[eventName] {
	row := eventName{typ: ev.Type, name: ev.Name[:min(len(ev.Name), catalogNameBytesMax+1)]}
	if ev.Type == "traits" || ev.Type == "identify" {
		row.entity = scopes.Of(ev.Key)
	}
	return unique.Make(row)
}

// countedEvent is one event in a log, without its user or body.
type countedEvent struct {
	name unique.Handle[eventName]
	seq  uint64
	at   int64 // ingestion time, Unix milliseconds
}

// blockID names the [batchMax] messages of a log from sequence index*batchMax+1.
type blockID struct {
	partition int
	index     uint64
}

// rank orders blocks pseudo-randomly. It never changes, so consecutive requests sample the
// same blocks and rare names do not come and go.
func (id blockID) rank() uint64 {
	key := binary.LittleEndian.AppendUint64(make([]byte, 0, 16), id.index)
	return xxhash.Sum64(binary.AppendVarint(key, int64(id.partition)))
}

// block holds the events of one block as far as it has been read.
type block struct {
	next   uint64 // the first sequence that has not been read
	events []countedEvent
}

// span is the part of a block that lies in the requested period.
type span struct {
	blockID
	from, to uint64
	*block
	counted bool
}

func (s *span) size() uint64 { return s.to - s.from + 1 }

// census caches the names of recent events, so that each message is read once.
type census struct {
	turn   *semaphore.Weighted // held by the request that uses blocks
	blocks map[blockID]*block
	scopes membership.Scopes // by which the events in blocks were named
}

// setScopes empties the cache if an entity has been declared or deleted. The caller holds the turn.
func (c *census) setScopes(scopes membership.Scopes) {
	if !slices.Equal(c.scopes, scopes) {
		c.scopes, c.blocks = slices.Clone(scopes), nil
	}
}

func newCensus() *census { return &census{turn: semaphore.NewWeighted(1)} }

// count returns the spans that were counted since from, and the number of messages that each
// counted message stands for, which is 1 if none was left out. The caller holds the turn.
func (j *Journal) count(ctx context.Context, from time.Time) (counted []*span, scale float64, err error) {
	byLog, err := parallel.Map(j.partitions, atOnce, func(p int) ([]*span, error) { return j.spans(ctx, p, from) })
	if err != nil {
		return nil, 0, err
	}
	all := slices.Concat(byLog...)
	total := messagesIn(all)
	chosen := j.census.choose(all)
	if err := j.fill(ctx, chosen); err != nil {
		return nil, 0, err
	}
	counted = slices.DeleteFunc(chosen, func(s *span) bool { return !s.counted })
	if read := messagesIn(counted); read < total {
		return counted, float64(total) / float64(read), nil
	}
	return counted, 1, nil
}

func messagesIn(spans []*span) (n uint64) {
	for _, s := range spans {
		n += s.size()
	}
	return n
}

// spans divides a log, from an instant to its last event, into blocks.
func (j *Journal) spans(ctx context.Context, p int, from time.Time) ([]*span, error) {
	first, err := collect(jetstreamext.GetBatch(ctx, j.streams, subject.LogStream(p), 1, jetstreamext.GetBatchStartTime(from)))
	if err != nil || len(first) == 0 {
		return nil, err
	}
	last, err := j.last(ctx, p, false)
	var spans []*span
	for seq := first[0].Sequence; seq <= last; {
		index := (seq - 1) / batchMax
		to := min(last, (index+1)*batchMax)
		spans = append(spans, &span{blockID: blockID{p, index}, from: seq, to: to})
		seq = to + 1
	}
	return spans, err
}

// choose returns the spans to count, in order of rank, and evicts all other blocks.
func (c *census) choose(all []*span) []*span {
	slices.SortFunc(all, func(a, b *span) int { return cmp.Compare(a.rank(), b.rank()) })
	kept, size := make(map[blockID]*block), uint64(0)
	for _, s := range all {
		size += s.size()
		if size > censusMax {
			break
		}
		s.block = c.blocks[s.blockID]
		if s.block == nil {
			s.block = &block{next: s.index*batchMax + 1}
		}
		kept[s.blockID] = s.block
	}
	c.blocks = kept
	return all[:len(kept)]
}

// fill reads the uncached part of each span, within one request's budget.
func (j *Journal) fill(ctx context.Context, spans []*span) error {
	var unread []*span
	required, size := 0, uint64(0)
	for _, s := range spans {
		s.counted = s.next > s.to
		if s.counted {
			continue
		}
		unread = append(unread, s)
		size += s.to - max(s.next, s.from) + 1
		if size <= censusReadMin {
			required++
		}
	}
	deadline := time.Now().Add(censusReadTime)
	return parallel.Each(len(unread), atOnce, func(i int) error {
		if i >= required && time.Now().After(deadline) {
			return nil
		}
		s := unread[i]
		s.counted = true
		return j.read(ctx, subject.LogStream(s.partition), s.next, s.to, func(m *jetstream.RawStreamMsg) {
			s.next = m.Sequence + 1
			if ev := j.event(s.partition, m); ev != nil {
				s.events = append(s.events, countedEvent{nameOf(ev, j.census.scopes), m.Sequence, ev.At})
			}
		})
	})
}
