package actors

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Inspection is a user's state, with the last message of each of their membership records.
type Inspection struct {
	Partition int `json:"partition"`
	// Node is the name of the node that owns the partition. An older node sets neither it nor Active.
	Node string `json:"node,omitempty"`
	// Active reports whether the user's actor was running when the request arrived. An actor
	// that is started only to serve the request does not count.
	Active bool `json:"active"`
	session.View
	Registers []RegisterView `json:"registers"`
	// Profile holds the attributes as of the request; it is nil if none are defined.
	Profile *membership.Attributes `json:"profile,omitempty"`
	// Recent lists the log sequences of the user's latest messages, oldest first. It is complete from
	// RecentSince up to Read, the partition's position.
	Recent      []uint64 `json:"recent"`
	RecentSince uint64   `json:"recentSince"`
	Read        uint64   `json:"read"`
	// Known holds saved states at some of these positions if there are many, oldest first. It is not
	// serialized, so only the owning node sees it.
	Known []Known `json:"-"`
	// Baseline starts a replay if the user is older than the log. It is not serialized either.
	Baseline *rules.Baseline `json:"-"`
	// Erased is when the user was last erased, in Unix milliseconds; all their data is newer. TraitsBlocked
	// reports that their trait updates have been dropped since.
	Erased        int64 `json:"erased,omitempty"`
	TraitsBlocked bool  `json:"traitsBlocked,omitempty"`
}

// RegisterView is the last message of a membership record. Sequence is 0 if the record no longer holds one.
type RegisterView struct {
	Audience membership.AudienceKey `json:"audience"`
	Shadow   bool                   `json:"shadow,omitempty"`
	Type     string                 `json:"type"` // entered or exited; empty if there was never one
	N        uint64                 `json:"n"`
	Position string                 `json:"position"`
	Cause    membership.Cause       `json:"cause,omitempty"`
	Sequence uint64                 `json:"sequence"` // in the transitions stream
}

// Inspect returns a user's state after every message that their partition has read. The node's lease is
// checked after the response, so the result is current unless another node took over by force.
//
// The error is [ErrUnavailable] while the partition is not being served, and [ErrElsewhere] if another node
// owns it. Give ctx a deadline: a partition that is stopped meanwhile may never respond.
func (n *Node) Inspect(ctx context.Context, key membership.UserKey) (*Inspection, error) {
	in, err := responseAs[*Inspection](n.queryUser(ctx, &userQuery{key: key, read: n.inspection}))
	if err != nil {
		return nil, fmt.Errorf("inspect %q: %w", key, err)
	}
	return in, nil
}

func (n *Node) inspection(a *userActor, m *inspectUser) any {
	now := n.config.Now().UnixMilli()
	in := &Inspection{
		Partition: m.partition, Node: n.config.Cluster.Name(), Active: m.active, View: a.state.ViewAt(now),
		Registers: make([]RegisterView, len(m.Registers)), Erased: m.Erased, TraitsBlocked: m.Blocked,
		Recent: a.trail.all(), RecentSince: a.trail.since, Read: m.read, Known: slices.Clone(a.trail.known),
	}
	if len(a.state.Rules().Attributes()) > 0 {
		in.Profile = new(a.state.Profile(a.shared.evaluator, now, false).Attributes)
	}
	for i, member := range in.Memberships {
		in.Memberships[i].Since = m.enteredAt(member.Audience, member.Since)
	}
	in.Baseline = a.state.Baseline()
	in.Erasing = in.Erasing || m.Erasing
	for i, r := range m.Registers {
		in.Registers[i] = RegisterView{
			Audience: r.Audience, Shadow: r.Shadow, Type: r.Kind.String(), N: r.N,
			Position: r.Position.String(), Cause: r.Cause, Sequence: r.Sequence,
		}
	}
	return in
}
