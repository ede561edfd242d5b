package sim

import (
	"fmt"
	"iter"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// The auditor checks entities in every run that has them, also beside erasures. It reads each message that a log
// has ever held, because a shared entity keeps the copies of an erased user. It also says who claimed each owned
// entity: no claim of an erased user may be left.

// isEntity reports whether a key is an entity's, in any revision.
func isEntity(key membership.UserKey) bool {
	return membership.Scopes{generate.Account, generate.Order, generate.Product}.Of(key) != ""
}

// keys returns the keys of all users and entities.
func (w *world) keys() []string {
	if w.entities == nil {
		return w.traffic.Users()
	}
	return slices.Concat(w.traffic.Users(), w.entities.Keys())
}

// ownerInFlight returns a user of an owner's partition whose copy for an owned entity is not stored yet, or "".
func (o *owner) ownerInFlight() membership.UserKey {
	for _, r := range o.requests {
		if e, sends := r.effect.(partition.AppendTransfer); sends && e.Transfer.Recalled() == 0 {
			if t := headOf(e.Transfer.Payload); t.Kind == rules.CopyTransfer && (membership.Scopes{generate.Order}).Of(t.To) != "" {
				return o.w.keyAt[logPlace{o.p, e.Transfer.Position.Seq}]
			}
		}
	}
	return ""
}

// eraseOwnerInFlight sometimes erases a user whose copy is delayed.
func (o *owner) eraseOwnerInFlight() {
	w := o.w
	if key := o.ownerInFlight(); key != "" && !w.audited() && o.caughtUp && !w.frozen(o.node) && w.chance(60) {
		w.faults["owner erased with a copy in flight"]++
		o.forget(key)
	}
}

// handOverOrder sometimes gives the guest's order with the latest transition to a user, as the erasure of a shared
// device does first.
func (w *world) handOverOrder() {
	if w.entities == nil || w.produced%25 != 0 {
		return
	}
	users := w.traffic.Users()
	for _, t := range slices.Backward(w.bus.Transitions()) {
		if t.Scope == generate.Order && t.AnonymousID != "" {
			w.faults["order handed over"]++
			to := membership.UserKey(users[w.produced/25%len(users)])
			body := partition.EncodeHandOver(t.Key, session.WriterHash(membership.UserKey(t.AnonymousID)), to, (w.now+w.server)/millisecond)
			p := partitionOf(string(t.Key))
			w.keyAt[logPlace{p, w.bus.Append(p, partition.TransferMessage, membership.JSON, body)}] = t.Key
			return
		}
	}
}

// eraseOwned reports an erasure to the entities that the user's snapshot lists, as package bus does.
func (w *world) eraseOwned(e partition.Erase, snapshot []byte) {
	state, _ := partition.DecodeSnapshotState(snapshot) // the caller has decoded it
	owned, _, _ := session.DecodeOwnership(state)       // a damaged one lists nothing
	if slices.Contains(w.erasedAtRest, e.Key) && slices.ContainsFunc(owned, func(o rules.OwnedKey) bool { return o.Writer != session.WriterHash(e.Key) }) {
		w.faults["user erased with a merged id's entities"]++
	}
	for _, t := range partition.OwnedErasures(owned, e.Before.At, partitions) {
		w.faults["erasure reported to an entity"]++
		w.bus.Append(t.To, partition.TransferMessage, membership.JSON, partition.EncodeTransfer(&t.Transfer))
	}
}

// auditEntities compares the copies, and the transitions and rejections of entities, with the auditor's.
func (w *world) auditEntities(stored [][]membership.Published) ([]audit.Difference, error) {
	cfgs, logs := make([]audit.Config, partitions), make([]iter.Seq[audit.Message], partitions)
	for p := range partitions {
		log := w.allMessages(p)
		for i, m := range log {
			if w.dropped[logPlace{p, m.Seq}] && m.Kind != partition.TransferMessage {
				log[i].Kind, log[i].Payload = partition.TickMessage, []byte("{}")
			}
		}
		cfgs[p], logs[p] = w.auditConfig(p, log), read(log)
		cfgs[p].Erased = func(seq uint64) bool { _, erased := w.removed[logPlace{p, seq}]; return erased }
	}
	verdicts, err := audit.Entities(cfgs, logs)
	if err != nil {
		return nil, fmt.Errorf("entities: %w", err)
	}
	out := verdicts[0].Transfers
	for p := range partitions {
		v := &verdicts[p]
		certain, kept := v.Certain(stored[p])
		certain, kept = leaveOut(certain, kept, func(t *membership.Transition) bool { return !isEntity(t.Key) || w.unverifiable[t.Key] })
		out = slices.Concat(out, audit.Compare(certain, kept), w.checkClaims(v.Claims))
		w.faults["copy judged by the auditor"] += v.Copies
		w.faults["entity's transition judged by the auditor"] += len(kept)
	}
	for _, t := range w.bus.Transitions() {
		if isEntity(t.Key) {
			w.faults["entity's transition by "+string(t.Cause)]++
		}
	}
	return out, nil
}

// eraseAtRest erases a few users when no merge is under way, so that their erasure must also reach the entities of
// the ids that were merged into them.
func (w *world) eraseAtRest() error {
	if w.entities == nil || w.audited() {
		return nil
	}
	if err := w.settle(); err != nil {
		return err
	}
	for _, user := range w.traffic.Users()[:4] {
		if key := membership.UserKey(user); !slices.Contains(w.requested, key) {
			w.erasedAtRest = append(w.erasedAtRest, key)
			w.ownersOf(partitionOf(user))[0].forget(key)
		}
	}
	return nil
}

// checkClaims finds the entities that have outlived the erasure of an owner. The claims are those of the copies
// that were not erased.
//
// The engine leaves three cases to the daily pass of package bus, which the simulation lacks (rule 29):
//   - The user's list has expired, no sooner than the entity could.
//   - The entity has expired, and has another owner now.
//   - The user was erased before the entity could ask them to list it.
func (w *world) checkClaims(claims []audit.Claim) (out []audit.Difference) {
	for i, c := range claims {
		if !c.First {
			w.faults["owner replaced"]++
		}
		user, erasure := w.erasureOf(&c)
		if user == "" || c.HandedOver || w.unverifiable[c.Entity] || w.unverifiable[c.Owner] || w.unverifiable[user] {
			continue
		}
		reclaimed := slices.ContainsFunc(claims[i+1:], func(later audit.Claim) bool { return later.Entity == c.Entity && later.First })
		listExpired := w.resetWithin(user, c.At+int64(forgetAnonymousMin), erasure.At)
		erasedUnaware := user == c.Owner && w.notifiedAfter(&c, erasure)
		if reclaimed || listExpired || erasedUnaware {
			w.faults["entity left to the daily pass"]++
			continue
		}
		out = append(out, audit.Difference{Kind: audit.Unexpected, Register: "not erased " + string(c.Entity), Detail: fmt.Sprintf(
			"claimed by message %d of %q, and %q was erased at %s", c.Seq, c.Owner, user, erasure)})
	}
	return out
}

// notifiedAfter reports whether an entity asked the sender of a claim to list it, and the request first reached the
// sender's log after a position.
func (w *world) notifiedAfter(c *audit.Claim, at membership.Position) bool {
	for m, t := range w.transfersTo(c.Owner, rules.OwnedTransfer) {
		if t.From == "" && t.Owned[0].Key == c.Entity && t.Link.At == c.EventTime {
			return m.Seq > at.Seq
		}
	}
	return false
}

// transfersTo yields the transfers of one kind that a log has ever held for a key, with their messages.
func (w *world) transfersTo(key membership.UserKey, kind rules.TransferKind) iter.Seq2[*partition.Message, *rules.Transfer] {
	plain, _ := rules.Compile(0, nil) // cannot fail: no definitions
	return func(yield func(*partition.Message, *rules.Transfer) bool) {
		for _, m := range w.allMessages(partitionOf(string(key))) {
			stored := transferOf(&m)
			if stored == nil {
				continue
			}
			if head := headOf(stored.Payload); head.To != key || head.Kind != kind {
				continue
			}
			t, err := plain.DecodeTransfer(stored.Payload)
			if err != nil {
				panic(fmt.Sprintf("sim: %v", err))
			}
			if !yield(&m, t) {
				return
			}
		}
	}
}

// resetWithin reports whether a key was found without a state between two instants, inclusive.
func (w *world) resetWithin(key membership.UserKey, from, until int64) bool {
	return slices.ContainsFunc(w.resets[key], func(at int64) bool { return from <= at && at <= until })
}

// erasureOf returns the user whose erasure covers a claim, or "": its sender, or the user into whom the sender's
// first link after the event merged it.
func (w *world) erasureOf(c *audit.Claim) (user membership.UserKey, at membership.Position) {
	if i := slices.IndexFunc(w.erasures[c.Owner], func(e partition.Erase) bool { return c.Seq < e.Before.Seq }); i >= 0 {
		return c.Owner, w.erasures[c.Owner][i].Before
	}
	listedAt := max(c.At, w.notified[ownerNotice{c.Owner, c.Entity, c.EventTime}])
	first := w.linkTaking(c.Owner, c.EventTime, listedAt)
	if first == nil || first.Public || !slices.Contains(w.erasedAtRest, first.User) || slices.Contains(w.listed, c.Owner) {
		return "", at
	}
	if len(w.erasures[first.User]) == 0 { // a draining or superseded owner refused the request
		return "", at
	}
	if w.resetWithin(c.Owner, min(first.stepped, c.At)+1, max(first.stepped, listedAt)) { // it lost the link or the list
		return "", at
	}
	if slices.ContainsFunc(w.wrote[[2]membership.UserKey{c.Owner, c.Entity}], func(at int64) bool {
		return c.At+int64(forgetAnonymousMin) <= at && at <= first.stepped
	}) { // the list's entry may have expired, and a later write decides whose the entity is
		return "", at
	}
	for _, earlier := range w.renewedBy(c) {
		if l := w.linkTaking(c.Owner, earlier.Link.At, earlier.Ingested); l == nil || l.User != first.User {
			w.faults["entity's user decided by an earlier write"]++
			return "", at
		}
	}
	return first.User, w.erasures[first.User][0].Before
}

// linkTaking returns the link that takes an entry of a key's list, or nil. The key listed the entity at listedAt, and
// the entry's first write has the given event time.
func (w *world) linkTaking(key membership.UserKey, eventTime, listedAt int64) (first *steppedLink) {
	for i, l := range w.linked[key] {
		if l.At >= eventTime && (first == nil || l.takesListBefore(first, listedAt)) {
			first = &w.linked[key][i]
		}
	}
	return first
}

// renewedBy returns the sender's earlier copies whose entry in the sender's list a claim may only have renewed. The
// first write of an entry decides whose the entity is, even if the entity has expired since (entity.expiry).
func (w *world) renewedBy(c *audit.Claim) (copies []*rules.Transfer) {
	var until int64 // the entry has expired by then
	for m, t := range w.transfersTo(c.Entity, rules.CopyTransfer) {
		seq := transferOf(m).Position.Seq // in the sender's log
		listed := t.Sender.Key() == c.Owner && slices.Contains(t.Counted, session.WriterHash(c.Owner))
		if !listed || seq >= c.Seq || w.resetWithin(c.Owner, t.Ingested+1, c.At) {
			continue
		}
		if t.Ingested >= until {
			copies = nil
		}
		copies = append(copies, t)
		set := w.rulesAt(logPlace{partitionOf(string(c.Owner)), seq})
		until = max(until, t.Ingested+int64(max(idleRetention, set.ForgetAnonymous(), set.LongestWindow(c.Entity))))
	}
	if c.At >= until {
		return nil
	}
	return copies
}

// rulesAt returns the rule set that is active at a message.
func (w *world) rulesAt(place logPlace) *rules.RuleSet {
	var active uint64
	for _, m := range w.allMessages(place.p) {
		if m.Kind == partition.RulesMessage && m.Seq < place.seq {
			revision, _ := partition.DecodeRules(m.Payload) // an invalid one activates nothing
			active = max(active, revision)
		}
	}
	return w.ruleSet(active, w.evaluation)
}

// ownerNotice identifies an entity's request that its owner list it.
type ownerNotice struct {
	owner, entity membership.UserKey
	claimedAt     int64 // event time
}

// steppedLink is a link with the log time at which its key received it.
type steppedLink struct {
	rules.Link
	stepped int64
}

// takesListBefore reports whether a link takes an entity that was listed at an instant, in place of one that was
// stepped before it. Of the links that the listing finds, that is the one with the earliest instant. Otherwise it is
// the first to arrive, although log time may stand still between two.
func (l *steppedLink) takesListBefore(other *steppedLink, listedAt int64) bool {
	if l.stepped <= listedAt && other.stepped <= listedAt {
		return l.At < other.At
	}
	return l.stepped < other.stepped
}
