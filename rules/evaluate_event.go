package rules

// positionOf returns the position of a message that is ingested now, and has the event time at.
func (e *Evaluator) positionOf(at int64, seq uint64, partition int) position {
	return position{at: at, ingested: e.now, seq: seq, part: uint16(partition)}
}

// loadEvent makes an event's values those that conditions read.
func (e *Evaluator) loadEvent(ev *Event) {
	if len(e.set.paths.derived) > 0 {
		e.set.requireRows()
	}
	e.cel.reset(ev, e.position.at)
	for i := range ev.values {
		e.values[ev.values[i].slot] = &ev.values[i]
	}
}

// unloadEvent reverses loadEvent, so that the next event finds every slot empty.
func (e *Evaluator) unloadEvent(ev *Event) {
	for i := range ev.values {
		e.values[ev.values[i].slot] = nil
	}
	e.cel.reset(nil, 0)
}

// eventValue returns the current event's value in a slot. It is never nil.
func (e *Evaluator) eventValue(slot int32) *value {
	if v := e.values[slot]; v != nil {
		return v
	}
	return &e.missing
}

// fed is a condition that the current event feeds, and the event's roles in it.
type fed struct {
	cond condIndex
	as   marks
}

// gatherFed lists the conditions that the current event feeds. One that it matches in several roles, such as two
// steps of a sequence, is listed once.
func (e *Evaluator) gatherFed() {
	e.fed = e.fed[:0]
	for _, m := range e.matched {
		for _, f := range m.feeds {
			if e.set.conds[f.cond].multiFeed && e.addRoles(f) {
				continue
			}
			e.fed = append(e.fed, f)
		}
	}
	e.state.reserve(len(e.fed))
}

// addRoles adds f's roles to the condition's entry in e.fed, and reports whether there was one.
func (e *Evaluator) addRoles(f fed) bool {
	for i := range e.fed {
		if e.fed[i].cond == f.cond {
			e.fed[i].as |= f.as
			return true
		}
	}
	return false
}
