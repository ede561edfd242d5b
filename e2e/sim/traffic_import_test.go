package sim

import (
	"flag"
	"testing"

	"github.com/usher-audiences/usher/e2e/generate"
)

var importsFlag = flag.Int("imports", 8, "seeds of TestImports")

// TestImports is the simulation with overlapping and interrupted imports among the messages.
func TestImports(t *testing.T) {
	t.Parallel()
	first, n := *firstFlag, uint64(*importsFlag)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	faults := make(map[string]int)
	for _, r := range runSeeds(first, n, Config{Language: generate.Whole, Imports: true}) {
		if add(faults, r.report.Faults); r.report.Red() {
			t.Errorf("seed %d: %v\n%s", r.seed, r.report.Err, lines(r.report.Differences))
		}
	}
	if faults["imported entry"] == 0 && *seedFlag < 0 {
		t.Error("no import caused an entry")
	}
}
