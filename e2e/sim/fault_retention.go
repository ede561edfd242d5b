package sim

import (
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// clockStepMax exceeds any step of the server's clock, in milliseconds. The logs keep messages that much
// longer than their retention.
const clockStepMax = 30_000

// purgeAfter is the age at which messages are purged, in milliseconds.
var purgeAfter = int64(logRetention+2*rules.Margin(logRetention)) + clockStepMax

// purgeLogs purges the messages that are beyond the retention. The auditor still sees them, because a
// backfill's result must not depend on when a purge happens. Messages that an owner has yet to read are never
// purged, which docs/internals/architecture.md rules out, but those that it has read may be. Sometimes the snapshots
// are rewritten too, as after an erasure.
func (w *world) purgeLogs() {
	if w.cfg.Loss == LoseLogTail {
		return
	}
	for p := range partitions {
		if w.wouldMiss(p) {
			continue
		}
		before := w.bus.Log(p)
		w.bus.Retain(p, w.now+w.server-purgeAfter*millisecond)
		if n := len(before) - len(w.bus.Log(p)); n > 0 {
			w.fault("log purged")
			w.purged[p] = append(w.purged[p], before[:n]...)
		}
	}
	if w.chance(50) {
		w.faults["snapshots renewed"]++
		for p := range partitions {
			w.bus.Renew(p)
		}
	}
}

// wouldMiss reports whether an owner of p has yet to read a message beyond the retention, or is still
// starting and may have to.
func (w *world) wouldMiss(p int) bool {
	old := w.now + w.server - purgeAfter*millisecond
	for _, o := range w.ownersOf(p) {
		s := o.machine.Status()
		if !s.Running && !s.Draining {
			return true
		}
		for _, m := range w.bus.Log(p) {
			if m.Seq >= s.Seq && m.Time < old {
				return true
			}
		}
	}
	return false
}

// fullLog returns a log including its purged messages.
func (w *world) fullLog(p int) []partition.Message {
	return append(w.purged[p][:len(w.purged[p]):len(w.purged[p])], w.bus.Log(p)...)
}

// resendOld resends events from just before the range that a backfill reads, so that the range has only the
// duplicate.
func (w *world) resendOld() {
	since := w.now + w.server - int64(logRetention)*millisecond
	for p := range partitions {
		for _, m := range w.bus.Log(p) {
			key, known := w.keyAt[logPlace{p, m.Seq}]
			if !known || m.Kind != partition.EventMessage || m.Time > since || m.Time <= since-int64(rules.Margin(logRetention))*millisecond || w.chance(50) {
				continue
			}
			w.faults["repeated before a change of rules"]++
			seq := w.resend(p, key, &m)
			w.trace.line(w.turn, "p%d %d repeats %d", p, seq, m.Seq)
		}
	}
}

// resend appends a duplicate of a key's logged message, records it for the checks, and returns its sequence.
func (w *world) resend(p int, key membership.UserKey, m *partition.Message) uint64 {
	seq := w.bus.Append(p, m.Kind, m.Encoding, m.Payload)
	w.keyAt[logPlace{p, seq}] = key
	w.noteMarker(p, &generate.Message{Key: string(key), Payload: m.Payload})
	return seq
}
