package session

import (
	"bytes"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Probe tries rule changes on stored states, to find the users whose snapshots need not be rewritten. It is
// not safe for concurrent use.
type Probe struct {
	cfg             Config
	ev              *rules.Evaluator
	scratch         Scratch
	user            Session
	filter          rules.TraitFilter
	stepped, loaded []byte
}

// NewProbe returns a probe for states of the given configuration.
func NewProbe(cfg Config) *Probe { return &Probe{cfg: cfg, ev: rules.NewEvaluator()} }

// Unaffected reports whether a rule change has no output for a stored state that is valid under from, and
// leaves its deadline and its expiry as they are, and whether [DecodeUnaffected] under the new rule set gives
// the state after the change. It reports false for an undecodable state.
func (p *Probe) Unaffected(key membership.UserKey, state []byte, from *rules.RuleSet, change rules.Input) bool {
	s := &p.user
	*s = Session{}
	s.Init(key, from, p.cfg)
	revision, err := s.read(p.filter.Reader(state, from, change.Rules))
	state = p.filter.Reduced()
	if err != nil || s.next <= change.At || s.lags && !s.recordTraits(p.ev) {
		return false
	}
	at, seq, before := s.at, s.seq, s.schedule()
	out, err := s.StepIn(&p.scratch, p.ev, change)
	if err != nil || s.set != change.Rules || len(out.Transitions)+len(out.HeldOut)+len(out.Transfers) > 0 || s.schedule() != before {
		return false
	}
	s.at, s.seq = at, seq // as a later load finds it
	s.restoreDeadline()
	if s.schedule() != before || !s.stable(p.ev) {
		return false
	}
	if p.stepped = s.encode(p.stepped[:0], revision); bytes.Equal(p.stepped, state) {
		return true
	}
	loaded, _, err := decode(key, state, change.Rules, p.cfg)
	if err != nil || !loaded.recordTraits(p.ev) {
		return false
	}
	p.loaded = loaded.encode(p.loaded[:0], revision)
	return bytes.Equal(p.stepped, p.loaded)
}

// schedule holds the instants that follow from a state and its rule set.
type schedule struct{ next, silent, anonymousExpiry int64 }

func (s *Session) schedule() schedule { return schedule{s.next, s.Silent(), s.storedExpiry()} }

// Lags reports whether the state was decoded under a later revision than its own and has had no input since.
// [Session.Applied] then precedes that revision's activation.
func (s *Session) Lags() bool { return s.lags }
