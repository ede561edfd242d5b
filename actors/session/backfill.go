package session

import (
	"iter"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Replay computes the backfill for a definition change, by applying the recorded log to empty user states. It
// keeps one state per key for each of the plan's spans.
type Replay struct {
	plan        *rules.Replay
	reach       rules.Reach
	cfg         Config
	ev          *rules.Evaluator
	shortSpanEv *rules.Evaluator // for the shorter spans, whose messages the first span has already seen
	keys        map[membership.UserKey]*backfillKey
	// standIn replaces the values of every trait update if the backfill is sparse, and is nil otherwise. It
	// keeps a key known after an identity merge has taken its earlier history, as the real values would.
	standIn map[string]any

	revision uint64         // the highest revision that the log has activated so far
	changes  []loggedChange // that raised it

	at    int64 // of the change
	seq   uint64
	ended map[membership.UserKey]*rules.Backfill
}

// backfillKey is one key's part of a backfill.
type backfillKey struct {
	key      membership.UserKey // a copy, which keeps no message alive
	sessions []*Session         // by span; nil once they have ended
	userIDAt int64              // ingestion time at which it was last used as a user id, or 0
	rank     int64              // the highest rank of the links by which history arrived
	claimed  bool               // a public link arrived as a log message before it was used as a user id
	// reranked reports that its links may rank differently than they did live. Either history arrived as a log
	// message, at another position than the merge's own, or a claimed key is a user, who may have refused that link.
	reranked bool
	// pending is anonymous history that was recalled for other definition changes. It records only its arrival.
	pending []*rules.Transfer
}

// loggedChange is a definition change in the recorded log.
type loggedChange struct {
	revision uint64
	at       int64
	seq      uint64
}

// NewReplay returns a replay that has seen no message.
func NewReplay(plan *rules.Replay, reach rules.Reach, cfg Config) *Replay {
	r := &Replay{plan: plan, reach: reach, cfg: cfg, ev: rules.NewEvaluator(), shortSpanEv: rules.NewEvaluator(), keys: make(map[membership.UserKey]*backfillKey)}
	if plan.Sparse(reach, cfg.Forget) {
		r.standIn = map[string]any{"": true}
	}
	return r
}

// Revision returns the revision that is being backfilled.
func (r *Replay) Revision() uint64 { return r.plan.Set.Revision() }

// Recalled is the backfilled history that a merged key sends to its user's state for the same span.
type Recalled struct {
	Span int // index in [rules.Replay.Spans]
	rules.EncodedTransfer
}

// Step applies a recorded message to a key's state for each span, and returns the backfilled history that the
// key sends to other keys.
//
// A rejected message does not count. An event shortly before a span leaves only its messageId, so that its
// duplicates inside the span do not count either. A key that was used as a user id before a span is a user
// within it.
func (r *Replay) Step(key membership.UserKey, in rules.Input) (recalls []Recalled) {
	k := r.keyOf(key)
	r.applyPending(k)
	if in.Kind == rules.TransferInput && in.Transfer.Change > r.revision {
		k.pending = append(k.pending, in.Transfer)
		return nil
	}
	return r.step(k, in)
}

func (r *Replay) step(k *backfillKey, in rules.Input) (recalls []Recalled) {
	bringsHistory := in.Kind == rules.TransferInput && isHistory(in.Transfer) && !in.Transfer.Nothing()
	isPublicLink := in.Kind == rules.TransferInput && in.Transfer.Kind == rules.LinkTransfer && in.Transfer.Link.Public
	key, sessions := k.key, k.sessions
	if in.Kind == rules.TraitsInput && r.standIn != nil {
		update := *in.Traits
		update.Traits, in.Traits = r.standIn, &update
	}
	eventNamesUser := in.Event != nil && in.Event.UserID != ""
	updateNamesUser := in.Traits != nil && in.Traits.UserID != ""
	named := eventNamesUser || updateNamesUser
	if named && k.claimed {
		k.reranked = true
	}
	limit := r.plan.Limit(r.reach, key)
	for i, span := range r.plan.Spans {
		span = min(span, limit)
		if bringsHistory {
			if in.Transfer.Span != i || in.Transfer.Link.At <= r.reach.Since(span) {
				continue // for another span, or recalled relative to an earlier change and too old
			}
			k.rank, k.reranked = max(k.rank, in.Transfer.Link.Rank), k.reranked || !in.Follows
		}
		counts := in.At > r.reach.Since(span)
		if !counts && (in.Kind != rules.EventInput || in.Event == nil || in.At <= r.reach.Before(span)) {
			continue
		}
		r.begin(k, i)
		if counts {
			ev := r.ev
			if i > 0 {
				ev = r.shortSpanEv
			}
			if s := sessions[i]; s.at == 0 && k.userIDAt > 0 {
				s.userID, s.lastMessageAt = string(key), max(s.lastMessageAt, k.userIDAt)
			}
			if isPublicLink && !in.Follows && k.userIDAt == 0 {
				k.claimed = true
			}
			out, _ := sessions[i].Step(ev, in) // a rejection leaves the state unchanged
			for _, t := range out.Transfers {
				if k.reranked && rankRaised(t.Payload) {
					continue // the live merge may have taken that history elsewhere
				}
				// Events from before the span may belong to the key's previous owner.
				if payload := r.plan.Recall(i, r.reach.Since(span), t.Payload); payload != nil {
					recalls = append(recalls, Recalled{i, rules.EncodedTransfer{To: t.To, Payload: payload}})
				}
			}
		} else if r.cfg.Without&RuleRepeated == 0 {
			sessions[i].lastMessageAt = in.At // otherwise the state would expire, with its messageIds
			sessions[i].addMessageID(in.Event.RetryID())
		}
	}
	if named && in.At > r.reach.Before(limit) { // callers need not read earlier messages
		k.userIDAt = in.At
	}
	return recalls
}

// keyOf returns a key's part of the backfill, which it adds if necessary.
func (r *Replay) keyOf(key membership.UserKey) *backfillKey {
	k := r.keys[key]
	if k == nil {
		k = &backfillKey{key: membership.UserKey(strings.Clone(string(key))), sessions: make([]*Session, len(r.plan.Spans))}
		r.keys[k.key] = k
	}
	return k
}

// begin returns a key's state for a span, which it creates if necessary.
func (r *Replay) begin(k *backfillKey, span int) *Session {
	if k.sessions[span] == nil {
		k.sessions[span] = New(k.key, r.plan.Set, r.cfg)
		k.sessions[span].inBackfill = true
		r.plan.Begin(&k.sessions[span].state)
	}
	return k.sessions[span]
}

// Skipped remembers the hashed messageIds of a key's events that were not stepped, up to an ingestion time. See
// [rules.Replay.Ignores].
func (r *Replay) Skipped(key membership.UserKey, at int64, messageIDs []uint64) {
	s := r.begin(r.keyOf(key), 0)
	s.lastMessageAt = at
	s.messageIDs.addNew(messageIDs)
}

// Change reports that the log activates a revision at a position. The history recalled for that revision is
// applied there, because the keys learned of its links only then.
func (r *Replay) Change(revision uint64, at int64, seq uint64) {
	if revision > r.revision {
		r.revision = revision
		r.changes = append(r.changes, loggedChange{revision, at, seq})
	}
}

// applyPending applies a key's recalls for the changes since its last message.
func (r *Replay) applyPending(k *backfillKey) {
	for i := 0; i < len(r.changes) && len(k.pending) > 0; i++ {
		c := r.changes[i]
		k.pending = slices.DeleteFunc(k.pending, func(t *rules.Transfer) bool {
			due := t.Change <= c.revision
			if due {
				r.step(k, rules.Input{Kind: rules.TransferInput, At: c.at, Seq: c.seq, Follows: true, Transfer: t})
			}
			return due
		})
	}
}

// rankRaised reports whether a history's link ranks above its instant, because its key had received history
// by a later link.
func rankRaised(payload []byte) bool {
	t, err := rules.DecodeHead(payload)
	return err == nil && t.Link.Rank > t.Link.At
}

// Hand applies the result of Step within the same replay, and then the transfers that follow from it. Use it
// when one log holds all keys.
func (r *Replay) Hand(recalls []Recalled, after rules.Input) {
	for ; len(recalls) > 0; recalls = recalls[1:] {
		t, err := r.plan.Set.DecodeTransfer(recalls[0].Payload)
		if err != nil {
			continue
		}
		t.Span = recalls[0].Span
		in := rules.Input{Kind: rules.TransferInput, At: after.At, Seq: after.Seq, Partition: after.Partition, Follows: true, Transfer: t}
		recalls = append(recalls, r.Step(t.To, in)...)
	}
}

// Drop forgets a key.
func (r *Replay) Drop(key membership.UserKey) {
	delete(r.keys, key)
}

// End finishes the replay at the position of the definition change, and returns each key's initial state for
// the new conditions. Step must not be called afterwards.
func (r *Replay) End(at int64, seq uint64) rules.Backfills {
	r.at, r.seq = at, seq
	r.ended = make(map[membership.UserKey]*rules.Backfill)
	return r
}

// Tell passes the replay's record of incomparable values on to an evaluator, for explanations.
func (r *Replay) Tell(ev *rules.Evaluator) { ev.TakeUnread(r.ev) }

// Keys returns the keys that had a message. A sparse backfill omits those for which it found nothing.
func (r *Replay) Keys() iter.Seq[membership.UserKey] {
	return func(yield func(membership.UserKey) bool) {
		for key, k := range r.keys { // callers do not depend on the order
			if !r.omits(k) && !yield(key) {
				return
			}
		}
	}
}

// omits reports whether the backfill is sparse and has nothing for a key, so that the key need not be loaded.
func (r *Replay) omits(k *backfillKey) bool {
	if r.standIn == nil || k.rank != 0 || k.sessions == nil {
		return false
	}
	for span, s := range k.sessions {
		if s != nil && r.plan.Needs(span, &s.state) {
			return false
		}
	}
	return true
}

// Promising reports whether the change probably makes a key in memory a member: see [rules.Replay.Promising].
func (r *Replay) Promising(key membership.UserKey) bool {
	k := r.keys[key]
	if k == nil {
		return false
	}
	for span, s := range k.sessions {
		if s != nil && r.plan.Promising(span, &s.state) {
			return true
		}
	}
	return false
}

// Of advances a key to the position of the change, and returns the initial state of its new conditions. It
// works lazily, because doing so for all keys at once would block the partition for seconds.
func (r *Replay) Of(key membership.UserKey) *rules.Backfill {
	k := r.keys[key]
	if k == nil || k.sessions == nil || r.omits(k) {
		return r.ended[key]
	}
	r.ended[key] = r.finish(k)
	return r.ended[key]
}

// finish ends a key's states, and returns its backfill.
func (r *Replay) finish(k *backfillKey) *rules.Backfill {
	r.applyPending(k)
	sessions := k.sessions
	states, links := make([]*rules.State, len(sessions)), make([][]rules.Link, len(sessions))
	var claimants []uint64
	for i, s := range sessions {
		if s == nil {
			continue
		}
		if o := s.owning(); len(o.owners) > 0 && !o.trusted {
			if r.skipsClaimedSpan(i, s) {
				continue
			}
			claimants = append(claimants, o.owners[0])
		}
		_, _ = s.Step(r.ev, rules.Input{Kind: rules.TickInput, At: r.at, Seq: r.seq - 1}) // a panic leaves the state unchanged
		states[i], links[i] = &s.state, s.links().known
	}
	k.sessions = nil
	b := r.plan.NewBackfill(states, links, k.rank)
	if b != nil {
		b.Claimants = claimants
	}
	return b
}

// skipsClaimedSpan reports whether an entity's backfill omits a span in which a page has claimed the entity. For example,
// a change backfills orders over a week and users over an hour. That hour misses Ann's claim of an order, and accepts
// Eve's. No condition of orders reads the hour, so Eve's claim must not void the week: see [Session.hasOtherOwner].
func (r *Replay) skipsClaimedSpan(span int, s *Session) bool {
	return s.set.Level().IgnoresOtherScopesSpans() && declaresOwner(s.Entity()) && !r.plan.Serves(span, s.key)
}
