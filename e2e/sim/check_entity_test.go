package sim

import (
	"flag"
	"testing"
)

var entitiesFlag = flag.Int("entities", 20, "seeds of TestEntities")

// TestEntities is the simulation with entities beside identity merges.
func TestEntities(t *testing.T) {
	first, n := *firstFlag, uint64(*entitiesFlag)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	faults, red := make(map[string]int), 0
	for _, r := range runSeeds(first, n, Config{SignIns: true, Entities: true, Trace: *seedFlag >= 0 && testing.Verbose()}) {
		if add(faults, r.report.Faults); r.report.Trace != "" {
			t.Log("\n" + r.report.Trace)
		}
		if r.report.Red() {
			if red++; red <= 10 {
				t.Errorf("seed %d: %v\n%s", r.seed, r.report.Err, lines(r.report.Differences))
			}
		}
	}
	t.Logf("%d seeds, %d red\n%s", n, red, table(faults))
	if *seedFlag < 0 {
		checkCovered(t, "fault", faults, []string{
			"crash", "two owners", "transfer stored again", "transfer delayed", "message: duplicate messageId",
			"copy judged by the auditor", "entity's transition judged by the auditor", "entity's transition by rule_changed",
			"owner replaced", "owner erased with a copy in flight", "entity erased with its owner",
			"user erased with a merged id's entities",
		})
	}
}

// TestEntitiesInRareRuns has a reused order id after its expiry (58), and the removal of created_by while a copy is in
// transit (94, 126) or before a backfill (135). In 94 the entity notifies its owner, and is then erased. In 126 the
// notice arrives after a further sign-in, which then decides whose the entity is.
//
// In 100 a superseded owner refuses an erasure at rest, and in 398 a draining one does.
//
// In 236 created_by is removed while a copy is in transit, and its sender is erased before the entity's notice arrives.
//
// In 148 a key claims an expired order again while it still lists the order. The key's first write and its claim are
// merged into different users, and only the claim's user is erased.
func TestEntitiesInRareRuns(t *testing.T) {
	t.Parallel()
	for _, seed := range []uint64{58, 94, 100, 126, 135, 148, 236, 398} {
		if r := guarded(Config{Seed: seed, SignIns: true, Entities: true}); r.Red() {
			t.Errorf("seed %d: %v\n%s", seed, r.Err, lines(r.Differences))
		}
	}
}
