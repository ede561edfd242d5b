package partition

// onQuery has the key's session asked, after what was read before. Until the log
// has been caught up with, the session is as it was at some earlier time.
func (m *Machine) onQuery(in Query) {
	if m.phase != running || !m.caught {
		m.emit(Inspect{ID: in.ID, Unavailable: true})
		return
	}
	e := m.entry(in.Key)
	if e.takes() && e.erasure == nil {
		m.emit(m.inspect(e, in.ID))
		return
	}
	e.held = append(e.held, held{ask: true, query: in.ID})
	m.held++
}

func (m *Machine) inspect(e *entry, id uint64) Inspect {
	in := Inspect{Key: e.key, ID: id, Erased: ErasedAt(m.nobody, e.key)}
	if t, erased := m.list.Find(e.key, m.read.seq); erased {
		in.Erased, in.Blocked = max(in.Erased, t.LogTime), !t.Open
	}
	for i := range e.registers {
		in.Registers = append(in.Registers, e.registers[i].Register)
	}
	return in
}
