package partition

import (
	"bytes"
	"encoding/json"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// A clock that is ahead for a moment takes log time along, which never goes back. It
// would stand still until the clock has come there. So an owner that finds it ahead has
// it go on by ticks that say how late it is, at nine tenths of the clock's speed, until
// the clock has caught up. What happens meanwhile counts by how old it was when it was
// stored ([Occurred]). All of that is in the log, so that a replay finds the same.

// LeadMax is how far, in milliseconds, log time may be ahead of the clock that stamps
// the messages before anything is done about it: so far it stands still.
const LeadMax = 5000

// LogTime is log time at a message, by what it was before, in Unix milliseconds.
func LogTime(before int64, m *Message) int64 {
	at := max(before, m.Time/int64(time.Millisecond))
	if m.Kind != TickMessage || !bytes.Contains(m.Payload, []byte(`"now"`)) {
		return at
	}
	var b tickBody
	if err := json.Unmarshal(m.Payload, &b); err != nil {
		return at
	}
	return max(at, b.Now)
}

// Occurred is when something happened that a message has a timestamp of, in log time:
// that is as old as it was when the message was stored.
func Occurred(timestamp, logTime int64, m *Message) int64 {
	lead := logTime - m.Time/int64(time.Millisecond)
	if timestamp == membership.Never || lead <= LeadMax {
		return timestamp
	}
	return timestamp + lead
}

// leadStep is how far, in milliseconds, log time may fall behind itself while it goes on
// by ticks: so much too early are exits of who comes just before one.
const leadStep = 1000

// lead is where log time, being ahead, began to go on by itself.
type lead struct {
	wall    int64 // by the clock
	logTime int64 // then
}

// follow notices that log time is ahead, or is no more. The clock was just told.
func (m *Machine) follow() {
	switch {
	case m.read.logTime-m.now <= LeadMax:
		m.lead = nil
	case m.lead == nil || m.read.logTime > m.lead.at(m.now):
		m.lead = &lead{wall: m.now, logTime: m.read.logTime}
	}
}

// at is log time by the clock's.
func (l *lead) at(wall int64) int64 { return l.logTime + (wall-l.wall)*9/10 }

// when is when log time comes to an instant, by the clock.
func (l *lead) when(logTime int64) int64 {
	if l == nil || logTime == membership.Never {
		return logTime
	}
	return l.wall + max(0, logTime-l.logTime)*10/9 + 1
}
