package destination

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/destination/preset"
)

// threeNodes returns a campaign of one channel on each of three nodes, whose announcements take a millisecond.
func threeNodes(t *testing.T, rate float64) []*rig {
	t.Helper()
	rates, rigs := make([]*channelRate, 3), make([]*rig, 3)
	for i := range rates {
		rates[i] = &channelRate{claims: map[string]time.Time{}, publish: func(a announcement) {
			a.Node = fmt.Sprint(i)
			for _, other := range []*channelRate{rates[(i+1)%3], rates[(i+2)%3]} {
				time.AfterFunc(time.Millisecond, func() { other.hear(time.Now(), a) })
			}
		}}
		cfg := storedConfig(preset.Config{Mode: preset.Trigger, Policy: &preset.Policy{}})
		cfg.rate = rates[i]
		rigs[i] = newRig(t, cfg, preset.Limits{Rate: rate}, always(http.StatusOK))
		rigs[i].filter.recipient = func(_ context.Context, r RecipientRequest) (*Recipient, error) {
			if r.Key[0] == 'x' {
				return &Recipient{Skip: SkipExcluded}, nil
			}
			return &Recipient{}, nil
		}
	}
	return rigs
}

func TestNodesTogetherUseAChannelsWholeRate(t *testing.T) {
	t.Parallel()
	const rounds, perRound = 20, 12
	for name, c := range map[string]struct {
		backlogs   int    // how many nodes have one
		occasional string // the others get one such user in each round
		least      int    // requests of each node with a backlog
	}{
		"one backlog":                    {1, "", 235},
		"two backlogs":                   {2, "", 115},
		"three backlogs":                 {3, "", 75},
		"beside occasional messages":     {1, "user", 195},
		"beside entries that are unsent": {1, "x", 235},
	} {
		for _, round := range []time.Duration{time.Second, 20 * time.Second} {
			t.Run(fmt.Sprint(name, " per ", round), func(t *testing.T) {
				simulate(t, func(t *testing.T) { wantWholeRate(t, round, rounds, perRound, c.backlogs, c.occasional, c.least) })
			})
		}
	}
}

func wantWholeRate(t *testing.T, round time.Duration, rounds, perRound, backlogs int, occasional string, least int) {
	t.Helper()
	nodes := threeNodes(t, float64(perRound)/round.Seconds())
	for _, r := range nodes[:backlogs] {
		r.toggleMany("user", 2*rounds*perRound)
	}
	total := 0
	for i := range rounds {
		for _, r := range nodes[backlogs:] {
			if occasional != "" {
				r.toggle(fmt.Sprint(occasional, i))
			}
		}
		pass(round)
		before := total
		total = 0
		for _, r := range nodes {
			requests, _ := r.seen()
			total += requests
		}
		if got := total - before; got > perRound+len(nodes) {
			t.Errorf("requests in round %d: got %d, want at most %d and one for each node", i, got, perRound)
		}
	}
	if want := rounds * perRound; total < want-5 || total > want+len(nodes) {
		t.Errorf("requests: got %d, want about %d", total, want)
	}
	for i, r := range nodes[:backlogs] {
		if got, _ := r.seen(); got < least {
			t.Errorf("requests of node %d: got %d, want at least %d", i, got, least)
		}
	}
}

func TestSlotIsDatedAtTheEntryWithinATenthOfThePeriod(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for age, want := range map[time.Duration]time.Duration{
		-time.Minute: 10 * time.Hour, time.Minute: 10*time.Hour - time.Minute, 5 * time.Hour: 9 * time.Hour,
	} {
		r := RecipientRequest{Entered: now.Add(-age), Policy: &preset.Policy{Within: 10 * time.Hour}}
		if got := time.Duration(r.SlotUntil(now)-now.UnixMilli()) * time.Millisecond; got != want {
			t.Errorf("the slot of an entry that is %v old: got %v, want %v", age, got, want)
		}
	}
}
