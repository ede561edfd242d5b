package measure

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

var campaigns = flag.Int("campaigns", 60, "seeded campaigns in each of the TestCampaigns tests; the full proof has 1000")

const (
	day            = int64(24 * time.Hour / time.Millisecond)
	campaignPeople = 300
	campaignEnd    = audience.TestStart + 200*day
	expiry         = 30 * day
	baseRate       = 0.2
	orderMean      = 60 // revenue
)

// campaign describes how simulated people behave. Each starts a checkout as an anonymous visitor.
// The effects apply to those whose visit gave an entry, as a page would see it.
type campaign struct {
	effect       float64 // on the probability of an order
	signIns      float64 // the probability of signing in
	signInEffect float64
	twoDevices   float64 // the probability of also starting a checkout as the user, elsewhere
}

type message struct {
	ingested int64
	body     string
}

// messages returns what a person does after the checkout at an instant. Orders lie before, inside
// and after the goal window. Sign-ins may follow the visitor's expiry, and a third of the
// messages are up to 20 days late.
func (c campaign) messages(random *rand.Rand, person int, at int64, treated float64) (out []message) {
	visitor, user := fmt.Sprintf(`"anonymousId":"a%d"`, person), fmt.Sprintf(`"userId":"u%d"`, person)
	signedIn := membership.Never
	add := func(occurred int64, fields string) {
		ingested := max(occurred, at)
		if random.IntN(3) == 0 {
			ingested += random.Int64N(20 * day)
		}
		out = append(out, message{ingested, fmt.Sprintf(`{%s,"timestamp":%q}`, fields, membership.FormatTime(occurred))})
	}
	order := func(occurred int64) {
		id := visitor
		if occurred > signedIn {
			id = user
		}
		add(occurred, fmt.Sprintf(`%s,"event":"Order Completed","properties":{"total":%d}`, id, orderMean-40+random.IntN(81)))
	}
	if random.Float64() < c.signIns+treated*c.signInEffect {
		signedIn = at + 1 + random.Int64N([]int64{day, 10 * day, 90 * day}[random.IntN(3)])
		add(signedIn, `"type":"identify",`+visitor+","+user)
	}
	if random.Float64() < c.twoDevices {
		add(at+random.Int64N(3*day), user+`,"event":"Checkout Started"`)
	}
	if random.Float64() < baseRate+treated*c.effect {
		order(at + 1 + random.Int64N(7*day-1))
	}
	for _, outside := range []int64{at - random.Int64N(day), at + 7*day + random.Int64N(day)} {
		if random.IntN(10) == 0 {
			order(outside)
		}
	}
	slices.SortStableFunc(out, func(a, b message) int { return cmp.Compare(a.ingested, b.ingested) })
	return out
}

// run steps real sessions through a campaign, and reports on the snapshots that a purge leaves.
// It also returns how many enrolled users had expired.
func (c campaign) run(t *testing.T, seed int) (report *Report, expired int) {
	d := parse(t, fmt.Sprintf(`
audience: checkout
when: {event: Checkout Started, within: 1d}
holdout: {percent: 30, salt: "%d"}
goal: {event: Order Completed, within: 7d, sum: total}`, seed))[0]
	set, err := rules.Compile(1, []audience.Versioned{{Definition: d, Version: 1}})
	if err != nil {
		t.Fatal(err)
	}
	random, collected := rand.New(rand.NewPCG(uint64(seed), 1)), newCollector(d)
	for person := range campaignPeople {
		treated, seq := 0.0, uint64(0)
		run := dryrun.New(set, session.Config{Forget: audience.Millis(expiry)}, func(*membership.Published) { treated = 1 })
		apply := func(m message) {
			seq++
			if err := run.Apply(dryrun.Message{Kind: rules.EventInput, At: m.ingested, Seq: seq, Body: []byte(m.body)}); err != nil {
				t.Fatal(err)
			}
		}
		at := audience.TestStart + random.Int64N(10*day)
		apply(message{at, fmt.Sprintf(`{"anonymousId":"a%d","event":"Checkout Started"}`, person)})
		for _, m := range c.messages(random, person, at, treated) {
			apply(m)
		}
		if err := run.Advance(campaignEnd); err != nil {
			t.Fatal(err)
		}
		run.Sessions(func(s *session.Session) {
			if s.RetentionStart() > campaignEnd-expiry {
				collected.add(s.Key(), s.Encode(nil))
			}
			if s.Enrollments() != nil && s.LastRenewal() == 0 {
				expired++
			}
		})
	}
	return collected.report(time.UnixMilli(campaignEnd)), expired
}

// check runs the campaigns, and expects intervals that miss the true effect 5% of the time, and
// estimates whose mean is that effect. The tolerance is 2 points for 1,000 campaigns.
func (c campaign) check(t *testing.T) {
	var missed, revenueMissed, mixed, expired int
	var estimates sample
	for seed := range *campaigns {
		r, n := c.run(t, seed)
		if people := r.Treated.Closed + r.HeldOut.Closed; people < campaignPeople || c.twoDevices == 0 && people != campaignPeople {
			t.Fatalf("campaign %d counts %d of %d people", seed, people, campaignPeople)
		}
		if d := r.RateDifference; d.Low > c.effect || d.High < c.effect {
			missed++
		}
		if d := r.RevenueDifference; d != nil && (d.Low > c.effect*orderMean || d.High < c.effect*orderMean) {
			revenueMissed++
		}
		estimates.add(r.RateDifference.Estimate)
		mixed, expired = mixed+r.Mixed, expired+n
	}
	n := float64(*campaigns)
	t.Logf("%d campaigns: %.1f%% of rate intervals and %.1f%% of revenue intervals miss the effect %v; mean estimate %.4f; %d mixed and %d expired users",
		*campaigns, 100*float64(missed)/n, 100*float64(revenueMissed)/n, c.effect, estimates.mean, mixed, expired)
	for _, misses := range []int{missed, revenueMissed} {
		if math.Abs(float64(misses)/n-0.05) > 0.02*math.Sqrt(1000/n) {
			t.Errorf("%d intervals miss the effect", misses)
		}
	}
	if math.Abs(estimates.mean-c.effect) > 3*math.Sqrt(estimates.meanVariance()) {
		t.Error("the estimate is biased")
	}
	if expired == 0 || (mixed > 0) != (c.twoDevices > 0) {
		t.Error("the campaigns lack the cases that they are for")
	}
}

func TestCampaignsWithoutEffect(t *testing.T) {
	t.Parallel()
	campaign{signIns: 0.5, twoDevices: 0.2}.check(t)
}

func TestCampaignsWithEffectAndExpiringVisitors(t *testing.T) {
	t.Parallel()
	campaign{effect: 0.15, signIns: 0.3}.check(t)
}

func TestCampaignsThatOnlyRaiseSignIns(t *testing.T) {
	t.Parallel()
	campaign{signIns: 0.1, signInEffect: 0.7}.check(t)
}
