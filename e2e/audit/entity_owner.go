package audit

import (
	"hash/fnv"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Claim is an event whose sender became the owner of an entity.
type Claim struct {
	Entity, Owner membership.UserKey
	Seq           uint64 // of the event, in the owner's log
	At            int64  // log time there
	EventTime     int64
	First         bool // the entity had no owner
	HandedOver    bool // it went to another user, so the sender's erasure spares it
}

// claim applies the ids of a copy's sender to an owned entity. The first userId is the owner, and until then the
// first anonymousId. A trusted sender displaces an untrusted owner. An untrusted userId displaces a trusted
// anonymousId only if it has that too.
func (k *keyAudit) claim(c *body) {
	o := c.origin
	sender, owner := o.event, k.claimant
	trusted := !sender.public || sender.verified
	if owner != nil {
		sameDevice := sender.anonymousID != "" && sender.anonymousID == owner.anonymousID
		if sender.key == owner.key && (sender.userID == "") == (owner.userID == "") {
			k.claimTrusted = k.claimTrusted || trusted
			return
		}
		if sameDevice && sender.userID == "" {
			return
		}
		signsIn := owner.userID == "" && sender.userID != "" && (sameDevice || !k.claimTrusted || trusted)
		if !signsIn && (k.claimTrusted || !trusted) {
			return
		}
	}
	k.claimant, k.claimTrusted, k.claimedAt = sender, trusted, 0
	k.owners = append(k.owners, writerOf(sender.key))
	k.claims = append(k.claims, Claim{Entity: k.key, Owner: sender.key, Seq: o.seq, At: o.at, EventTime: c.timestamp, First: owner == nil})
}

func writerOf(key membership.UserKey) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // cannot fail
	return h.Sum64()
}

func (k *keyAudit) fromOwner(o *origin) bool {
	sender, owner := o.event, k.claimant
	switch {
	case owner == nil:
		return false
	case slices.ContainsFunc(o.writers, func(w uint64) bool { return slices.Contains(k.owners, w) }):
		return true
	case sender.userID != "" && (owner.userID != "" || sender.public):
		return sender.userID == owner.userID
	}
	return sender.anonymousID != "" && sender.anonymousID == owner.anonymousID
}

// bestClaim reports whether a copy has the best claim so far to an entity with created_by.
func (k *keyAudit) bestClaim(c *body) bool {
	creates := named(c.name, k.rules.createdBy)
	switch {
	case k.claimant == nil:
		return creates || c.public && len(c.origin.writers) > 0
	case c.public == k.claimTrusted:
		return creates && !c.public
	}
	return creates && c.origin.at < k.claimedAt
}

// fromStranger reports whether a message is a page's copy that does not count under created_by.
func (k *keyAudit) fromStranger(c *body) bool {
	return c.origin != nil && len(k.rules.createdBy) > 0 && c.public && !k.fromOwner(c.origin) && !k.bestClaim(c)
}

// claimDeclared is claim under created_by. The retraction of a replaced page's events is not modelled.
func (k *keyAudit) claimDeclared(c *body) {
	o, at, best := c.origin, k.claimedAt, k.bestClaim(c)
	if k.fromOwner(o) {
		if !c.public && named(c.name, k.rules.createdBy) {
			k.claim(c)
		}
	} else if best {
		if k.claimant != nil && !k.claimTrusted {
			k.retracted = true
			k.markAllUncertain()
		}
		k.claimant, k.claims, k.owners = nil, nil, slices.Clone(o.writers)
		k.claim(c)
		k.claimTrusted = !c.public
	}
	k.claimedAt = at
	if best {
		k.claimedAt = o.at
	}
}

// receiveOwned applies a transfer that lists a merged id's owned entities. Like a history, it shows that its
// recipient is a user. An entity's notice to an anonymous owner names no user, and shows nothing.
func (k *keyAudit) receiveOwned(s *step) []transfer {
	k.applied++
	k.place(s.at, s.message.Seq)
	if s.body.ownedAlong.to == "" {
		return nil
	}
	defer k.evaluateIfNamed(s.body.ownedFrom)()
	k.noteUserID(string(k.key))
	k.userID = string(k.key)
	return k.withhold(k.forward(s.body.ownedAlong.at, s.body.ownedAlong.at))
}

// markOwning sets on each step that adds to a user's owned entities how long they can delay the user's expiry.
func (tl *timeline) markOwning() {
	if len(tl.scopes) == 0 {
		return
	}
	longest := int64(tl.cfg.Forget)
	for _, scope := range tl.scopes {
		for _, rules := range scope.ruleSets {
			longest = max(longest, int64(tl.cfg.ForgetAnonymous[rules.revision]))
			for _, c := range rules.distinct {
				longest = max(longest, spanOf(c))
			}
		}
	}
	for i := range tl.order {
		s := &tl.order[i]
		if s.body == nil {
			continue
		}
		copies, _ := tl.copiesOf(s)
		owns := s.body.ownedAlong != nil
		for _, c := range copies {
			owns = owns || c.origin.owned
		}
		if owns {
			s.body.ownsUntil = s.at + longest
		}
	}
}
