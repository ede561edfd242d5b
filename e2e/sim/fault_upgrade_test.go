package sim

import (
	"flag"
	"testing"
)

var upgradesFlag = flag.Int("upgrades", 30, "seeds of TestUpgrades, for each way")

// TestUpgrades has owners of a later evaluation version take over, amid all other faults. If their
// predecessors were drained, the auditor checks each transition.
func TestUpgrades(t *testing.T) {
	first, n := *firstFlag, uint64(*upgradesFlag)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	for name, way := range map[string]Upgrade{"drained": UpgradeDrained, "killed": UpgradeKilled} {
		t.Run(name, func(t *testing.T) {
			faults := make(map[string]int)
			red, transitions := 0, 0
			for _, r := range runSeeds(first, n, Config{Language: drawn(), Upgrade: way, Trace: *seedFlag >= 0 && testing.Verbose()}) {
				add(faults, r.report.Faults)
				transitions += r.report.Transitions
				if r.report.Trace != "" {
					t.Log("\n" + r.report.Trace)
				}
				if r.report.Red() {
					if red++; red <= 10 {
						t.Errorf("seed %d: %v\n%s", r.seed, r.report.Err, lines(r.report.Differences))
					}
				}
			}
			t.Logf("%d seeds, %d red, %d transitions", n, red, transitions)
			t.Log("faults and what they led to:\n" + table(faults))
			if *seedFlag < 0 {
				checkCovered(t, "fault", faults, []string{"upgrade", "crash during an upgrade", "transition by an upgrade"})
			}
		})
	}
}
