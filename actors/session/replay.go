package session

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Replay steps fresh sessions by the recorded log, for a change of rules that
// asks for it: one of each key for each span.
type Replay struct {
	plan  *rules.Replay
	reach rules.Reach
	cfg   Config
	ev    *rules.Evaluator
	again *rules.Evaluator // for the shorter spans, whose messages those of the first have
	keys  map[membership.UserKey]*replayed

	revision uint64       // the highest that the log has put in force so far
	awaiting []*announced // for changes of rules that are still to come there

	at    int64 // of the change
	seq   uint64
	ended map[membership.UserKey]*rules.Backfill
}

// replayed is a key in a replay.
type replayed struct {
	key      membership.UserKey // which keeps no message alive
	sessions []*Session         // by span; nil once they have ended
	named    int64              // log time at which it was last named as a user, 0 for never
	rank     int64              // the highest of the links by which a past came
	recorded bool               // one stood in the log, where the sign-in's own has another place
}

// announced is a past that was recalled for another change of rules.
type announced struct {
	key  membership.UserKey
	past *rules.Transfer // that it came, and no more
}

// NewReplay returns a replay that has seen no message.
func NewReplay(plan *rules.Replay, reach rules.Reach, cfg Config) *Replay {
	return &Replay{plan: plan, reach: reach, cfg: cfg, ev: rules.NewEvaluator(), again: rules.NewEvaluator(), keys: make(map[membership.UserKey]*replayed)}
}

// Revision returns which change of rules it is for.
func (r *Replay) Revision() uint64 { return r.plan.Set.Revision() }

// Recalled is what a key of a replay gives another, because it signed in: for the
// sessions of the same span there.
type Recalled struct {
	Span int // index in [rules.Replay.Spans]
	rules.EncodedTransfer
}

// Step steps a key's sessions. A message that a session cannot use does not count
// there. One from shortly before what counts for a span leaves its messageId: the key
// has counted it, so what repeats it does not count either. And whoever was named as a
// user before a span is one in it. It returns what others are given of what new
// conditions begin with.
func (r *Replay) Step(key membership.UserKey, in rules.Input) (given []Recalled) {
	past := in.Kind == rules.TransferInput && in.Transfer.Kind == rules.PastTransfer && !in.Transfer.Nothing()
	k := r.keys[key]
	if k == nil {
		k = &replayed{key: membership.UserKey(strings.Clone(string(key))), sessions: make([]*Session, len(r.plan.Spans))}
		r.keys[k.key] = k
	}
	key, sessions := k.key, k.sessions
	if in.Kind == rules.TransferInput && in.Transfer.Change > r.revision {
		r.awaiting = append(r.awaiting, &announced{key, in.Transfer})
		return nil
	}
	for i, span := range r.plan.Spans {
		if past {
			if in.Transfer.Span != i || in.Transfer.Link.At <= r.reach.Since(span) {
				continue // who recalled it reckoned from an earlier change: all of it is too old
			}
			k.rank, k.recorded = max(k.rank, in.Transfer.Link.Rank), k.recorded || !in.Follows
		}
		counts := in.At > r.reach.Since(span)
		if !counts && (in.Kind != rules.EventInput || in.Event == nil || in.At <= r.reach.Before(span)) {
			continue
		}
		if sessions[i] == nil {
			sessions[i] = New(key, r.plan.Set, r.cfg)
			sessions[i].replayed = true
			r.plan.Begin(&sessions[i].state)
		}
		if counts {
			ev := r.ev
			if i > 0 {
				ev = r.again
			}
			if s := sessions[i]; s.at == 0 && k.named > 0 {
				s.userID, s.heard = string(key), max(s.heard, k.named)
			}
			out, _ := sessions[i].Step(ev, in) // refused: the session is as before
			for _, t := range out.Transfers {
				if k.recorded && raised(t.Payload) {
					continue // the key may have what the sign-in itself gave it
				}
				// What happened before the replay begins may be whose the key was before.
				if payload := r.plan.Recall(i, r.reach.Since(span), t.Payload); payload != nil {
					given = append(given, Recalled{i, rules.EncodedTransfer{To: t.To, Payload: payload}})
				}
			}
		} else if r.cfg.Without&RuleRepeated == 0 {
			sessions[i].heard = in.At // else it would be silent for long, and forget
			sessions[i].counts(in.Event.MessageID)
		}
	}
	named := in.Event != nil && in.Event.UserID != "" || in.Traits != nil && in.Traits.UserID != ""
	if named && in.At > r.reach.Before(r.plan.Spans[0]) { // before that nobody has to read
		k.named = in.At
	}
	return given
}

