package funnel

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// entriesMax bounds the entries of a funnel, and so its memory.
const entriesMax = 2_000_000

// ErrTooLarge is wrapped by the error for an audience with more stored entries than a funnel reads.
var ErrTooLarge = errors.New("too many entries for a funnel")

const none = -1

// population is an audience's stored entries, and the users who made them. Each int32 is an index.
type population struct {
	entries      []destination.Entry
	membershipOf []int32 // of each entry
	memberships  []span
	users        []user
	byKey        map[membership.UserKey]int32
	former       map[membership.UserKey]span // the keys that were merged, and when
	enrolled     int                         // treated users, including those without a stored entry
}

// span is one membership. It has several entries if a carried value changed.
type span struct {
	user  int32
	ended int64 // Never while it lasts
}

type user struct {
	mergedInto int32
	membership int32 // the current one
	entry      int32 // the last transition, if that is an entry

	enrolledAt int64
	outlasted  int64 // the time of the latest merge that left the key a member

	anonymous, enrolled, heldOut, converted bool
}

// transition is the part of a stored transition that a funnel needs.
type transition struct {
	Type       usher.TransitionType `json:"type"`
	Key        membership.UserKey   `json:"key"`
	UserID     string               `json:"userId"`
	At         time.Time            `json:"at"`
	Cause      membership.Cause     `json:"cause"`
	MergedWith membership.UserKey   `json:"mergedWith"`
}

// merge returns the keys of the identity merge that caused t, or empty ones. A known user's exit does not
// say on which side of the merge that user was.
func (t *transition) merge() (from, into membership.UserKey) {
	switch {
	case t.Cause != membership.CauseMerge || t.MergedWith == "":
	case t.Type == usher.Exited && t.UserID == "":
		return t.Key, t.MergedWith
	case t.Type == usher.Entered && t.UserID != "":
		return t.MergedWith, t.Key
	}
	return "", ""
}

func newPopulation() *population {
	return &population{byKey: make(map[membership.UserKey]int32), former: make(map[membership.UserKey]span)}
}

func readPopulation(ctx context.Context, conn *bus.Conn, key membership.AudienceKey) (*population, error) {
	p := newPopulation()
	backlog.PrepareScan(ctx, conn.NATS(), subject.Transitions(string(key)), 0)
	err := conn.EachTransitionOf(ctx, key, func(m bus.Stored) bool {
		var t transition
		if json.Unmarshal(m.Data, &t) == nil { // an unreadable one names no user
			p.add(&t, m.Seq, time.Unix(0, m.Time))
		}
		return len(p.entries) <= entriesMax
	})
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the transitions: %w", err)
	case len(p.entries) > entriesMax:
		return nil, fmt.Errorf("%w: %q has more than %d; read its lift report and its destinations' counts", ErrTooLarge, key, entriesMax)
	}
	return p, nil
}

func (p *population) has(key membership.UserKey) bool {
	_, found := p.byKey[key]
	return found
}

// precedes reports whether a key has a user whom a merge at an instant can cover, unlike a device's next visitor.
func (p *population) precedes(key membership.UserKey, merged int64) bool {
	i, found := p.byKey[key]
	if !found || merged <= p.users[i].outlasted {
		return false
	}
	return p.users[i].entry == none || p.entries[p.users[i].entry].At <= merged
}

// mayHaveSignedIn reports whether u is a visitor who has exited, so that no transition would record a merge.
func (u user) mayHaveSignedIn() bool {
	return u.anonymous && u.membership == none && u.mergedInto == none
}

// index returns a key's user, and adds one if there is none.
func (p *population) index(key membership.UserKey) int32 {
	i, found := p.byKey[key]
	if !found {
		i = int32(len(p.users))
		p.byKey[key], p.users = i, append(p.users, user{mergedInto: none, membership: none, entry: none})
	}
	return i
}

