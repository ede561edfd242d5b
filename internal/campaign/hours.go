package campaign

import "time"

// A channel's send_during divides a recipient's time into days and nights. A message that is still unsent at nightfall
// waits for the morning, and its max_age then begins again. With hours from 09:00 to 21:00 and a max_age of 1h:
//
//	entered at   may be sent
//	19:00        until 20:00
//	20:30        until 21:00, and from 09:00 to 10:00
//	23:00        from 09:00 to 10:00
//
// That does not depend on when the message is first examined, so a pause or a backlog at night expires nothing.

// nightsMax is how many mornings can extend a message's max_age.
const nightsMax = 2

// Deferral says for which morning a message waits, or has waited. It is zero for one that was never deferred.
type Deferral struct {
	Morning int64  `json:"morning,omitempty"` // Unix milliseconds
	Nights  int    `json:"nights,omitempty"`  // how many the message has had by then
	Zone    string `json:"zone,omitempty"`    // in which it is morning
}

// Timing says when a message may be sent. It has one field set, or none if the message has expired.
type Timing struct {
	Until time.Time // it may be sent now, and until then
	Wait  Deferral
}

// Timing decides on a message whose last deferral is given. now must be in the recipient's zone.
func (p *Policy) Timing(entered time.Time, last Deferral, maxAge time.Duration, now time.Time) Timing {
	since, nights := entered, last.Nights
	if last.Morning != 0 {
		since = time.UnixMilli(last.Morning)
	}
	if since.After(now) { // as after an edit of the hours: that night has not passed
		since, nights = now, max(nights-1, 0)
	}
	for ; ; nights++ {
		end := since.Add(maxAge)
		nightfall, ok := p.nightfall(since.In(now.Location()))
		meetsNight := ok && !nightfall.After(end)
		if meetsNight {
			end = nightfall
		}
		if now.Before(end) {
			return Timing{Until: end}
		}
		if !meetsNight {
			return Timing{}
		}
		since = p.Hours.Hours().NextOpening(nightfall)
		if nights >= nightsMax && since.Sub(entered) >= maxAge {
			return Timing{}
		}
		if now.Before(since) {
			return Timing{Wait: Deferral{Morning: since.UnixMilli(), Nights: nights + 1, Zone: now.Location().String()}}
		}
	}
}

// nightfall returns the first instant from t on at which the channel does not send, if there is one.
func (p *Policy) nightfall(t time.Time) (time.Time, bool) {
	if p.Hours == nil {
		return time.Time{}, false
	}
	return p.Hours.Hours().NextClosing(t)
}

// AgeMax returns an age at which a message has expired in every zone. The policy may be nil.
func (p *Policy) AgeMax(maxAge time.Duration) time.Duration {
	if p == nil || p.Hours == nil {
		return maxAge
	}
	night := p.Hours.Hours().LongestClosed() + time.Hour // the clocks may go back
	return max(maxAge, (nightsMax+1)*(maxAge+night))     // the product overflows for centuries
}

// ZoneTrait returns the trait that names a recipient's time zone, or "" if the channel reads none.
func (p *Policy) ZoneTrait() string {
	if p.Hours == nil {
		return ""
	}
	return p.Hours.TimeZone().Trait
}
