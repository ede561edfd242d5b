//go:build life

package life

import (
	"flag"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/ops/workload"
)

var (
	visitors = flag.Int("life.visitors", 5000, "visitors a day")
	base     = flag.String("life.base", "e60301b4", "the commit to compare with; the default is 0.4.0")
	erasures = flag.Int("life.erasures", 3, "how many of a day's 100 erasures are made; their cost is scaled to all")
)

const (
	// days is the age at which an installation is measured. Its last steadyDays purge a day's visitors each.
	days       = 40
	steadyDays = days - anonymousDays
	// visitorsMin gives the customers for a whole day of erasures, and every log a message on each day.
	visitorsMin = 700
)

// contender is a build with its installations and results.
type contender struct {
	shop, empty         *installation
	stored, storedEmpty footprint
	latencies           latencies
	erasures            erasureCost
}

// BenchmarkLife compares this build with another commit. Use -benchtime 1x.
func BenchmarkLife(b *testing.B) {
	if *visitors < visitorsMin {
		b.Fatalf("-life.visitors: got %d, want at least %d", *visitors, visitorsMin)
	}
	if *erasures < 1 || *erasures > erasuresPerDay {
		b.Fatalf("-life.erasures: got %d, want 1 to %d", *erasures, erasuresPerDay)
	}
	source := checkOut(b, *base)
	baseBinary, binary := build(b, source), build(b, root)
	for b.Loop() {
		c := comparison{b: b, base: newContender(b, *base, baseBinary), this: newContender(b, "this build", binary)}
		c.age()
		c.measureFootprints()
		c.measureLatencies()
		for _, each := range c.both() {
			each.erasures = each.shop.measureErasures(*erasures)
			each.shop.stop(syscall.SIGTERM)
		}
		if !b.Failed() {
			c.report(os.Stdout)
		}
	}
}

func newContender(b *testing.B, name, binary string) *contender {
	return &contender{
		shop:  install(b, name, binary, shopOf(*visitors, 0).Customers()),
		empty: install(b, name+", empty", binary, 0),
	}
}

// comparison is one run of two builds.
type comparison struct {
	b          *testing.B
	base, this *contender
	history    []*traffic // from day 0, which has none
}

func (c *comparison) both() []*contender { return []*contender{c.base, c.this} }

// age brings all installations to their steady state.
func (c *comparison) age() {
	c.history = []*traffic{{}}
	for range days {
		c.nextDay(func(each *contender, t *traffic) memberships {
			each.empty.liveDay(&traffic{})
			return each.shop.liveDay(t)
		})
	}
}

// nextDay has each build live a day, and checks the members that result.
func (c *comparison) nextDay(live func(*contender, *traffic) memberships) {
	began, day := time.Now(), len(c.history)
	t := drawTraffic(c.b, *visitors, day)
	c.history = append(c.history, t)
	want := live(c.base, t)
	got := live(c.this, t)
	c.base.shop.checkMembers(want, memberships{cartAudience: t.carts}, "today's carts")
	c.this.shop.checkMembers(got, want, "those of "+*base)
	for audience, keys := range got {
		if len(keys) == 0 {
			c.b.Fatalf("day %d: members of %s: got none, want some", day, audience)
		}
	}
	t.waves = [wavesMax][]workload.Event{} // the history needs only the keys
	fmt.Fprintf(os.Stderr, "day %d took %v\n", day, time.Since(began).Round(time.Second/10))
}

func (c *comparison) measureFootprints() {
	for _, each := range c.both() {
		each.stored, each.storedEmpty = each.shop.measureRunning(), each.empty.measureRunning()
		each.shop.checkSteady(c.history)
	}
	for _, each := range c.both() {
		each.shop.measureRestarts(&each.stored)
		each.empty.measureRestarts(&each.storedEmpty)
		each.empty.stop(syscall.SIGTERM)
	}
}

// measureLatencies continues until each build has rewritten its shards under live events. Those would distort the CPU
// times of the earlier days.
func (c *comparison) measureLatencies() {
	for len(c.base.latencies.rewrites) == 0 || len(c.this.latencies.rewrites) == 0 {
		if waited := len(c.history) - 1 - days; time.Duration(waited)*dayLength > shardAgeMax {
			c.b.Fatalf("got %d more days without a rewrite by both builds, want at most %v", waited, shardAgeMax)
		}
		c.nextDay(func(each *contender, t *traffic) memberships { return each.shop.measureLatency(t, &each.latencies) })
	}
}
