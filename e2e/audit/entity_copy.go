package audit

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The auditor reads only the header of a stored copy. It derives the content from the sender's event, and
// separately checks that the logs hold exactly the copies that the events require.

// origin is the sender's side of a copy.
type origin struct {
	event   *body
	seq     uint64 // in the sender's log
	at      int64  // log time there
	owned   bool
	claims  bool     // the event can make its sender the owner
	writers []uint64 // see head
}

// copyID identifies the copy of one event for one entity.
type copyID struct {
	partition int
	seq       uint64
	to        membership.UserKey
}

// copiesOf returns the copies of a user's event, and whether it has an invalid id.
func (tl *timeline) copiesOf(s *step) (copies []*body, invalid bool) {
	b, revision := s.body, tl.revisionAt(s.message.Seq)
	if b.update || b.imports != nil || b.ownedAlong != nil {
		return nil, false
	}
	for _, entity := range entitiesOf(tl.cfg.Revisions[revision]) {
		var id any
		switch b.call {
		case audience.GroupCall:
			if entity.Groups {
				id = b.groupID
			}
		case audience.Track, audience.Page, audience.Screen:
			if len(entity.Events) > 0 && named(b.name, entity.Events) {
				id = (&entry{body: b, models: tl.rulesAt(s.message.Seq).models}).field(entity.ID)
				if id == missing && entity.ID == "context.groupId" {
					id = b.groupID
				}
			}
		}
		if id == missing || id == "" {
			continue
		}
		if text := idOf(id); text == "" || len(entity.Name+":"+text) > userKeyMax || tl.isPlaceholder(revision, text) {
			invalid = true
		} else {
			copies = append(copies, copyFor(s, entity, text))
		}
	}
	return copies, invalid
}

// copyFor returns an event as an entity receives it.
func copyFor(s *step, entity *audience.Entity, id string) *body {
	b := s.body
	c := &body{
		key: membership.UserKey(entity.Name + ":" + id), call: b.call, name: b.name, messageID: b.messageID, retryID: b.messageID,
		timestamp:  eventTime(b.timestamp, s.at, s.message.Time/1_000_000),
		properties: b.properties, public: b.public, exprs: b.exprs,
		context: map[string]any{"actor": Pseudonym(b.key)},
		origin:  &origin{event: b, seq: s.message.Seq, at: s.at, owned: entity.Owned},
	}
	for name, value := range b.context {
		if root, _, _ := strings.Cut(name, "."); !slices.Contains([]string{"actor", "ip", "userAgent", "traits", "sessionId"}, root) {
			c.context[name] = value
		}
	}
	if c.groupTraits = b.call == audience.GroupCall; c.groupTraits {
		c.traits = b.traits
	}
	if entity.Owned {
		c.dedupID = b.dedupID
		c.origin.claims = len(entity.CreatedBy) == 0 || named(b.name, entity.CreatedBy)
	}
	return c
}

// Pseudonym returns the context.actor of a key's copies.
func Pseudonym(key membership.UserKey) string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(key)))
}

// deriveCopies returns the copies of all events, including duplicates, and expects the rejection of invalid ids.
func deriveCopies(logs []*timeline) map[copyID]*body {
	all := make(map[copyID]*body)
	for p, tl := range logs {
		for i := range tl.order {
			s := &tl.order[i]
			if s.body == nil {
				continue
			}
			copies, invalid := tl.copiesOf(s)
			for _, c := range copies {
				all[copyID{p, s.message.Seq, c.key}] = c
			}
			if invalid && !s.body.duplicate {
				tl.verdict.Rejected = append(tl.verdict.Rejected, Rejected{Seq: s.message.Seq, Reason: membership.ReasonEntityID})
			}
		}
	}
	return all
}

// matchCopies gives each stored copy its content, and returns the lost, doubled and unexpected copies. Unless the
// users were audited, an event that is marked as a duplicate only may be one.
func matchCopies(logs []*timeline, usersAudited bool) (out []Difference) {
	derived, stored := deriveCopies(logs), make(map[copyID]bool)
	differ := func(kind DifferenceKind, id copyID, why string) {
		out = append(out, Difference{kind, "copy for " + string(id.to), fmt.Sprintf("of message %d of partition %d: %s", id.seq, id.partition, why)})
	}
	for _, tl := range logs {
		for i := range tl.scoped {
			s := &tl.scoped[i]
			if s.source == nil {
				continue
			}
			id := copyID{s.source.partition, s.source.position.Seq, tl.copies[*s.source].to}
			switch c := derived[id]; {
			case c == nil:
				differ(Unexpected, id, "the message has no such copy")
			case stored[id]:
				differ(Doubled, id, "stored at two positions")
			case c.origin.event.duplicate && usersAudited:
				differ(Doubled, id, "the message is a duplicate")
			default:
				contact := tl.copies[*s.source].contact
				if why := c.origin.contactDifference(contact); why != "" && usersAudited && len(tl.cfg.Channels) > 0 {
					differ(Wrong, id, why)
				}
				tl.verdict.Contacts += min(len(contact), 1)
				c.origin.writers = tl.copies[*s.source].writers
				stored[id], s.body, s.source = true, c, nil
				tl.verdict.Copies++
			}
		}
	}
	maps.DeleteFunc(derived, func(id copyID, c *body) bool { return stored[id] || c.origin.event.duplicate })
	for id := range derived {
		differ(Lost, id, "in no log")
	}
	slices.SortFunc(out, func(a, b Difference) int { return strings.Compare(a.String(), b.String()) })
	return out
}

// markRepeats marks each event as a duplicate that may be one, whichever merges and erasures happened: its log has
// an earlier event with its messageId or dedupId, or another log has any.
func markRepeats(logs []*timeline) {
	for _, idIn := range []func(*body) string{func(b *body) string { return b.retryID }, func(b *body) string { return b.dedupID }} {
		type first struct {
			log   int
			event *body
		}
		firsts := make(map[string]first)
		for p, tl := range logs {
			for _, s := range tl.order {
				if s.body == nil || idIn(s.body) == "" {
					continue
				}
				if f, repeated := firsts[idIn(s.body)]; repeated {
					s.body.duplicate, f.event.duplicate = true, f.event.duplicate || f.log != p
				} else {
					firsts[idIn(s.body)] = first{p, s.body}
				}
			}
		}
	}
}
