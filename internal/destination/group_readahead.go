package destination

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// A range is read once aheadRun checks within freshFor have concerned sequences at most aheadSpread apart.
	aheadRun    = 8
	aheadSpread = 64
	// aheadMax and aheadBytesMax bound a range.
	aheadMax      = 256
	aheadBytesMax = 1 << 20
)

// readAhead checks a backlog for erasures a range at a time, where a read for each transition would limit the
// throughput. A transition that the stream has just returned is as fresh as one that the consumer has just delivered.
type readAhead struct {
	// read returns the next stored sequences, in order.
	read func(ctx context.Context, from uint64) ([]uint64, error)

	mu      sync.Mutex
	recent  []sequenceCheck // the last aheadRun, the oldest first
	stored  []uint64
	readAt  time.Time // when stored was requested
	retryAt time.Time
}

type sequenceCheck struct {
	seq uint64
	at  time.Time
}

// seen returns a recent time at which a sequence was stored, or the zero time if it must be read singly.
func (a *readAhead) seen(ctx context.Context, seq uint64) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	from, sequential := a.note(seq, now)
	covered := now.Sub(a.readAt) < freshFor && len(a.stored) > 0 && seq <= a.stored[len(a.stored)-1]
	if !covered {
		if !sequential || now.Before(a.retryAt) {
			return time.Time{}
		}
		stored, err := a.read(ctx, from)
		if err != nil {
			a.retryAt = now.Add(retryWaitMin)
			return time.Time{}
		}
		a.stored, a.readAt = stored, now
	}
	if _, found := slices.BinarySearch(a.stored, seq); !found {
		return time.Time{}
	}
	return a.readAt
}

// note records a check. It returns the lowest recent sequence, and whether the checks are quick and close together.
func (a *readAhead) note(seq uint64, now time.Time) (lowest uint64, sequential bool) {
	if len(a.recent) == aheadRun {
		a.recent = slices.Delete(a.recent, 0, 1)
	}
	a.recent = append(a.recent, sequenceCheck{seq: seq, at: now})
	lowest, highest := seq, seq
	for _, c := range a.recent {
		lowest, highest = min(lowest, c.seq), max(highest, c.seq)
	}
	quick := len(a.recent) == aheadRun && now.Sub(a.recent[0].at) < freshFor
	return lowest, quick && highest-lowest <= aheadSpread
}

// storedSequences reads a range with one direct get. It has no filter, with which the server would scan the stream.
func (e *Engine) storedSequences(ctx context.Context, from uint64) (stored []uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, freshFor)
	defer cancel()
	responses := make(chan *nats.Msg, aheadMax+1)
	sub, err := e.nc.ChanSubscribe(e.nc.NewInbox(), responses)
	if err != nil {
		return nil, err
	}
	defer func() { _ = sub.Unsubscribe() }() // it fails only on a closed connection
	body := fmt.Appendf(nil, `{"seq":%d,"batch":%d,"max_bytes":%d,"next_by_subj":">"}`, from, aheadMax, aheadBytesMax)
	if err := e.nc.PublishRequest("$JS.API.DIRECT.GET."+subject.StreamTransitions, sub.Subject, body); err != nil {
		return nil, err
	}
	for {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case m := <-responses:
			switch status := m.Header.Get("Status"); status {
			case "":
				seq, _ := strconv.ParseUint(m.Header.Get(nats.JSSequence), 10, 64) // 0 confirms nothing
				stored = append(stored, seq)
			case "204": // the end of the batch
				return stored, nil
			default:
				return nil, fmt.Errorf("read a range of transitions: status %s", status)
			}
		}
	}
}
