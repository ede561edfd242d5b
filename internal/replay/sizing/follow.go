package sizing

import (
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// deadlinesMax bounds the deadlines of one visitor. One who has more is taken to stay until the horizon.
const deadlinesMax = 1000

// Follower finds out what becomes of visitors who send nothing more. It is not safe for concurrent use.
type Follower struct {
	config  session.Config
	short   audience.Millis
	keepers []rules.Keeper
	ev      *rules.Evaluator
}

// NewFollower returns a follower of states with the given settings. It blames the keepers, which must be of those
// states' rule set, for what they hold back after short.
func NewFollower(config session.Config, short audience.Millis, keepers []rules.Keeper) *Follower {
	return &Follower{config: config, short: short, keepers: keepers, ev: rules.NewEvaluator()}
}

// Future is what becomes of one visitor.
type Future struct {
	// Expires is when the snapshot does, or membership.Never.
	Expires int64
	// KeptBy are the keepers that hold the visitor back at the end of the short retention.
	KeptBy []*rules.Keeper
	// Records are the visitor's membership records.
	Records []Record
}

// Record is a membership record.
type Record struct {
	Audience membership.AudienceKey
	Shadow   bool
	// Exit is the time of its final exit, or membership.Never.
	Exit int64
}

func (f *Future) record(key membership.AudienceKey, shadow bool, kind membership.TransitionKind, at int64) {
	f.Records = slices.DeleteFunc(f.Records, func(r Record) bool { return r.Audience == key && r.Shadow == shadow })
	r := Record{Audience: key, Shadow: shadow, Exit: membership.Never}
	if kind == membership.Exited {
		r.Exit = at
	}
	f.Records = append(f.Records, r)
}

// IsVisitor reports whether a key is an anonymous id, also one that was merged into a user.
func IsVisitor(s *session.Session) bool {
	return !s.Identified() && s.Entity() == nil && !address.IsKey(s.Key())
}

// Follow advances a state until it expires, which uses it up. Stored are the records in its snapshot.
func (f *Follower) Follow(s *session.Session, stored []partition.Register) (Future, error) {
	future := Future{Expires: membership.Never}
	for _, r := range stored {
		if r.Sequence != 0 {
			future.record(r.Audience, r.Shadow, r.Kind, r.Position.At)
		}
	}
	heard := s.LastRenewal()
	if err := f.advance(s, heard+int64(f.short), &future); err != nil {
		return Future{}, err
	}
	for i := range f.keepers {
		if s.KeptBy(&f.keepers[i]) {
			future.KeptBy = append(future.KeptBy, &f.keepers[i])
		}
	}
	for n := 0; n < deadlinesMax && s.Next() < heard+int64(Horizon); n++ {
		if err := f.advance(s, s.Next(), &future); err != nil {
			return Future{}, err
		}
	}
	switch silent := s.RetentionStart(); {
	case silent == membership.Never || f.config.Forget == 0: // an enrollment outlives an expiry
		future.Expires = membership.Never
	case future.Expires == membership.Never:
		future.Expires = silent + int64(f.config.Forget)
	}
	return future, nil
}

// advance fires the deadlines up to an instant.
func (f *Follower) advance(s *session.Session, to int64, future *Future) error {
	at, _ := s.Applied()
	out, err := s.Step(f.ev, rules.Input{Kind: rules.TickInput, At: max(to, at+1)})
	for i := range out.Transitions {
		t := &out.Transitions[i]
		future.record(t.Audience, t.Shadow, t.Kind, t.Position.At)
	}
	if out.Expired != 0 {
		future.Expires = out.Expired
	}
	return err
}
