package measure

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The two groups are comparable because chance alone divided them. Leaving users out keeps that true only if the
// campaign cannot have decided who is left out: without today's buyers, for example, no campaign would have a lift.
// So a report excludes those who were members when they were enrolled, before anything was sent.
//
// An audience of staff is often made after the launch, and then has no members of that time. Those whom an edit,
// an import or an upload added later are assumed to have been members all along, and the summary says so. That is
// never assumed of an audience that reads events, which are what a campaign changes.

// ErrNotExcludable is wrapped by the error for an audience that a report cannot leave out.
var ErrNotExcludable = errors.New("cannot be excluded")

// Exclusion says whom a report leaves out.
type Exclusion struct {
	Audience membership.AudienceKey `json:"audience"`
	Treated  int                    `json:"treated"`
	HeldOut  int                    `json:"heldOut"`
	Assumed  int                    `json:"assumed" doc:"Those of them whom an edit, an import or an upload added to the audience after their enrollment."`
	Later    int                    `json:"later" doc:"Users who joined it after their enrollment in another way. They stay in the report."`
}

// Excluded is an audience that a report can leave out.
type Excluded struct {
	key         membership.AudienceKey
	readsEvents bool
	uploaded    bool // the only traits that it reads are those of uploaded lists
}

// FindExcluded checks that the report on a measured audience can leave out another. It returns nil for an empty key.
// The error wraps [bus.ErrUnknownAudience] or [ErrNotExcludable].
func FindExcluded(ctx context.Context, conn *bus.Conn, measured *audience.Definition, key membership.AudienceKey) (*Excluded, error) {
	if key == "" {
		return nil, nil
	}
	_, definitions, err := conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	return newExcluded(definitions, measured, key)
}

func newExcluded(definitions []*audience.Definition, measured *audience.Definition, key membership.AudienceKey) (*Excluded, error) {
	byKey := make(map[membership.AudienceKey]*audience.Definition, len(definitions))
	for _, d := range definitions {
		byKey[d.Audience] = d
	}
	d := byKey[key]
	if d == nil || !d.IsAudience() {
		return nil, fmt.Errorf("%w: %q", bus.ErrUnknownAudience, audience.ClipWord(string(key)))
	}
	in := inputs{byKey: byKey, reads: map[membership.AudienceKey]bool{}}
	in.add(key)
	var why string
	switch {
	case in.reads[measured.Audience]:
		why = fmt.Sprintf("it depends on being in %s, which held-out users never are", measured.Audience)
	case key == measured.Followed():
		why = fmt.Sprintf("everybody who enters %s is in it", measured.Audience)
	case d.Scope != measured.Scope:
		why = fmt.Sprintf("it must have the same scope as %s", measured.Audience)
	case d.Status != audience.Active:
		why = "it is not active"
	case d.Holdout != nil:
		why = "its own holdout hides some of its members"
	default:
		return &Excluded{key: key, readsEvents: in.events, uploaded: in.lists && !in.traits}, nil
	}
	return nil, fmt.Errorf("audience %q %w: %s", key, ErrNotExcludable, why)
}

// inputs collects the definitions that an audience's condition reads, including itself.
type inputs struct {
	byKey map[membership.AudienceKey]*audience.Definition
	reads map[membership.AudienceKey]bool

	events, lists, traits bool // which of these some condition reads
}

func (in *inputs) add(key membership.AudienceKey) {
	d := in.byKey[key]
	if d == nil || d.When == nil || in.reads[key] {
		return
	}
	in.reads[key] = true
	audience.Walk(d.When, func(c audience.Condition) {
		in.events = in.events || len(c.Events()) > 0
		for _, read := range audience.TraitsRead(c) {
			isList := read.Path == listdef.Trait(key)
			in.lists, in.traits = in.lists || isList, in.traits || !isList
		}
		switch c := c.(type) {
		case *audience.Membership:
			in.add(c.Audience)
		case *audience.AttributeRef:
			in.add(audience.AttributeKey(c.Path))
		case *audience.SessionProperty, *audience.Formula: // a formula's attributes may be computed from events
			in.events = true
		case *audience.Value:
			in.events = in.events || c.Of == nil
		}
	})
}

