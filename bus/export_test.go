package bus

import "time"

// SetAhead overrides the offset of the servers' clock.
func (c *Conn) SetAhead(d time.Duration) { c.offset.Store(int64(d)) }
