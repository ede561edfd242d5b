package journal

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/rules/membership"
)

// Timeline is a page of one user's events, with their transitions.
type Timeline struct {
	Key       membership.UserKey `json:"key"`
	Partition int                `json:"partition"`
	Events    []*Event           `json:"events"` // the latest first
	// Linked holds the user's events under other ids before an identity merge, latest first, up to the
	// requested limit. Only the first page has it. It also has their later withdrawals that count as unticked boxes.
	Linked []*Event `json:"linked,omitempty"`
	// Unanswered lists those ids whose events could not be read at the moment.
	Unanswered []membership.UserKey `json:"unanswered,omitempty"`
	// Changes are the user's published transitions, latest first, and at most 200 per audience. Shadows are
	// those of shadow audiences. Only the first page has them.
	Changes []json.RawMessage `json:"changes,omitempty" raw:"transitions"`
	Shadows []json.RawMessage `json:"shadows,omitempty" raw:"transitions"`
	// Next is the value of before for the next page, or 0 at the log's start. Since is how far back this page
	// reaches, in Unix milliseconds.
	Next  uint64 `json:"next"`
	Since int64  `json:"since"`
}

// Person returns up to limit of a user's latest events before a log sequence. It returns fewer, perhaps none,
// if the search times out. Next says where to continue.
func (j *Journal) Person(ctx context.Context, key membership.UserKey, before uint64, limit int) (*Timeline, error) {
	p, stream, err := j.logOf(ctx, key)
	if err != nil {
		return nil, err
	}
	t := &Timeline{Key: key, Partition: p, Events: []*Event{}}
	first := max(1, stream.CachedInfo().State.FirstSeq) // FirstSeq is 0 in a new log
	may, received := mayMention(key), j.receivedOnce()
	var (
		size int    // of the bodies in t.Events
		last uint64 // the sequence of the oldest of them
		full bool
	)
	for began := time.Now(); before > first && !full && len(t.Events) < limit && time.Since(began) < searchTimeout; {
		from := max(first, before-min(before, batchMax))
		var found []*Event
		err := j.read(ctx, subject.LogStream(t.Partition), from, before-1, func(m *jetstream.RawStreamMsg) {
			if t.Since == 0 || m.Time.UnixMilli() < t.Since {
				t.Since = m.Time.UnixMilli()
			}
			if !may(m.Data) {
				return
			}
			if ev := received(t.Partition, m); ev != nil && ev.Key == key {
				found = append(found, ev)
			}
		})
		if err != nil {
			return nil, err
		}
		before = from
		slices.Reverse(found)
		for _, ev := range found {
			tooLarge := size > 0 && size+len(ev.Body) > bodiesMax
			if len(t.Events) == limit || tooLarge {
				full = true
				before = last
				t.Since = t.Events[len(t.Events)-1].At
				break
			}
			t.Events = append(t.Events, ev)
			size += len(ev.Body)
			last = ev.Sequence
		}
	}
	if before > first {
		t.Next = before
	}
	t.markDuplicates()
	return t, j.markIgnored(ctx, t)
}

// markIgnored looks for each trait update among the rejections that its partition stored next.
func (j *Journal) markIgnored(ctx context.Context, t *Timeline) error {
	const followingMax = 32
	return parallel.Each(len(t.Events), singlesAtOnce, func(i int) error {
		ev := t.Events[i]
		if ev.Type != "identify" && ev.Type != "traits" {
			return nil
		}
		rejected, err := collect(jetstreamext.GetBatch(ctx, j.streams, subject.StreamRejected, followingMax,
			jetstreamext.GetBatchSubject(subject.Rejected(t.Partition)), jetstreamext.GetBatchStartTime(time.UnixMilli(ev.At))))
		for _, m := range rejected {
			if strings.HasSuffix(m.Header.Get(jetstream.MsgIDHeader), fmt.Sprint("-", ev.Sequence)) && m.Header.Get(subject.HeaderReason) == membership.ReasonTraitIgnored {
				ev.Ignored = m.Header.Get(subject.HeaderDetail)
			}
		}
		return err
	})
}

// Recent returns a user's latest events from a trail. Next says where to continue if the trail does not reach
// the log's start.
func (j *Journal) Recent(ctx context.Context, key membership.UserKey, trail Trail, limit int) (*Timeline, error) {
	p, stream, err := j.logOf(ctx, key)
	if err != nil {
		return nil, err
	}
	t := &Timeline{Key: key, Partition: p, Events: []*Event{}}
	if trail.Since > stream.CachedInfo().State.FirstSeq {
		t.Next = trail.Since
	}
	at := trail.At
	if more := len(at) - limit; more > 0 {
		at = at[more:]
		t.Next = at[0]
	}
	found, err := j.messages(ctx, stream, at)
	size := 0
	for _, m := range slices.Backward(found) {
		ev := j.received(t.Partition, m)
		if ev == nil || ev.Key != key {
			continue // a transfer from another key
		}
		size += len(ev.Body)
		if len(t.Events) > 0 && size > bodiesMax {
			t.Next = t.Events[len(t.Events)-1].Sequence
			break
		}
		t.Events, t.Since = append(t.Events, ev), ev.At
	}
	t.markDuplicates()
	return t, cmp.Or(err, j.markIgnored(ctx, t))
}