// Exclude removes the members of an audience, which may be nil, and writes the report again.
func (all *Enrollments) Exclude(ctx context.Context, conn *bus.Conn, x *Excluded) error {
	if x == nil {
		return nil
	}
	m := newMembers(all.collector, x)
	backlog.PrepareScan(ctx, conn.NATS(), subject.Transitions(string(x.key)), 0)
	err := conn.EachTransitionOf(ctx, x.key, func(stored bus.Stored) bool {
		var t memberTransition
		if json.Unmarshal(stored.Data, &t) == nil { // an unreadable one names no user
			m.add(&t)
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("read the transitions of %s: %w", x.key, err)
	}
	exclusion := m.remove()
	all.Report = all.report(all.Report.AsOf)
	all.Report.Excluded = exclusion
	all.Report.SetDelivery(nil)
	return nil
}

// memberTransition is the part of a stored transition that says when a membership began or ended.
type memberTransition struct {
	Type       usher.TransitionType `json:"type"`
	Key        membership.UserKey   `json:"key"`
	At         time.Time            `json:"at"`
	Cause      membership.Cause     `json:"cause"`
	Imported   bool                 `json:"imported"`
	MergedWith membership.UserKey   `json:"mergedWith"`
}

// standing is how an enrolled user relates to the excluded audience.
type standing uint8

const (
	joinedLater standing = iota + 1
	assumedMember
	member
)

// span is a key's latest membership of the excluded audience.
type span struct {
	since int64
	bulk  bool // an edit, an import or an upload began it
	open  bool // it has no exit
	// handedOver says that a merge ended it, so that it continues under the user's key.
	handedOver bool
}

// members finds the standings from the excluded audience's transitions, in their order.
type members struct {
	*collector
	of        *Excluded
	spans     map[[2]uint64]span
	standings map[int]standing // by the index of the enrollment
}

func newMembers(c *collector, of *Excluded) *members {
	return &members{collector: c, of: of, spans: map[[2]uint64]span{}, standings: map[int]standing{}}
}

func (m *members) add(t *memberTransition) {
	key, at := m.hash(t.Key), t.At.UnixMilli()
	merged := t.Cause == membership.CauseMerge
	switch s := m.spans[key]; {
	case t.Cause == membership.CauseChanged: // the membership continues
	case t.Type == usher.Entered:
		uploaded := m.of.uploaded && t.Cause == membership.CauseTraits
		s = span{since: at, bulk: uploaded || t.Imported || t.Cause == membership.CauseRuleChanged}
		if before := m.spans[m.hash(t.MergedWith)]; merged && (before.open || before.handedOver) {
			s = span{since: before.since, bulk: before.bulk}
		}
		s.open = true
		m.spans[key] = s
	case s.open:
		m.judge(key, s, at)
		s.open, s.handedOver = false, merged
		m.spans[key] = s
	}
}

// judge compares a membership that lasted until an instant with the key's enrollment. Of those that began after the
// enrollment, the first decides.
func (m *members) judge(key [2]uint64, s span, until int64) {
	i, seen := m.index[key]
	if !seen {
		return
	}
	switch enrolled := m.enrollments[i].At; {
	case enrolled == membership.Never, until < enrolled:
	case s.since <= enrolled:
		m.standings[i] = member
	case m.standings[i] != 0:
	case s.bulk && !m.of.readsEvents:
		m.standings[i] = assumedMember
	default:
		m.standings[i] = joinedLater
	}
}

// remove ends the enrollments of the members, and counts them.
func (m *members) remove() *Exclusion {
	for key, s := range m.spans {
		if s.open {
			m.judge(key, s, membership.Never)
		}
	}
	x := &Exclusion{Audience: m.of.key}
	for i, is := range m.standings {
		e := &m.enrollments[i]
		switch {
		case is == joinedLater:
			x.Later++
			continue
		case e.HeldOut:
			x.HeldOut++
		default:
			x.Treated++
		}
		if is == assumedMember {
			x.Assumed++
		}
		e.At = membership.Never
	}
	return x
}
