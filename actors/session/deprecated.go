package session

// These names were released, so they keep working. Nothing in this module uses them.

// Heard calls [Session.LastRenewal].
//
// Deprecated: Use LastRenewal.
func (s *Session) Heard() int64 { return s.LastRenewal() }

// Silent calls [Session.RetentionStart].
//
// Deprecated: Use RetentionStart.
func (s *Session) Silent() int64 { return s.RetentionStart() }
