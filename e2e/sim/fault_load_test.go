package sim

import (
	"flag"
	"testing"

	"github.com/usher-audiences/usher/e2e/generate"
)

// loadsCovered is from how many seeds on TestLoads must have met each kind of load.
const loadsCovered = 20

var loadsFlag = flag.Int("loads", 1, "seeds of TestLoads, for each kind of run")

// TestLoads is the simulation with rules that read models, and with loads at random steps among all other faults.
func TestLoads(t *testing.T) {
	t.Parallel()
	first, n := *firstFlag, uint64(*loadsFlag)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	runs := map[string]Config{"users": {Language: generate.Whole}, "sign-ins": {Language: generate.Whole, SignIns: true}}
	if n > 1 || *seedFlag >= 0 { // the shortest run leaves these out
		runs["entities"] = Config{SignIns: true, Entities: true}
		runs["imports"] = Config{Language: generate.Whole, Imports: true}
	}
	for name, cfg := range runs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg.Models, cfg.Trace = true, *seedFlag >= 0 && testing.Verbose()
			faults := make(map[string]int)
			for _, r := range runSeeds(first, n, cfg) {
				add(faults, r.report.Faults)
				if r.report.Red() {
					t.Errorf("seed %d: %v\n%s%s", r.seed, r.report.Err, lines(r.report.Differences), r.report.Trace)
				}
			}
			t.Log("\n" + table(faults))
			checkCovered(t, "fault", faults, []string{"load of new columns", "load that is news"})
			if n >= loadsCovered {
				checkCovered(t, "fault", faults, []string{
					"silent load", "load amid a change of rules", "user skipped by a load", "transition by news", "crash",
					"stop ahead of a change", "key erased", "forgotten key came back", "snapshot of an earlier revision loaded",
				})
			}
		})
	}
}

// In this seed, a scan reads a snapshot that lacks the preceding edit. Before its batch arrives, the user gets that
// edit and the load, is saved, and leaves the memory.
func TestLoadSkipsAUserWhoWasSavedDuringItsScan(t *testing.T) {
	t.Parallel()
	r := guarded(Config{Seed: 79, Language: generate.Whole, Models: true})
	if r.Red() {
		t.Fatalf("%v\n%s", r.Err, lines(r.Differences))
	}
	checkCovered(t, "fault", r.Faults, []string{"user saved during a load's scan"})
}

// In this seed, a change backfills another scope's condition over a span so short that it takes a stranger for an
// order's owner. The order must still get the backfill of its own conditions.
func TestShortSpanOfAnotherScopeSparesAnOrdersBackfill(t *testing.T) {
	t.Parallel()
	if r := guarded(Config{Seed: 12, SignIns: true, Entities: true, Models: true}); r.Red() {
		t.Fatalf("%v\n%s", r.Err, lines(r.Differences))
	}
}
