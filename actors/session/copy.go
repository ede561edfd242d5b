package session

// Copy returns an independent copy of the state, which can be stepped without affecting s.
func (s *Session) Copy() (*Session, error) {
	cfg := Config{Idle: s.idle, Forget: s.forget, LinkCalls: s.linkCalls, Without: s.without}
	if s.passive != nil {
		cfg.NoActivity = *s.passive
	}
	return Decode(s.key, s.Encode(nil), s.set, cfg)
}
