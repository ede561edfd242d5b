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
	if err != nil {
		return false
	}
	spared := change.Rules.Spares(&s.state, from) && s.canLag(p.ev)
	if spared && s.next > change.At {
		return true
	}
	if s.lags && !s.recordTraits(p.ev) {
		return false
	}
	at, seq := s.at, s.seq
	before := s.instants()
	head := p.headOf(s)
	if head.next <= change.At {
		return false
	}
	if spared {
		return true
	}
	overtaken := s.next <= change.At || (s.state.Known() && s.expired(change.At))
	if !p.stepQuietly(s, change) || s.set != change.Rules {
		return false
	}
	if overtaken {
		return p.catchesUp(state, head)
	}
	if s.instants() != before {
		return false
	}
	s.at, s.seq = at, seq // as a later load finds it
	s.restoreDeadline()
	if s.instants() != before || !s.stable(p.ev) || p.headOf(s) != head {
		return false
	}
	p.stepped = s.encode(p.stepped[:0], revision)
	if bytes.Equal(p.stepped, state) {
		return true
	}
	loaded := p.load(state)
	if loaded == nil {
		return false
	}
	p.loaded = loaded.encode(p.loaded[:0], revision)
	return bytes.Equal(p.stepped, p.loaded)
}

// canLag reports whether [DecodeUnaffected] will accept the state under a load that spares it. It refuses one that
// waits for a merge, and one whose decisions would differ if they were made again.
func (s *Session) canLag(ev *rules.Evaluator) bool {
	if s.lags { // an earlier change has found that
		return true
	}
	ev.Begin(&s.state, s.key, s.set, s.idle)
	ev.At(s.at)
	return s.wait == nil && !ev.HasStaleRecord()
}

// catchesUp is Unaffected for a user whose omitted deadlines or expiry precede the change. The change has fired them
// under the old rule set, and a load would fire them under the new one. Both must give the same state.
func (p *Probe) catchesUp(state []byte, stored head) bool {
	s, loaded := &p.user, p.load(state)
	if loaded == nil || !loaded.stable(p.ev) || p.headOf(loaded) != stored {
		return false
	}
	if !p.stepQuietly(loaded, rules.Input{Kind: rules.TickInput, At: s.at, Seq: s.seq}) {
		return false
	}
	p.stepped, p.loaded = s.Encode(p.stepped[:0]), loaded.Encode(p.loaded[:0])
	return bytes.Equal(p.stepped, p.loaded)
}

// load decodes a state under the rule set that the probe's user has just got. It returns nil if that fails.
func (p *Probe) load(state []byte) *Session {
	loaded, _, err := decode(p.user.key, state, p.user.set, p.cfg)
	if err != nil || !loaded.recordTraits(p.ev) {
		return nil
	}
	return loaded
}

// stepQuietly applies an input, and reports whether that succeeded without an output.
func (p *Probe) stepQuietly(s *Session, in rules.Input) bool {
	out, err := s.StepIn(&p.scratch, p.ev, in)
	return err == nil && len(out.Transitions)+len(out.HeldOut)+len(out.Transfers) == 0
}

// head is the result of [Session.Schedule].
type head struct{ next, silent int64 }

func (p *Probe) headOf(s *Session) head {
	next, silent := s.Schedule(p.ev)
	return head{next, silent}
}

// instants holds the instants that follow from a state and its rule set, without a look past its next deadline.
type instants struct{ next, silent, anonymousExpiry int64 }

func (s *Session) instants() instants { return instants{s.next, s.RetentionStart(), s.storedExpiry()} }

// Lags reports whether the state was decoded under a later revision than its own and has had no input since.
// [Session.Applied] then precedes that revision's activation.
func (s *Session) Lags() bool { return s.lags }
