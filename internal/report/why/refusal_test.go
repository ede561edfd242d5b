package why

import (
	"testing"

	"github.com/usher-audiences/usher/internal/destination"
)

func TestNoMessageIsPromisedThatTheChannelWouldSkip(t *testing.T) {
	t.Parallel()
	const (
		atNoon = "when: {event: Checkout, within: 2d}, enter_during: {hour: {gte: 12}}"
		but    = ", but would get no message as things stand: "
		waits  = "waiting: Still waiting until 10:15" + but
		queued = "pending: Due since 10:15, and waiting to be sent"
	)
	optedOut := destination.Refusal{Skip: destination.SkipNoConsent, OptedOut: true}
	duplicate := destination.Refusal{Skip: destination.SkipDuplicateAddress}
	for _, c := range []struct {
		rule, now string
		refusal   destination.Refusal
		want      string
	}{
		{reminder, "10:05", optedOut, waits + "the person has opted out."},
		{reminder, "10:05", destination.Refusal{Skip: destination.SkipNoConsent}, waits + "the person has not agreed to these messages."},
		{reminder, "10:05", destination.Refusal{Skip: destination.SkipNoAddress}, waits + "there is no verified address."},
		{reminder, "10:05", duplicate, waits + duplicateCause + "."},
		{atNoon, "10:05", optedOut, "waiting: Still waiting until 12:00" + but + "the person has opted out."},
		{reminder, "10:20", optedOut, queued + "; as things stand, it will be skipped: the person has opted out."},
		{reminder, "10:20", duplicate, queued + "."},
		{pro, "10:05", optedOut, "condition: The trait plan is not set, and the rule needs it."},
	} {
		f := play(t, c.rule, "10:00 Checkout", clock(c.now).UnixMilli())
		f.refusal = func() destination.Refusal { return c.refusal }
		for i := range f.entries {
			f.entries[i].Outcome = destination.OutcomePending
		}
		if got := sentence(f); got != c.want {
			t.Errorf("%s at %s, with %+v:\n got %s\nwant %s", c.rule, c.now, c.refusal, got, c.want)
		}
	}
}

func TestDuplicateOfAMergedIDDoesNotHideTheMessage(t *testing.T) {
	t.Parallel()
	duplicate := destination.Delivery{Key: "laptop", Outcome: destination.OutcomeSkipped, Reason: string(destination.SkipDuplicateAddress)}
	sent := destination.Delivery{Key: "ann", Outcome: destination.OutcomeDelivered}
	for want, entries := range map[string][]destination.Delivery{"ann": {duplicate, sent}, "laptop": {duplicate}} {
		f := &facts{entries: entries}
		if got := f.lastEntry(); string(got.Key) != want {
			t.Errorf("of %+v: got the entry of %s, want that of %s", entries, got.Key, want)
		}
	}
}