func (p *population) add(t *transition, seq uint64, stored time.Time) {
	i := p.index(t.Key)
	u, changed := &p.users[i], t.Cause == membership.CauseChanged
	u.anonymous = t.UserID == ""
	if u.entry != none {
		p.entries[u.entry].Left = !changed && t.MergedWith == ""
		p.entries[u.entry].Current, u.entry = false, none
	}
	switch {
	case t.Type == usher.Entered:
		if u.membership == none {
			u.membership, p.memberships = int32(len(p.memberships)), append(p.memberships, span{i, membership.Never})
		}
		u.entry, p.membershipOf = int32(len(p.entries)), append(p.membershipOf, u.membership)
		p.entries = append(p.entries, destination.Entry{Seq: seq, At: t.At.UnixMilli(), Stored: stored.UnixMilli(), Changed: changed, Current: true})
	case !changed && u.membership != none:
		p.memberships[u.membership].ended, u.membership = t.At.UnixMilli(), none
	}
	if from, into := t.merge(); p.has(from) {
		// An anonymous member is merged by its own exit. Without one, it rests on activity after the sign-in.
		if device := &p.users[p.byKey[from]]; device.anonymous && device.membership != none {
			device.outlasted = t.At.UnixMilli()
			return
		}
		p.merge(from, into)
		p.former[from] = span{p.byKey[from], t.At.UnixMilli()}
		delete(p.byKey, from) // its later entries are another user's, as on a shared device
	}
}

// merge makes a key's entries so far those of another key.
func (p *population) merge(key, into membership.UserKey) {
	if from, to := p.root(p.index(key)), p.root(p.index(into)); from != to {
		p.users[from].mergedInto = to
	}
}

func (p *population) root(u int32) int32 {
	for p.users[u].mergedInto != none {
		u = p.users[u].mergedInto
	}
	return u
}

func (p *population) userOf(entry int) int32 {
	return p.root(p.memberships[p.membershipOf[entry]].user)
}

func (p *population) oldest() int64 {
	return slices.MinFunc(p.entries, func(a, b destination.Entry) int { return cmp.Compare(a.At, b.At) }).At
}

// enrollments are the users of a measurement.
type enrollments interface {
	Of(membership.UserKey) (rules.Enrollment, bool)
	All() iter.Seq[rules.Enrollment]
}

// enroll gives the users their groups, and adds the measurement's totals to a report.
func (p *population) enroll(all enrollments, r *Report) {
	until := r.To.UnixMilli()
	count := func(e rules.Enrollment, n int) {
		users, converted := &p.enrolled, &r.ConvertedTreated
		if e.HeldOut {
			users, converted = &r.HeldOut, &r.ConvertedHeldOut
		}
		*users += n
		if e.Converted {
			*converted += n
		}
	}
	assign := func(key membership.UserKey, i int32, until int64) {
		switch e, enrolled := all.Of(key); {
		case !enrolled || e.At > until:
		case p.users[i].enrolled:
			count(e, -1)
		default:
			p.users[i].enrolled = true
			p.users[i].heldOut = e.HeldOut
			p.users[i].converted = e.Converted
			p.users[i].enrolledAt = e.At
		}
	}
	for e := range all.All() {
		if e.At <= until {
			count(e, 1)
		}
	}
	for key, i := range p.byKey {
		assign(key, p.root(i), until)
	}
	for key, m := range p.former { // until its next snapshot, a merged key still has its enrollment
		if !p.has(key) {
			assign(key, p.root(m.user), min(until, m.ended))
		}
	}
}

// dropEndedBefore removes the entries of memberships that had ended before a time.
func (p *population) dropEndedBefore(from int64) {
	n := 0
	for i, m := range p.membershipOf {
		if p.memberships[m].ended >= from {
			p.entries[n], p.membershipOf[n] = p.entries[i], m
			n++
		}
	}
	p.entries, p.membershipOf = p.entries[:n], p.membershipOf[:n]
}

// treated returns the users who have an entry and are not held out, and the number of treated users whose
// entries are no longer stored.
func (p *population) treated() (users []int32, withoutEntry int) {
	seen := make([]bool, len(p.users))
	withoutEntry = p.enrolled
	for entry := range p.entries {
		if u := p.userOf(entry); !seen[u] && !p.users[u].heldOut {
			seen[u], users = true, append(users, u)
			if p.users[u].enrolled {
				withoutEntry--
			}
		}
	}
	return users, withoutEntry
}
