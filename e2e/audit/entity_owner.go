package audit

import (
	"github.com/usher-audiences/usher/rules/membership"
)

// Claim is an event whose sender became the owner of an entity.
type Claim struct {
	Entity, Owner membership.UserKey
	Seq           uint64 // of the event, in the owner's log
	At            int64  // log time there
	EventTime     int64
	First         bool // the entity had no owner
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
	k.claimant, k.claimTrusted = sender, trusted
	k.claims = append(k.claims, Claim{Entity: k.key, Owner: sender.key, Seq: o.seq, At: o.at, EventTime: c.timestamp, First: owner == nil})
}

// receiveOwned applies a transfer that lists a merged id's owned entities. Like a history, it shows that its
// recipient is a user.
func (k *keyAudit) receiveOwned(s *step) []transfer {
	k.applied++
	k.place(s.at, s.message.Seq)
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
