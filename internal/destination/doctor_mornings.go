package destination

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

// waitingCampaign is a campaign that has deferred messages, on a channel with hours.
type waitingCampaign struct {
	*preset.Config
	rate     float64 // the channel's, in messages a second; 0 for no bound
	paused   bool
	mornings mornings
}

// examineMornings returns a finding for each campaign that cannot send one morning's messages before they expire.
func (s *Service) examineMornings(ctx context.Context) (findings []bus.Finding) {
	all, _ := s.all(ctx) // the caller has just read them, and reports a failure
	var campaigns []*waitingCampaign
	for _, d := range all {
		cfg := &d.Destination
		if d.invalid != nil || cfg.Policy == nil || cfg.Policy.Hours == nil {
			continue
		}
		waiting, _ := s.waitingOf(ctx, d) // its status reports a failure
		if len(waiting) > 0 {
			c := &waitingCampaign{Config: cfg, rate: catalog.MessageRate(cfg), paused: d.state.Paused, mornings: waiting}
			campaigns = append(campaigns, c)
		}
	}
	for _, c := range campaigns {
		if found := c.firstOverload(campaigns); found != "" {
			findings = append(findings, bus.Finding{
				Severity: bus.Warning, Check: checkName, About: c.Name, Found: found,
				Remedy: "raise its max_age, or the channel's rate if the vendor allows that; both apply to the waiting messages",
			})
		}
	}
	return findings
}

// firstOverload describes the first morning with more messages than the channel can send in time, or returns "".
func (c *waitingCampaign) firstOverload(all []*waitingCampaign) string {
	if c.rate == 0 {
		return ""
	}
	for _, at := range slices.Sorted(maps.Keys(c.mornings)) {
		own, others := c.mornings[at], c.competing(all, at)
		due := own.messages + others
		sent := c.sentInTime(&own.last, due)
		if sent == due {
			continue
		}
		found := counted(own.messages, "message") + " waiting for " + time.UnixMilli(at).UTC().Format(time.RFC3339)
		if others > 0 {
			found += fmt.Sprintf(", and %d of other campaigns", others)
		}
		return fmt.Sprintf("%s: at its rate, channel %s sends only %d within the max_age of %v, and the rest expire",
			found, c.Channel, sent, audience.Millis(c.MaxAge.Milliseconds()))
	}
	return ""
}

// competing counts the other campaigns' messages of a morning that the channel must send no later than c's.
func (c *waitingCampaign) competing(all []*waitingCampaign, at int64) (n uint64) {
	for _, other := range all {
		if other != c && other.Channel == c.Channel && !other.paused && other.MaxAge <= c.MaxAge {
			n += other.mornings[at].messages
		}
	}
	return n
}

// sentInTime returns how many of the due messages the channel sends from an entry's morning until the entry expires.
// That is at most the rate times max_age, unless a nightfall interrupts max_age.
func (c *waitingCampaign) sentInTime(e *logEntry, due uint64) uint64 {
	zone := new(audience.Zones).Resolve(c.Policy.Hours.TimeZone(), e.Zone)
	now, deferral := time.UnixMilli(e.Morning), e.Deferral
	for sent := 0.0; sent < float64(due); {
		switch timing := c.Policy.Timing(time.UnixMilli(e.at), deferral, c.MaxAge, now.In(zone)); {
		case !timing.Until.IsZero():
			sent += c.rate * timing.Until.Sub(now).Seconds()
			now = timing.Until
		case timing.Wait.Morning != 0:
			deferral = timing.Wait
			now = time.UnixMilli(deferral.Morning)
		default:
			return uint64(math.Ceil(sent)) // the first request does not wait
		}
	}
	return due
}
