package bus

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// registerSubject returns the subject of a membership record. A key without a token never gets this far,
// because it has no partition.
func registerSubject(r *partition.RegisterKey) string {
	token := mustToken(r.Key)
	if r.Shadow {
		return subject.Shadow(string(r.Audience), token)
	}
	return subject.Transition(string(r.Audience), token)
}

func mustToken(key membership.UserKey) subject.Token {
	token, err := subject.Encode(string(key))
	if err != nil {
		panic(fmt.Sprintf("bus: key %q has no partition: %v", key, err))
	}
	return token
}

// Publish stores a transition by compare-and-set on its membership record's last sequence.
func (b *Bus) Publish(p partition.Publish, done func(partition.Published)) {
	subj := registerSubject(&p.Register)
	if b.transitionCache.refuses(subj, p.Expected) {
		done(partition.Published{Register: p.Register, Attempt: p.Attempt, Outcome: partition.Refused})
		return
	}
	w, published := newWrite(subj, p.Expected), membership.Published{Transition: *p.Transition, N: p.N}
	w.body = appendTransition(w.body[:0], &published)
	if limit := int(b.nc.MaxPayload()) - transitionHeadersMax; len(w.body) > limit {
		w.body = shortenTransition(&published, limit)
	}
	w.msg.Data = w.body
	w.setHeader(subject.HeaderPosition, p.Transition.Position.String())
	report := b.publishTrace(p, &w.msg, done)
	b.storePooled(&b.limiters.transitions, w, func(outcome partition.Outcome, seq uint64) {
		if outcome == partition.Stored && b.cfg.Acknowledged != nil {
			b.cfg.Acknowledged(p.Transition, p.Stored)
		}
		if outcome == partition.Stored {
			b.trimIfDue(subj, p.N)
		}
		report(partition.Published{Register: p.Register, Attempt: p.Attempt, Outcome: outcome, Seq: seq})
	})
}

// encoderPool holds *[membership.Encoder].
var encoderPool sync.Pool

func appendTransition(dst []byte, t *membership.Published) []byte {
	e, ok := encoderPool.Get().(*membership.Encoder)
	if !ok {
		e = new(membership.Encoder)
	}
	defer encoderPool.Put(e)
	return e.Append(dst, t)
}

const (
	// transitionHeadersMax is the space reserved in a message for its headers.
	transitionHeadersMax = 4096
	// observedMax is the length, in bytes, to which observed values are truncated if a transition is too
	// large.
	observedMax = 1024
)

// shortenTransition encodes a transition that exceeds limit bytes. It must not be refused for its size, so its
// reasons are truncated or omitted.
func shortenTransition(t *membership.Published, limit int) []byte {
	t.Because = slices.Clone(t.Because)
	for i := range t.Because {
		if text := fmt.Sprint(t.Because[i].Observed); len(text) > observedMax {
			t.Because[i].Observed = strings.ToValidUTF8(text[:observedMax], "") + "..."
		}
	}
	if body := t.AppendJSON(nil); len(body) <= limit {
		return body
	}
	t.Because = nil
	if body := t.AppendJSON(nil); len(body) <= limit {
		return body
	}
	// The server's max_payload is below the default. The membership must be stored nevertheless.
	t.Omitted = slices.AppendSeq(slices.Clone(t.Omitted), maps.Keys(t.Data))
	slices.Sort(t.Omitted)
	t.Data = nil
	return t.AppendJSON(nil)
}

// ReadRegister reads a membership record's last transition from the stream's leader.
func (b *Bus) ReadRegister(r partition.ReadRegister, done func(partition.RegisterRead)) {
	q := getQuery{Last: registerSubject(&r.Register)}
	if last, ok := b.transitionCache.take(q.Last, &r.Register); ok {
		done(partition.RegisterRead{Register: r.Register, Attempt: r.Attempt, Last: last})
		return
	}
	b.retryAsync("read a membership record", func(end func(error)) {
		b.getMessage(subject.StreamTransitions, q, func(m *storedMessage, err error) {
			if end(err); err != nil || b.ctx.Err() != nil {
				return
			}
			done(partition.RegisterRead{Register: r.Register, Attempt: r.Attempt, Last: b.decodeRegister(&r.Register, m)})
		})
	})
}

// decodeRegister decodes a membership record's last message. For one that Usher did not write it returns only
// the sequence, so that the next transition replaces it.
func (b *Bus) decodeRegister(key *partition.RegisterKey, m *storedMessage) partition.Register {
	out := partition.Register{Audience: key.Audience, Shadow: key.Shadow}
	if m == nil {
		return out
	}
	out.Sequence = m.Seq
	t, err := membership.ParseStanding(m.Data)
	if err != nil {
		b.log.Error("a membership record holds an invalid transition", "subject", m.Subject, "seq", m.Seq, "err", err)
		return out
	}
	out.N, out.Kind, out.Position, out.Cause = t.N, t.Kind, t.Position, t.Cause
	return out
}

// CheckTransition checks that the message at a sequence is still the given transition. If there is none, it
// reports whether the stream has reached that sequence, which distinguishes a deletion from a loss.
func (b *Bus) CheckTransition(c partition.CheckTransition, done func(partition.TransitionChecked)) {
	want := c.Transition
	if want.Sequence == 0 {
		done(partition.TransitionChecked{Intact: true})
		return
	}
	var in partition.TransitionChecked
	b.retryInBackground("check the last transition", func(ctx context.Context) error {
		m, err := b.getMessageWait(ctx, subject.StreamTransitions, getQuery{Seq: want.Sequence})
		if err != nil || m != nil {
			in = partition.TransitionChecked{Intact: isTransition(m, &want)}
			return err
		}
		state, err := b.streamState(ctx, subject.StreamTransitions)
		in = partition.TransitionChecked{Removed: want.Sequence <= state.Last}
		return err
	}, func() { done(in) })
}

func isTransition(m *storedMessage, want *partition.StoredTransition) bool {
	if m == nil || m.Subject != registerSubject(&want.Register) {
		return false
	}
	h, err := m.header()
	return err == nil && h.Get(subject.HeaderPosition) == want.Position.String()
}