// Among returns up to limit of a key's latest events from a trail that satisfy wanted. It returns fewer if
// the search times out.
func (j *Journal) Among(ctx context.Context, key membership.UserKey, trail Trail, limit int, wanted func(*Event) bool) ([]*Event, error) {
	p, stream, err := j.logOf(ctx, key)
	if err != nil {
		return nil, err
	}
	var out []*Event
	for at, began := trail.At, time.Now(); len(at) > 0 && len(out) < limit && time.Since(began) < searchTimeout; {
		from := max(0, len(at)-limit)
		found, err := j.messages(ctx, stream, at[from:])
		if err != nil {
			return nil, err
		}
		for _, m := range slices.Backward(found) {
			if ev := j.event(p, m); ev != nil && ev.Key == key && wanted(ev) {
				out = append(out, ev)
			}
		}
		at = at[:from]
	}
	return out[:min(len(out), limit)], nil
}

// logOf returns a key's partition and its log.
func (j *Journal) logOf(ctx context.Context, key membership.UserKey) (p int, log jetstream.Stream, err error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return 0, nil, err
	}
	p = subject.Partition(token, j.partitions)
	log, err = j.streams.Stream(ctx, subject.LogStream(p))
	return p, log, err
}

// Link adds events under other ids to a timeline, as many as fit in a response.
func (t *Timeline) Link(events []*Event, limit int) {
	slices.SortFunc(events, func(a, b *Event) int {
		return cmp.Or(cmp.Compare(b.At, a.At), cmp.Compare(b.Partition, a.Partition), cmp.Compare(b.Sequence, a.Sequence))
	})
	size := 0
	for _, ev := range events[:min(len(events), limit)] {
		size += len(ev.Body)
		if size > bodiesMax/4 {
			return
		}
		t.Linked = append(t.Linked, ev)
	}
}

// mayMention returns a fast filter that rules out most messages which are not about a key. If JSON can spell
// the key in several ways, the filter passes everything.
func mayMention(key membership.UserKey) func([]byte) bool {
	plain := func(r rune) bool {
		letter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
		digit := r >= '0' && r <= '9'
		return letter || digit || strings.ContainsRune("-_.@:", r)
	}
	other := strings.ContainsFunc(string(key), func(r rune) bool { return !plain(r) })
	number := !strings.ContainsFunc(string(key), func(r rune) bool { return r > '9' }) // 1e3 is 1000
	if other || number {
		return func([]byte) bool { return true }
	}
	return func(data []byte) bool { return bytes.Contains(data, []byte(key)) }
}

// registersMax bounds the audiences whose transitions are read.
const registersMax = 200

// Changes adds the user's transitions to a timeline.
func (j *Journal) Changes(ctx context.Context, t *Timeline) error {
	token, err := subject.Encode(string(t.Key))
	if err != nil {
		return err
	}
	if t.Changes, err = j.transitions(ctx, subject.UserTransitions(token)); err != nil {
		return err
	}
	t.Shadows, err = j.transitions(ctx, subject.UserShadow(token))
	return err
}

// transitions reads the transitions of a user's most recently changed membership records, latest first.
func (j *Journal) transitions(ctx context.Context, pattern string) ([]json.RawMessage, error) {
	last, err := leader.Latest(ctx, j.streams.Conn(), subject.StreamTransitions, pattern)
	if err != nil {
		return nil, err
	}
	// One at a time, because the stream stores nothing while the server reads an old file.
	records, failed := parallel.Map(min(len(last), registersMax), 1, func(i int) ([]*leader.Message, error) {
		return leader.History(ctx, j.streams.Conn(), subject.StreamTransitions, last[i].Subject)
	})
	all := slices.Concat(records...)
	slices.SortFunc(all, func(a, b *leader.Message) int { return cmp.Compare(b.Seq, a.Seq) })
	var bodies []json.RawMessage
	size := 0
	for _, m := range all {
		size += len(m.Data)
		if size > bodiesMax/2 {
			break
		}
		if json.Valid(m.Data) { // not a deletion marker
			bodies = append(bodies, membership.Complete(m.Data))
		}
	}
	return bodies, cmp.Or(failed, ctx.Err())
}
