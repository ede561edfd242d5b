package destination

import (
	"cmp"
	"time"
)

// withinHours applies a channel's send_during to a message that has passed the other checks, or that only the limit
// stops: the slot of yesterday's message may be free by the morning (rule 32d).
func (f *filter) withinHours(d *delivery, v verdict, zone string) verdict {
	p := f.cfg.Policy
	if p == nil || (p.Hours == nil && !d.wasDeferred()) {
		return v
	}
	now := time.Now().In(f.location(zone))
	timing := p.Timing(cmp.Or(d.guestEntered, d.At), d.deferral, f.cfg.MaxAge, now)
	if !timing.Until.IsZero() {
		v.until = timing.Until
		return v
	}
	if timing.Wait.Morning == 0 {
		return verdict{skip: SkipExpired}
	}
	// The page whose event has caused the entry may be about to send the zone.
	lacksZone := zone == "" && p.ZoneTrait() != ""
	if age := now.Sub(d.stored).Abs(); lacksZone && !d.Cause.ByTime() && age < recipientWait {
		return verdict{wait: recipientWait - age}
	}
	return verdict{skip: QuietHours, deferTo: timing.Wait}
}

// location returns the zone of a recipient whose trait has a value.
func (f *filter) location(value string) *time.Location {
	hours := f.cfg.Policy.Hours
	if hours == nil {
		return time.UTC
	}
	f.zonesMu.Lock()
	defer f.zonesMu.Unlock()
	return f.zones.Resolve(hours.TimeZone(), value)
}

// wasDeferred reports whether an entry comes from the outcome log after a night. It is acknowledged already.
func (r *record) wasDeferred() bool { return r.deferral.Morning != 0 }

// morningOr returns the morning for which an entry has waited, or else another time.
func (r *record) morningOr(t time.Time) time.Time {
	if r.wasDeferred() {
		return time.UnixMilli(r.deferral.Morning)
	}
	return t
}
