//go:build life

package life

import (
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/ops/workload"
)

const (
	// A day of erasures has erasuresPerDay calls, for usersPerErasure customers each.
	erasuresPerDay  = 100
	usersPerErasure = 10
)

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
		out, command := in.run(append([]string{"forget", "--json"}, keys...)...)
		confirmed = append(confirmed, in.cpu()-before+command)
		if found := strings.Count(out, `"found":true`); found != len(keys) {
			in.b.Fatalf("%s: erased users: got %d, want %d\n%s", in.name, found, len(keys), out)
		}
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
