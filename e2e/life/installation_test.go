//go:build life

package life

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

const (
	// visitsMax bounds the time that a day's visits take.
	visitsMax = 30 * time.Minute
	// dayLength is the interval between two days' visits. It leaves time for yesterday's windows of 24 hours to
	// end first, so that each deadline has its own phase.
	dayLength = 24*time.Hour + visitsMax
	// evening is the time after a day's visits at which their sessions have ended.
	evening = visitsMax + 30*time.Minute

	cartAudience = "added-to-cart"
	// dormant is a user who sends nothing, so only a rewrite stores their snapshot again.
	dormant = "dormant"
)

// A phase is a part of a day with its own CPU time.
type phase string

const (
	visiting  phase = "visits"
	deadlines phase = "deadlines"
	purging   phase = "purges"
	rewriting phase = "rewrites"
	between   phase = "between phases" // idling, and work that no phase has waited for
	checking  phase = "checks"         // the benchmark's own reads
)

// installation is a shop, or an empty installation that has the same days without traffic.
type installation struct {
	process
	customers int
	began     time.Time // day 0, by the node's clock

	days      []dayCost // from day 0
	accounted time.Duration
	dormantAt uint64 // the sequence of that user's snapshot
}

// dayCost is what a day has taken.
type dayCost struct {
	cpu       map[phase]time.Duration
	rewritten bool // the dormant user's snapshot
}

func install(b *testing.B, name, binary string, customers int) *installation {
	in := &installation{customers: customers}
	in.process = process{b: b, name: name, binary: binary, data: b.TempDir(), clock: program.NewClock(b)}
	in.start(sparseProfile)
	file := filepath.Join(b.TempDir(), "shop.yaml")
	in.must(os.WriteFile(file, []byte(aged.Definitions), 0o600))
	in.run("apply", "--yes", file)
	in.must(in.client.UpdateTraits(b.Context(), dormant, map[string]any{"plan": "free"}))
	for i := range customers {
		in.must(in.client.UpdateTraitsRawAsync(b.Context(), usher.UserKey(workload.CustomerID(i)), workload.CustomerTraits(i)))
	}
	in.must(in.client.Flush(b.Context()))
	in.checkpoint()
	in.began = in.now()
	in.dormantAt = in.snapshotSeq(dormant)
	in.days = []dayCost{{cpu: map[phase]time.Duration{}}}
	return in
}

func (in *installation) today() *dayCost { return &in.days[len(in.days)-1] }

func (in *installation) morning() time.Time {
	return in.began.Add(time.Duration(len(in.days)-1) * dayLength)
}

// account charges the CPU time since the last call to a phase.
func (in *installation) account(p phase) {
	total := in.cpu()
	in.today().cpu[p] += total - in.accounted
	in.accounted = total
}

// during runs a phase, which ends when the local copy has followed what it stored.
func (in *installation) during(p phase, work func()) {
	in.account(between)
	work()
	in.probe("follow", nil)
	in.account(p)
}

// liveDay runs the next day, and returns the members after its visits.
func (in *installation) liveDay(t *traffic) memberships {
	in.beginDay()
	members := in.visit(t)
	in.purge()
	in.rewrite()
	return members
}

// beginDay ends yesterday's windows.
func (in *installation) beginDay() {
	in.days = append(in.days, dayCost{cpu: map[phase]time.Duration{}})
	in.fireDeadlines(in.morning())
}

// visit sends a day's traffic, and ends its sessions. It returns the members in between.
func (in *installation) visit(t *traffic) memberships {
	in.during(visiting, func() {
		for _, wave := range t.waves {
			if len(wave) > 0 {
				in.must(workload.Publish(in.b.Context(), workload.Async(in.client), wave))
				in.checkpoint()
			}
		}
	})
	if took := in.now().Sub(in.morning()); took > visitsMax {
		in.b.Fatalf("%s: the day's visits: got %v on the shifted clock, want at most %v; use fewer visitors", in.name, took, visitsMax)
	}
	members := in.members()
	in.account(checking)
	in.fireDeadlines(in.morning().Add(evening))
	return members
}

func (in *installation) fireDeadlines(until time.Time) {
	in.during(deadlines, func() {
		in.skipTo(until)
		in.awaitDeadlines()
		in.checkpoint()
	})
}

// purge deletes what has expired from the logs, the snapshots and the transitions.
func (in *installation) purge() {
	in.during(purging, func() { in.probe("purge", nil) })
}

// rewrite rewrites the shards that are due.
func (in *installation) rewrite() {
	in.during(rewriting, func() { in.probe("rewrite", nil) })
	seq := in.snapshotSeq(dormant)
	in.today().rewritten = seq != in.dormantAt
	in.dormantAt = seq
}

// memberships holds the sorted members of each audience.
type memberships map[usher.AudienceKey][]string

// members reads the stored memberships. It leaves out the live visitors, whose number depends on timing.
func (in *installation) members() memberships {
	all := memberships{}
	for _, audience := range []usher.AudienceKey{"ordered", "pro-plan", "pro-shopper", cartAudience} {
		entries, err := in.client.Members(in.b.Context(), audience)
		in.must(err)
		var keys []string
		for i := range entries {
			if key := string(entries[i].Key); !strings.HasPrefix(key, livePrefix) {
				keys = append(keys, key)
			}
		}
		all[audience] = keys
	}
	return all
}

// checkMembers fails unless each audience of want has exactly those members.
func (in *installation) checkMembers(got, want memberships, source string) {
	for audience, keys := range want {
		if !slices.Equal(got[audience], keys) {
			in.b.Fatalf("%s, day %d: the members of %s differ from %s: got %d, want %d",
				in.name, len(in.days)-1, audience, source, len(got[audience]), len(keys))
		}
	}
}
