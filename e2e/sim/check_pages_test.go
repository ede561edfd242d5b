package sim

import (
	"flag"
	"testing"
)

var pagesFlag = flag.Uint64("pages", 6, "how many seeds each case of TestPages runs")

func TestPages(t *testing.T) {
	first, n := *firstFlag, *pagesFlag
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	for name, cfg := range map[string]Config{"faults": {}, "merges": {SignIns: true}, "upgrade": {Upgrade: UpgradeDrained}} {
		t.Run(name, func(t *testing.T) {
			cfg.Pages, cfg.Language, cfg.Trace = true, drawn(), *seedFlag >= 0 && testing.Verbose()
			faults := make(map[string]int)
			for _, r := range runSeeds(first, n, cfg) {
				add(faults, r.report.Faults)
				if r.report.Red() {
					t.Errorf("seed %d: %v\n%s%s", r.seed, r.report.Err, r.report.Trace, lines(r.report.Differences))
				}
			}
			t.Logf("%d pages", faults["page served"])
			checkCovered(t, "fault", faults, []string{"page served", "crash"})
		})
	}
}
