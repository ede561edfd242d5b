package bus

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/records"
	"github.com/usher-audiences/usher/rules/membership"
)

// Publish appends a transition to its membership record (p.Register), on the condition that the record's last
// sequence is still p.Expected. So if two nodes publish the same transition, only one of them stores it.
//
// It does not block, and tries once. done receives the outcome: stored, refused, or in doubt.
func (b *Bus) Publish(p partition.Publish, done func(partition.Published)) {
	if p.Deferrable {
		p.Turn = partition.LastTurn
	}
	if b.records.delays(p.Register.Key, p.Turn, p.Expected) { // an old member's
		b.schedulePublish(p, done)
		return
	}
	b.publish(p, done)
}

func (b *Bus) publish(p partition.Publish, done func(partition.Published)) {
	subj := membershipSubject(&p.Register)
	if b.transitionCache.refuses(subj, p.Expected) {
		done(partition.Published{Register: p.Register, Attempt: p.Attempt, Outcome: partition.Refused})
		return
	}

	w := jsclient.NewPooledWrite(subj, p.Expected)
	w.Body = b.transitionBody(w.Body[:0], &p)
	w.Msg.Data = w.Body
	w.SetHeader(subject.HeaderPosition, p.Transition.Position.String())

	report := b.publishTrace(p, &w.Msg, done)
	sent := time.Now()
	b.storePooled(b.client.Transitions, w, func(outcome partition.Outcome, seq uint64) {
		if outcome == partition.Stored {
			b.records.indexes.noteStored(p.Expected, seq, sent)
			b.onTransitionStored(subj, p)
		}
		report(partition.Published{Register: p.Register, Attempt: p.Attempt, Outcome: outcome, Seq: seq, At: b.Now().UnixMilli()})
	})
}

// onTransitionStored reports a stored transition to the metrics, and trims its membership record if that is due.
func (b *Bus) onTransitionStored(subj string, p partition.Publish) {
	if b.cfg.Acknowledged != nil {
		b.cfg.Acknowledged(p.Transition, p.Stored)
	}
	b.trimIfDue(subj, p.N)
}

// membershipSubject returns the subject of a membership record. A key without a token never gets this far,
// because it has no partition.
func membershipSubject(r *partition.RegisterKey) string {
	token := mustToken(r.Key)
	if r.Shadow {
		return subject.Shadow(string(r.Audience), token)
	}
	return subject.Transition(string(r.Audience), token)
}

// mustToken returns the token of a key that is known to have a partition.
func mustToken(key membership.UserKey) subject.Token {
	token, err := subject.Encode(string(key))
	if err != nil {
		panic(fmt.Sprintf("bus: key %q has no partition: %v", key, err))
	}
	return token
}

// ReadRegister reads a membership record's last transition from the stream's leader. From it a new owner learns
// which transitions the old owner has already stored.
func (b *Bus) ReadRegister(r partition.ReadRegister, done func(partition.RegisterRead)) {
	if r.Deferrable {
		r.Turn = partition.LastTurn
	}
	if r.Turn != partition.NoTurn {
		b.scheduleRead(r, done)
		return
	}
	b.readRegister(r, done)
}

func (b *Bus) readRegister(r partition.ReadRegister, done func(partition.RegisterRead)) {
	q := jsclient.Query{Last: membershipSubject(&r.Register)}
	if last, ok := b.transitionCache.take(q.Last, &r.Register); ok {
		done(partition.RegisterRead{Register: r.Register, Attempt: r.Attempt, Last: last})
		return
	}
	b.retryAsync("read a membership record", func(end func(error)) {
		b.client.API.GetAsync(subject.StreamTransitions, q, func(m *jsclient.Message, err error) {
			end(err)
			if err != nil || b.ctx.Err() != nil {
				return
			}
			last := b.decodeMembership(&r.Register, m)
			b.records.indexes.noteUsed(last.Sequence)
			done(partition.RegisterRead{Register: r.Register, Attempt: r.Attempt, Last: last})
		})
	})
}

// decodeMembership decodes a membership record's last message. For one that Usher did not write it returns only
// the sequence, so that the next transition replaces it.
func (b *Bus) decodeMembership(key *partition.RegisterKey, m *jsclient.Message) partition.Register {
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
	out.N = t.N
	out.Kind = t.Kind
	out.Position = t.Position
	out.Cause = t.Cause
	if t.Kind == membership.Entered {
		out.Details = records.PackJSON(m.Data, m.Time.UnixMilli())
	}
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
		m, err := b.client.Get(ctx, subject.StreamTransitions, jsclient.Query{Seq: want.Sequence})
		if err != nil || m != nil {
			in = partition.TransitionChecked{Intact: isTransition(m, &want)}
			return err
		}
		state, err := b.client.StreamState(ctx, subject.StreamTransitions)
		in = partition.TransitionChecked{Removed: want.Sequence <= state.Last}
		return err
	}, func() { done(in) })
}

// isTransition reports whether a message, which may be nil, is the wanted transition.
func isTransition(m *jsclient.Message, want *partition.StoredTransition) bool {
	if m == nil || m.Subject != membershipSubject(&want.Register) {
		return false
	}
	h, err := m.Header()
	return err == nil && h.Get(subject.HeaderPosition) == want.Position.String()
}