// Change tells that the log puts a revision in force at a position. By that the keys learned
// what had been recalled for it, and of no link before.
func (r *Replay) Change(revision uint64, at int64, seq uint64) {
	r.revision = max(r.revision, revision)
	r.awaiting = slices.DeleteFunc(r.awaiting, func(a *announced) bool {
		due := a.past.Change <= r.revision
		if due {
			r.Step(a.key, rules.Input{Kind: rules.TransferInput, At: at, Seq: seq, Follows: true, Transfer: a.past})
		}
		return due
	})
}

// raised reports whether a past goes along a link that ranks above its instant, since its key
// had been given something by a later one.
func raised(payload []byte) bool {
	t, err := rules.DecodeHead(payload)
	return err == nil && t.Link.Rank > t.Link.At
}

// Hand gives what Step returned to the sessions of the same replay, and what follows from
// it: where one log has all keys.
func (r *Replay) Hand(given []Recalled, after rules.Input) {
	for ; len(given) > 0; given = given[1:] {
		t, err := r.plan.Set.DecodeTransfer(given[0].Payload)
		if err != nil {
			continue
		}
		t.Span = given[0].Span
		in := rules.Input{Kind: rules.TransferInput, At: after.At, Seq: after.Seq, Partition: after.Partition, Follows: true, Transfer: t}
		given = append(given, r.Step(t.To, in)...)
	}
}

// Drop forgets a key.
func (r *Replay) Drop(key membership.UserKey) {
	delete(r.keys, key)
	r.awaiting = slices.DeleteFunc(r.awaiting, func(a *announced) bool { return a.key == key })
}

// End says at which position the rules change. The replay steps nothing more; it has
// what each key's new conditions begin with.
func (r *Replay) End(at int64, seq uint64) rules.Backfills {
	r.at, r.seq = at, seq
	r.ended = make(map[membership.UserKey]*rules.Backfill)
	return r
}

// Tell tells an evaluator what the log has that could not be compared.
func (r *Replay) Tell(ev *rules.Evaluator) { ev.TakeUnread(r.ev) }

// Keys returns the keys that had a message.
func (r *Replay) Keys() iter.Seq[membership.UserKey] { return maps.Keys(r.keys) }

// Of lets time pass for a key to the position of the change and gives what its new
// conditions begin with. That is done when it is first asked for: doing it for all keys
// at once would take seconds, for which everybody waits.
func (r *Replay) Of(key membership.UserKey) *rules.Backfill {
	k := r.keys[key]
	if k == nil || k.sessions == nil {
		return r.ended[key]
	}
	sessions := k.sessions
	states, links := make([]*rules.State, len(sessions)), make([][]rules.Link, len(sessions))
	for i, s := range sessions {
		if s != nil {
			_, _ = s.Step(r.ev, rules.Input{Kind: rules.TickInput, At: r.at, Seq: r.seq - 1}) // a panic leaves it as it was
			states[i], links[i] = &s.state, s.links().known
		}
	}
	k.sessions = nil
	r.ended[key] = r.plan.NewBackfill(states, links, k.rank)
	return r.ended[key]
}
