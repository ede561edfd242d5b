package partition

import "github.com/usher-audiences/usher/rules/membership"

// Move reports whether a key is a member of an audience, according to its membership record. Once
// [Status.Counted] is set, applying all moves gives the partition's members. Moves may repeat, and the last
// one counts. So member counts need no storage, and crashes, replays and rebalances cannot skew them.
type Move struct {
	Audience membership.AudienceKey
	Shadow   bool // the audience is a shadow, which only subscribers to shadows see
	Key      membership.UserKey
	Member   bool
	Since    int64 // of a member: when it entered, Unix milliseconds
	Stored   bool  // the transition was just stored, rather than found in a snapshot or record
	ByTime   bool  // a deadline caused it
	// Reenters marks the exit by which a field with on_change gets a new value, while its entry waits to be stored.
	// The key stays a member meanwhile, and another move follows.
	Reenters bool
}

// Membership is an audience that a key is in.
type Membership struct {
	Audience membership.AudienceKey
	Shadow   bool
	Since    int64 // Unix milliseconds
}

// reportMove passes a record's membership to [Config.Moved].
func (pb *publisher) reportMove(key membership.UserKey, r *Register, stored bool) {
	if pb.m.cfg.Moved != nil {
		pb.m.cfg.Moved(moveOf(key, r, stored))
	}
}

// reportPublishing is reportMove for a record that has queued transitions.
func (pb *publisher) reportPublishing(e *entry, r *memberRecord, stored bool) {
	if pb.m.cfg.Moved == nil {
		return
	}
	move := moveOf(e.key, &r.Register, stored)
	move.Reenters = r.reenters()
	pb.m.cfg.Moved(move)
}

func moveOf(key membership.UserKey, r *Register, stored bool) Move {
	return Move{
		Audience: r.Audience, Shadow: r.Shadow, Key: key,
		Member: r.Kind == membership.Entered, Since: r.Position.At, Stored: stored, ByTime: r.Cause.ByTime(),
	}
}

// reenters reports whether the record ends with the exit of a changed value, and will publish an entry next. The
// cause alone does not say so: a log that has lost its tail derives no such entry.
func (r *memberRecord) reenters() bool {
	if r.Kind != membership.Exited || r.Cause != membership.CauseChanged {
		return false
	}
	for p := r.first; p != nil; p = p.next {
		if !r.covers(p.transition) {
			return true
		}
	}
	return false
}

// reportErased reports that an erased key has left all audiences.
func (pb *publisher) reportErased(e *entry) {
	for i := range e.records {
		r := e.records[i].Register
		r.Kind = membership.NoTransition
		pb.reportMove(e.key, &r, false)
	}
}
