package actors

import (
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/membership"
)

// Inspection is what is known of one key: its session and what its registers
// held last.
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
	// Recent is where the key's latest messages lie in its partition's log, the latest
	// last: all of them from the sequence RecentSince on, as far as the log had been read,
	// up to Read.
	Recent      []uint64 `json:"recent"`
	RecentSince uint64   `json:"recentSince"`
	Read        uint64   `json:"read"`
	// Known is what was known at some places among these, the latest last, where they are
	// many: only the owner itself is told.
	Known []Known `json:"-"`
	// Erased is when the key was erased last, in Unix milliseconds. What there is came
	// later. TraitsBlocked reports that its trait updates have been dropped since.
	Erased        int64 `json:"erased,omitempty"`
	TraitsBlocked bool  `json:"traitsBlocked,omitempty"`
}

// RegisterView is one register's last message. A zero Sequence means that the
// register holds none any more.
type RegisterView struct {
	Audience membership.AudienceKey `json:"audience"`
	Shadow   bool                   `json:"shadow,omitempty"`
	Type     string                 `json:"type"` // entered or exited; empty if there was never one
	N        uint64                 `json:"n"`
	Position string                 `json:"position"`
	Cause    membership.Cause       `json:"cause,omitempty"`
	Sequence uint64                 `json:"sequence"` // in the transitions stream
}

func inspection(v session.View, m *inspectSession) *Inspection {
	in := &Inspection{
		Partition: m.partition, Node: m.node, Active: m.active, View: v,
		Registers: make([]RegisterView, len(m.registers)), Erased: m.erased, TraitsBlocked: m.blocked,
	}
	for i, r := range m.registers {
		in.Registers[i] = registerView(r)
	}
	return in
}

func registerView(r partition.Register) RegisterView {
	return RegisterView{
		Audience: r.Audience, Shadow: r.Shadow, Type: r.Kind.String(), N: r.N,
		Position: r.Position.String(), Cause: r.Cause, Sequence: r.Sequence,
	}
}
