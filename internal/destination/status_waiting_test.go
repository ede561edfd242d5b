package destination

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestStatusCountsWaitingMessagesOnceAMinute(t *testing.T) {
	simulateNight(t, func(n *night) {
		n.setChannel("send_during: {hour: {gte: 2}}")
		a := n.start("a")
		wantWaiting := func(when string, want uint64) {
			n.Helper()
			if got := n.status(a); got.Waiting != want || got.WaitingUnknown {
				n.Errorf("%s: got %s, want %d", when, got.WaitingText(), want)
			}
		}
		n.toggle("ann", "bob")
		pass(3 * time.Second)
		wantWaiting("at first", 2)
		n.toggle("cy")
		pass(3 * time.Second)
		wantWaiting("within the minute", 2)
		pass(waitingCachedFor)
		wantWaiting("after it", 3)

		testutil.Must(n, a.conn.Restoration().PauseTriggers(n.Context(), time.Now()))
		if got := n.status(a); !got.WaitingUntil.Equal(n.midnight.Add(2*time.Hour)) || !strings.Contains(got.Problem, "Use `resume`") {
			n.Errorf("got %v and %q, want 02:00 and the advice to resume", got.WaitingUntil, got.Problem)
		}
		pass(time.Second)
		testutil.Must(n, a.SkipAs(n.Context(), control.Actor{Name: "test"}, jobGroup))
		wantWaiting("after a skip", 0)
	})
}

func TestFailedCountIsNeitherZeroNorCached(t *testing.T) {
	simulateNight(t, func(n *night) {
		a := n.start("a")
		log := a.outcomeLog(n.destination(a).durable())
		for _, index := range []string{"{", "{}"} {
			testutil.Must(n, log.indexes.Put(n.Context(), log.name, []byte(index)))
			if got, want := n.status(a).WaitingUnknown, index == "{"; got != want {
				n.Errorf("the index %s: got unknown: %t, want %t", index, got, want)
			}
		}
	})
}

func TestResumeIsAdvisedOnlyIfNothingCanHaveBeenSent(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for _, c := range []struct {
		status Status
		drops  string
		resume bool
	}{
		{Status{Waiting: 3, WaitingUntil: now.Add(time.Hour)}, "3 messages", true},
		{Status{Waiting: 3, WaitingUntil: now.Add(time.Hour), Pending: 1}, "1 pending transition and 3 messages", false},
		{Status{Waiting: 3, WaitingUntil: now}, "3 messages", false},
		{Status{WaitingUnknown: true}, "an unknown number", false},
		{Status{}, "0 pending", false},
	} {
		got := c.status.RestoreChoice(now)
		if strings.Contains(got, "Use `resume`") != c.resume || !strings.Contains(got, c.drops) || !strings.Contains(got, "repeats") {
			t.Errorf("got %q; want %q, what is repeated, and the advice to resume: %t", got, c.drops, c.resume)
		}
	}
}

func TestRaisingMaxAgeSavesTheMorningThatDoctorWarnsOf(t *testing.T) {
	simulateNight(t, func(n *night) {
		n.setChannel("send_during: {hour: {gte: 1}}, rate: 4/m")
		a := n.start("a")
		n.toggle("ann", "bob", "cy")
		pass(5 * time.Second)
		if got := fmt.Sprint(a.Examine(n.Context())); !strings.Contains(got, "sends only 2 ") {
			n.Errorf("got %s, want a warning that only 2 are sent", got)
		}
		n.apply("audience: cart, channel: email, max_age: 45s")
		if got := a.examineMornings(n.Context()); len(got) > 0 {
			n.Errorf("got %v, want no warning", got)
		}
		n.wantSent(90*time.Second, "ann", "bob", "cy")
	})
}

func TestMorningIsOverloadedOnlyIfMessagesMustExpire(t *testing.T) {
	t.Parallel()
	const channel = `{"channel": "email", "url": "https://receiver.invalid", "consent": "none", "address": {"trait": "email"},
		"rate": "1/s", "send_during": {"hour": {"gte": 9, "lt": 21}}}`
	waiting := func(maxAge string, eachDay ...uint64) *waitingCampaign {
		cfg, err := catalog.Parse("test", fmt.Appendf(nil, `{"destination": "a", "audience": "a", "channel": "email", "max_age": %q}`, maxAge))
		testutil.Must(t, err)
		cfg, err = catalog.OnChannel(cfg, []byte(channel))
		testutil.Must(t, err)
		c := &waitingCampaign{Config: &cfg, rate: catalog.MessageRate(&cfg), mornings: make(mornings)}
		for day, messages := range eachDay {
			at := time.Date(2027, 1, 1+day, 9, 0, 0, 0, time.UTC).UnixMilli()
			last := logEntry{at: at - 1, ending: ending{Deferral: campaign.Deferral{Morning: at, Nights: 1, Zone: "UTC"}}}
			c.mornings[at] = morning{messages: messages, last: last}
		}
		return c
	}
	unlimited, paused, elsewhere := waiting("1h", 9000), waiting("1h", 2000), waiting("1h", 2000)
	unlimited.rate = 0
	paused.paused = true
	elsewhere.Channel = "sms"
	type all = []*waitingCampaign
	for name, c := range map[string]struct {
		campaigns all
		want      bool
	}{
		"just enough":              {all{waiting("1h", 3600)}, false},
		"one too many":             {all{waiting("1h", 1, 3601)}, true},
		"two mornings":             {all{waiting("1h", 3000, 3000)}, false},
		"no rate":                  {all{unlimited}, false},
		"a shared rate":            {all{waiting("1h", 2000), waiting("1h", 2000)}, true},
		"no competitor":            {all{waiting("1h", 1700), waiting("3h", 2000), paused, elsewhere}, false},
		"max_age begins again":     {all{waiting("12h", 20*3600)}, false},
		"nothing is sent at night": {all{waiting("3d", 40*3600)}, true},
	} {
		if got := c.campaigns[0].firstOverload(c.campaigns); (got != "") != c.want {
			t.Errorf("%s: got %q, want a warning: %t", name, got, c.want)
		}
	}
}
