//go:build life

package life

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/ops/workload"
)

const (
	// A day of erasures has erasuresPerDay calls, for usersPerErasure customers each.
	erasuresPerDay  = 100
	usersPerErasure = 10

	// The larger installation of BenchmarkErasure has growth times the log and users, and may take growthCostMax times
	// the CPU. Each makes growthCalls erasures.
	growth, growthCostMax = 10, 2
	growthCalls           = 5
)

var erasureVisitors = flag.Int("life.erasure-visitors", 40_000, "visitors of the smaller installation in BenchmarkErasure; it has 1.5 times as many customers")

// BenchmarkErasure compares the CPU time until an erasure is confirmed at two sizes. Use -benchtime 1x.
func BenchmarkErasure(b *testing.B) {
	if *erasureVisitors < visitorsMin {
		b.Fatalf("-life.erasure-visitors: got %d, want at least %d", *erasureVisitors, visitorsMin)
	}
	binary := build(b, root)
	for b.Loop() {
		small := confirmationCost(b, binary, *erasureVisitors)
		large := confirmationCost(b, binary, growth**erasureVisitors)
		ratio := large.Seconds() / small.Seconds()
		b.ReportMetric(small.Seconds(), "cpu-s/small")
		b.ReportMetric(large.Seconds(), "cpu-s/large")
		b.ReportMetric(ratio, "ratio")
		b.Logf("the ratio is %.2f; the target is at most %d", ratio, growthCostMax)
	}
}

// confirmationCost returns the median CPU time of erasures in a shop whose log has all its customers' traits and a day's
// visits. Each call erases five customers and five anonymous visitors, from all over the log.
func confirmationCost(b *testing.B, binary string, visitors int) time.Duration {
	in := install(b, "this build", binary, shopOf(visitors, 0).Customers())
	t := drawTraffic(b, visitors, 1)
	in.beginDay()
	in.visit(t)
	anonymous := slices.Sorted(maps.Keys(t.anonymous))
	var costs []time.Duration
	for call := range growthCalls {
		const pairs = usersPerErasure / 2
		var keys []string
		for pair := range pairs {
			const shares = growthCalls*pairs + 1
			share := 1 + call + pair*growthCalls
			keys = append(keys, workload.CustomerID(in.customers*share/shares), anonymous[len(anonymous)*share/shares])
		}
		cost, _ := in.forget(keys)
		costs = append(costs, cost)
		in.checkpoint()
	}
	b.Logf("%d customers and %d visitors: %v", in.customers, len(anonymous), costs)
	in.stop(syscall.SIGTERM)
	return median(costs)
}

// forget erases stored users. It returns the CPU time of node and command until that returns, and the command's share.
func (in *installation) forget(keys []string) (both, command time.Duration) {
	before := in.cpu()
	out, command := in.run(append([]string{"forget", "--json"}, keys...)...)
	both = in.cpu() - before + command
	if found := strings.Count(out, `"found":true`); found != len(keys) {
		in.b.Fatalf("%s: erased users: got %d, want %d\n%s", in.name, found, len(keys), out)
	}
	return both, command
}

// erasureCost is the CPU time of erasures, in the node and the command.
type erasureCost struct {
	confirmed time.Duration // until the command returns; the median
	day       time.Duration
}

// measureErasures makes the first calls of a day of erasures. The day's cost is theirs, with the rewrites that follow
// each, scaled to all calls. The next day's purge and rewrite are added, because a build may put work off until then.
func (in *installation) measureErasures(calls int) erasureCost {
	in.beginDay()
	in.rewrite() // so that no call is charged with the daily work
	var (
		confirmed []time.Duration
		total     time.Duration
		erasedAt  = map[string]time.Time{}
	)
	for call := range calls {
		in.skip(24 * time.Hour / erasuresPerDay)
		var keys []string
		for i := range usersPerErasure {
			key := workload.CustomerID(in.customers - 1 - call*usersPerErasure - i) // the first have all the sign-ins and orders
			keys = append(keys, key)
			erasedAt[key] = in.now()
		}
		before := in.cpu()
		cost, command := in.forget(keys)
		confirmed = append(confirmed, cost)
		in.checkpoint()
		in.probe("rewrite", nil)
		in.probe("follow", nil)
		total += in.cpu() - before + command
	}
	in.fireDeadlines(in.now().Add(dayLength))
	before := in.cpu()
	in.purge()
	in.rewrite()
	deferred := in.cpu() - before
	for key, at := range erasedAt {
		if seq := in.snapshotSeq(key); seq != 0 {
			in.b.Fatalf("%s: the erased %s: got a snapshot at %d, want none", in.name, key, seq)
		}
		in.checkNothingBefore(layout.Stream(in.partitionOf(key)), at)
	}
	return erasureCost{confirmed: median(confirmed), day: total*erasuresPerDay/time.Duration(calls) + deferred}
}
