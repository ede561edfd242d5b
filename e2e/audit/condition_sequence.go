package audit

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// sequence tries every assignment of events to steps and asks whether any is
// satisfied now.
func (k *keyAudit) sequence(c *audience.Sequence) bool {
	candidates := make([]list, len(c.Steps))
	for i := range c.Steps {
		candidates[i] = k.matching(c, &c.Steps[i].Match)
	}
	if !c.Within.Session {
		return k.assign(c, candidates, nil, 0, membership.Never)
	}
	if c.Lasts == 0 {
		open := k.openSession(k.now)
		return open != nil && k.assign(c, candidates, nil, open.begin, membership.Never)
	}
	return slices.ContainsFunc(k.sessions, func(v session) bool {
		return k.assign(c, candidates, nil, v.begin, v.last+k.idle)
	})
}

// assign extends the events chosen for the first steps by every possible one
// of the steps' candidates that occurred at or after from and before to.
func (k *keyAudit) assign(c *audience.Sequence, candidates []list, chosen list, from, to int64) bool {
	if len(chosen) == len(c.Steps) {
		return k.lasting(c, chosen[len(chosen)-1].o)
	}
	step := &c.Steps[len(chosen)]
	if step.Absent {
		return k.absence(c, chosen, step, candidates[len(chosen)])
	}
	events := candidates[len(chosen)].from(from)
	if len(chosen) > 0 {
		events = events.after(chosen[len(chosen)-1])
	}
	for _, e := range events {
		if e.o >= to || len(chosen) > 0 && !inTime(c, chosen, step, e.o) {
			break
		}
		if fitsRefs(c, chosen, &step.Match, e) && k.assign(c, candidates, append(slices.Clip(chosen), e), from, to) {
			return true
		}
	}
	return false
}

// inTime reports whether the next step may come at an instant.
func inTime(c *audience.Sequence, chosen list, step *audience.Step, o int64) bool {
	return (step.Within == 0 || o-chosen[len(chosen)-1].o < int64(step.Within)) &&
		(c.Within.Last == 0 || o-chosen[0].o < int64(c.Within.Last))
}

// fitsRefs reports whether an event satisfies a step's references to earlier steps.
func fitsRefs(c *audience.Sequence, chosen list, m *audience.Match, e *entry) bool {
	for _, w := range m.Where {
		if !refers(&w) {
			continue
		}
		w.Operators = slices.Clone(w.Operators)
		for i, op := range w.Operators {
			if name, path, isRef := strings.Cut(op.Ref, "."); isRef {
				step := slices.IndexFunc(c.Steps, func(s audience.Step) bool { return s.As == name })
				w.Operators[i].Operand = chosen[step].field(path)
			}
		}
		if !holds(e.field(w.Path), e.zoned(&w), e.o) {
			return false
		}
	}
	return true
}

// absence asks whether nothing came after the last event.
func (k *keyAudit) absence(c *audience.Sequence, chosen list, step *audience.Step, candidates list) bool {
	last := chosen[len(chosen)-1]
	complete := last.o + int64(step.For)
	if !inTime(c, chosen, step, complete) || !k.lasting(c, complete) {
		return false
	}
	return !slices.ContainsFunc(candidates.after(last), func(e *entry) bool {
		return fitsRefs(c, chosen, &step.Match, e)
	})
}

// lasting reports whether a match that completed at an instant still satisfies the sequence.
func (k *keyAudit) lasting(c *audience.Sequence, complete int64) bool {
	switch {
	case k.now < complete:
		return false
	case c.Lasts > 0:
		return k.now < complete+int64(c.Lasts)
	case c.Within.Lifetime, c.Within.Session:
		return true
	}
	return !slices.ContainsFunc(k.sessions, func(v session) bool {
		end := v.last + k.idle
		return complete < end && end <= k.now
	})
}

// sequenceStart is the earliest first step of a match that is satisfied now or later.
func (k *keyAudit) sequenceStart(c *audience.Sequence) int64 {
	start := k.now - int64(c.Lasts)
	switch {
	case c.Within.Lifetime:
		return 0
	case c.Within.Session && c.Lasts == 0:
		if open := k.openSession(k.now); open != nil {
			return open.begin
		}
		return membership.Never
	case c.Within.Session:
		start -= int64(c.Steps[len(c.Steps)-1].For)
		for _, v := range k.sessions {
			if v.begin <= start && start < v.last+k.idle {
				return v.begin
			}
		}
		return start
	case c.Lasts == 0:
		start = 0
		for _, v := range k.sessions {
			if end := v.last + k.idle; end <= k.now {
				start = end
			}
		}
	}
	return start - int64(c.Within.Last)
}

// sequenceInstants offers the instants at which time alone could complete or end the sequence, except the end
// of a session.
func (k *keyAudit) sequenceInstants(c *audience.Sequence, consider func(int64)) {
	last, wait := &c.Steps[len(c.Steps)-1], int64(0)
	if last.Absent {
		last, wait = &c.Steps[len(c.Steps)-2], int64(last.For)
	}
	for _, e := range k.matching(c, &last.Match) {
		consider(e.o + wait)
		consider(e.o + wait + int64(c.Lasts))
	}
}
