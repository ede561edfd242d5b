package why

import (
	"context"

	"github.com/usher-audiences/usher/internal/destination"
)

// refusal asks a campaign's channel about a person. The answers do without that once it has failed, because each
// further request could wait for a partition that is behind.
func (g *gatherer) refusal(ctx context.Context, c *campaign, p *person) destination.Refusal {
	if c.Channel == "" || g.refusalFailed {
		return destination.Refusal{}
	}
	refusal, err := g.Destinations.Refusal(ctx, c.Name, p.Key, p.Entity != "")
	g.refusalFailed = err != nil
	return refusal
}

// unlessRefused corrects a verdict that expects a message, if the channel would skip that message now. The code
// stays, because an address or a consent may still arrive.
func (f *facts) unlessRefused(v verdict) verdict {
	isPending := v.code == Pending && f.now.Member // otherwise the message may have passed to another id
	if v.sendsAt == 0 && !isPending {
		return v
	}
	refusal := f.refusal()
	cause := refusalCause(refusal)
	mayBeOwnSlot := isPending && refusal.Skip == destination.SkipDuplicateAddress
	if cause == "" || mayBeOwnSlot {
		return v
	}
	v.detail = string(refusal.Skip)
	if isPending {
		v.text = say("{}; as things stand, it will be skipped: {}", v.text, cause)
	} else {
		v.text = say("Still waiting until {}, but would get no message as things stand: {}", instant(v.sendsAt), cause)
	}
	return v
}

// refusalCause is [skipCause] for the present. It is empty if the channel has nothing against the message.
func refusalCause(r destination.Refusal) string {
	if r.Skip == destination.SkipNoConsent && r.OptedOut {
		return "the person has opted out"
	}
	return map[destination.Skip]string{
		destination.SkipAnonymous:        "the person is not signed in",
		destination.SkipErased:           "the person has been erased",
		destination.SkipNoAddress:        "there is no verified address",
		destination.SkipBadAddress:       "the vendor cannot use the address",
		destination.SkipUnregistered:     "the app has been uninstalled, or its token has expired",
		destination.SkipSuppressed:       "the address is blocked, as after a bounce or a complaint",
		destination.SkipNoConsent:        "the person has not agreed to these messages",
		destination.SkipExcluded:         "the person is on the channel's “Never send to” list",
		destination.SkipDuplicateAddress: duplicateCause,
	}[r.Skip]
}
