package partition

import "github.com/usher-audiences/usher/rules/membership"

// Move tells that a key is, or is not, a member of an audience, by what its
// register holds. Who applies all of them knows the members of the partition,
// once [Status.Counted] is set: a move may come more than once, and the last one
// counts. So nothing about them is stored, and what crashes, replays or hands
// over cannot make the number wrong.
type Move struct {
	Audience membership.AudienceKey
	Shadow   bool // of a shadow, which only those hear of who ask for shadows
	Key      membership.UserKey
	Member   bool
	Since    int64 // of a member: when it entered, Unix milliseconds
	Stored   bool  // the transition has just been stored; else it was found
	ByTime   bool  // time alone brought it about
}

// Membership is an audience that a key is in.
type Membership struct {
	Audience membership.AudienceKey
	Shadow   bool
	Since    int64 // Unix milliseconds
}

// moved tells what a key's register holds.
func (m *Machine) moved(key membership.UserKey, r *Register, stored bool) {
	if m.cfg.Moved == nil {
		return
	}
	m.cfg.Moved(Move{
		Audience: r.Audience, Shadow: r.Shadow, Key: key,
		Member: r.Kind == membership.Entered, Since: r.Position.At, Stored: stored, ByTime: r.Cause.ByTime(),
	})
}

// found tells what a snapshot says of its key's registers. Whatever the scan
// for deadlines finds of the key later is older.
func (m *Machine) found(key membership.UserKey, registers []Register) {
	if m.deadlines != 0 {
		m.known.Set(string(key), 0)
	}
	for i := range registers {
		m.moved(key, &registers[i], false)
	}
}

// scanned tells the memberships of a key that nothing later is known of.
func (m *Machine) scanned(h *SnapshotHead) {
	if _, known := m.known.Get(string(h.Key)); known || m.cfg.Moved == nil {
		return
	}
	for _, s := range h.Members {
		m.cfg.Moved(Move{Audience: s.Audience, Shadow: s.Shadow, Key: h.Key, Member: true, Since: s.Since})
	}
}

// left tells that an erased key is in no audience.
func (m *Machine) left(e *entry) {
	for i := range e.registers {
		r := e.registers[i].Register
		r.Kind = membership.NoTransition
		m.moved(e.key, &r, false)
	}
}
