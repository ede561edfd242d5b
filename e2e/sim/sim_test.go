package sim

import (
	"flag"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/generate"
)

// The default numbers of seeds reach every kind of fault. A shorter run may miss one, so it does not check that.
const (
	seedsDefault = 100
	linksDefault = 60
)

var (
	seedsFlag  = flag.Int("seeds", seedsDefault, "seeds of TestSimulation")
	firstFlag  = flag.Uint64("first", 1, "the first of the seeds")
	linksFlag  = flag.Int("links", linksDefault, "seeds of TestSignIns")
	lossesFlag = flag.Int("losses", 30, "seeds of TestLosses, for each loss")
	timingFlag = flag.Bool("timing", false, "give every seed schedules and enter_during, instead of each seventh")
	seedFlag   = flag.Int64("seed", -1, "run only this seed; with -v it is traced")
)

// run is one seed's outcome.
type run struct {
	seed   uint64
	report *Report
}

// runSeeds runs seeds on all processors and gives their reports in order.
func runSeeds(first, n uint64, cfg Config) []run {
	out := make([]run, n)
	next := make(chan uint64)
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := range next {
				c := cfg
				c.Seed, c.Timing = first+i, *timingFlag
				out[i] = run{seed: c.Seed, report: guarded(c)}
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	workers.Wait()
	return out
}

// guarded is Run with a panic turned into a failure of the seed.
func guarded(cfg Config) (r *Report) {
	defer func() {
		if p := recover(); p != nil {
			stack := make([]byte, 4096)
			r = &Report{Err: fmt.Errorf("panic: %v\n%s", p, stack[:runtime.Stack(stack, false)])}
		}
	}()
	return Run(cfg)
}

func TestSimulation(t *testing.T) {
	first, n := *firstFlag, uint64(*seedsFlag)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	faults, kinds := make(map[string]int), make(map[string]int)
	var red, transitions, byTime, messages int
	for _, r := range runSeeds(first, n, Config{Language: drawn(), Trace: *seedFlag >= 0 && testing.Verbose()}) {
		add(faults, r.report.Faults)
		add(kinds, r.report.Kinds)
		transitions += r.report.Transitions
		byTime += r.report.ByTime
		messages += r.report.Messages
		if r.report.Trace != "" {
			t.Log("\n" + r.report.Trace)
		}
		if r.report.Red() {
			if red++; red <= 10 {
				t.Errorf("seed %d: %v\n%s", r.seed, r.report.Err, lines(r.report.Differences))
			}
		}
	}
	t.Logf("%d seeds, %d red, %d messages, %d transitions, %d by time alone", n, red, messages, transitions, byTime)
	t.Log("faults and what they led to:\n" + table(faults))
	t.Log("conditions:\n" + table(kinds))
	if n >= seedsDefault {
		checkCovered(t, "fault", faults, faultKinds())
		checkCovered(t, "result", faults, saleKinds())
	}
	if n >= kindsMin {
		checkCovered(t, "condition", kinds, conditionKinds())
	}
}

// kindsMin is from how many seeds on every kind of condition must have been
// drawn.
const kindsMin = 150

// faultKinds must all have happened in a run of many seeds.
func faultKinds() []string {
	return []string{
		"crash", "crash during recovery", "pause", "two owners", "three owners", "drain", "change of rules",
		"stop ahead of a change", "stop too late to pass a change",
		"deadline omitted", "user skipped by a change", "unrelated events skipped", "snapshot of an earlier revision loaded",
		"the server's clock steps", "a node's clock steps", "slow load", "session unpacked", "panic in a step", "producer retries", "repeated before a change of rules",
		"stale snapshot read from the local copy", "local copy lost", "local copy truncated", "local copy rolled back", "rolled-back record noticed",
		"transition deferred", "transition waits for its turn", "transition expedited", "expiry known only from a purged snapshot", "expiry known only from a final state",
		"write refused", "write delayed", "acknowledgement lost, stored", "acknowledgement lost, not stored",
		"registers compared", "key queried", "key erased", "key erased for good", "slow search for erased messages", "snapshot of a silent key removed", "forgotten key came back", "snapshot damaged", "alarm: snapshot_unusable", "rebuilt from a whole log",
		"dropped after an erasure: events", "dropped after an erasure: traits", "dropped message deleted", "erased key came back", "block lifted", "purge of an erased snapshot lost",
		"exit of an expired visitor", "reading paused", "input replayed", "log replayed", "backfill exceeds its memory", "served messages skipped", "record of a backfill lost",
		"stored backfill continued at its change", "log replayed ahead of a change", "log purged", "snapshots renewed", "alarm: backfill_short",
		"message: late", "message: late by seconds", "message: late by less than idle", "message: duplicate messageId", "message: future timestamp",
		"message: misrouted", "message: not_json", "message: no_key", "message: too_large", "message: too_deep",
		"message: bad_timestamp", "message: bad_number", "message: unknown_type", "message: panic",
	}
}

// conditionKinds must all have been drawn in a run of many seeds.
func conditionKinds() []string {
	out := []string{
		"all", "any", "none", "not", "at_least", "event", "page", "screen", "type", "any event", "names by their beginning", "trait", "everyone", "ci", "since",
		"within session", "within duration", "within lifetime", "within session and duration",
		"hold_for", "linger", "cooldown", "max_entries session", "max_entries day", "max_entries lifetime", "on_session_end exit",
		"active", "paused", "shadow",
	}
	for _, op := range numericOps() {
		out = append(out, "count "+op, "where "+op, "trait "+op)
	}
	for _, op := range append(textOps(), "includes", "includes_any", "includes_all", "before", "after", "within_last", "more_than_ago") {
		out = append(out, "where "+op, "trait "+op)
	}
	if *firstLightFlag {
		return out
	}
	return append(out, wholeKinds()...)
}

func numericOps() []string {
	return []string{"eq", "neq", "gt", "gte", "lt", "lte", "between", "in", "not_in"}
}

func textOps() []string {
	return []string{"exists", "blank", "contains", "not_contains", "starts_with", "ends_with", "matches"}
}

// wholeKinds are those that only the whole language has.
func wholeKinds() []string {
	out := []string{
		"sum", "avg", "min", "max", "distinct", "first", "last", "formula", "where CEL", "context", "audience", "audience not_member", "held", "time", "bucket",
		"weekday", "tz Europe/London", "tz Asia/Kolkata", "tz America/New_York", "tz Australia/Lord_Howe",
		"sequence", "sequence within session", "sequence within duration", "sequence within lifetime", "lasts", "step within", "absent",
		"count per", "sum per", "avg per", "min per", "max per", "distinct per", "groups", "per day", "per week", "per month", "per in the user's zone",
		"steps 1", "steps 2", "steps 3", "steps 4", "numeric exists", "user known", "user anonymous",
	}
	for _, path := range []string{
		"events", "pages", "number", "duration", "age", "idle", "id", "entry.page", "entry.referrer", "device.type",
		"campaign.source", "campaign.medium", "campaign.name", "campaign.term", "campaign.content",
	} {
		out = append(out, "session: "+path)
	}
	for _, op := range numericOps() {
		out = append(out, "numeric "+op, "distinct "+op, "edge "+op, "session "+op, "context "+op, "hour "+op)
	}
	for _, op := range textOps() {
		out = append(out, "edge "+op, "session "+op, "context "+op)
	}
	for _, op := range []string{"includes", "includes_any", "includes_all", "before", "after"} {
		out = append(out, "edge "+op, "context "+op)
	}
	out = append(out, "context within_last", "context more_than_ago")
	for _, op := range []string{
		"eq", "neq", "gt", "gte", "lt", "lte", "contains", "not_contains", "starts_with", "ends_with", "before", "after", "includes",
	} {
		out = append(out, "ref "+op)
	}
	return out
}

func checkCovered(t *testing.T, what string, counts map[string]int, wanted []string) {
	t.Helper()
	for _, kind := range wanted {
		if counts[kind] == 0 {
			t.Errorf("no %s of the kind %q", what, kind)
		}
	}
}

func add(to, from map[string]int) {
	for kind, n := range from {
		to[kind] += n
	}
}

func table(counts map[string]int) string {
	var b strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&b, "%8d %s\n", counts[kind], kind)
	}
	return b.String()
}

// TestSignIns runs seeds with identity merges.
func TestSignIns(t *testing.T) {
	first, n := *firstFlag, uint64(*linksFlag)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	faults := make(map[string]int)
	red := 0
	for _, r := range runSeeds(first, n, Config{SignIns: true, Trace: *seedFlag >= 0 && testing.Verbose()}) {
		add(faults, r.report.Faults)
		if r.report.Trace != "" {
			t.Log("\n" + r.report.Trace)
		}
		if r.report.Red() {
			if red++; red <= 10 {
				t.Errorf("seed %d: %v\n%s", r.seed, r.report.Err, lines(r.report.Differences))
			}
		}
	}
	t.Logf("%d seeds, %d red\n%s", n, red, table(faults))
	if n >= linksDefault {
		checkCovered(t, "fault", faults, []string{
			"transfer", "transfer within a partition", "transfer delayed", "transfer stored again", "mark in the ledger", "mark handed on to the right one", "key erased for good",
			"signed in amid a change of rules", "recalled ahead of a change", "stop ahead of a change", "enrollment judged by the auditor",
			"user flagged by an overdue merge", "sale: announced", "sale: silent echo",
		})
	}
}

// TestSmallEdits runs seeds with many rule changes that skip most users, with and without identity merges.
func TestSmallEdits(t *testing.T) {
	first, n := *firstFlag, uint64(1+*seedsFlag/20)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	faults := make(map[string]int)
	for _, cfg := range []Config{{SmallEdits: true, Language: drawn()}, {SmallEdits: true, SignIns: true}} {
		for _, r := range runSeeds(first, n, cfg) {
			if add(faults, r.report.Faults); r.report.Red() {
				t.Errorf("seed %d, merges %t: %v\n%s", r.seed, cfg.SignIns, r.report.Err, lines(r.report.Differences))
			}
		}
	}
	t.Log("\n" + table(faults))
	if *seedFlag < 0 && *seedsFlag >= seedsDefault {
		checkCovered(t, "fault", faults, []string{"user skipped by a change", "sweep without a scan", "snapshot of an earlier revision loaded"})
	}
}

// TestBlankVisitors runs seeds in which anonymous visitors often expire early, with edits of both sizes and with merges.
func TestBlankVisitors(t *testing.T) {
	first, n := *firstFlag, uint64(1+*seedsFlag/10)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	faults := make(map[string]int)
	for _, cfg := range []Config{{Language: drawn()}, {SmallEdits: true, Language: drawn()}, {SignIns: true}} {
		cfg.Blank, cfg.Trace = true, *seedFlag >= 0 && testing.Verbose()
		for _, r := range runSeeds(first, n, cfg) {
			if r.report.Red() && r.report.Trace != "" {
				t.Log("\n" + r.report.Trace)
			}
			if add(faults, r.report.Faults); r.report.Red() {
				t.Errorf("seed %d, small edits %t, merges %t: %v\n%s", r.seed, cfg.SmallEdits, cfg.SignIns, r.report.Err, lines(r.report.Differences))
			}
		}
	}
	t.Log("\n" + table(faults))
	if *seedFlag < 0 && *seedsFlag >= seedsDefault {
		checkCovered(t, "fault", faults, []string{
			"blank visitor expired", "snapshot of a blank visitor removed", "forgotten key came back", "crash", "change of rules", "user skipped by a change",
		})
	}
}

// TestLosses runs seeds that lose the tail of a stream.
func TestLosses(t *testing.T) {
	first, n := *firstFlag, uint64(*lossesFlag)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	for name, loss := range map[string]Loss{"log tail lost": LoseLogTail, "transitions tail lost": LoseTransitionsTail, "transitions purged": PurgeTransitions} {
		t.Run(name, func(t *testing.T) {
			faults := make(map[string]int)
			red := 0
			for _, r := range runSeeds(first, n, Config{Loss: loss, Trace: *seedFlag >= 0 && testing.Verbose()}) {
				add(faults, r.report.Faults)
				if r.report.Trace != "" {
					t.Log("\n" + r.report.Trace)
				}
				if r.report.Red() {
					if red++; red <= 10 {
						t.Errorf("seed %d: %v\n%s", r.seed, r.report.Err, lines(r.report.Differences))
					}
				}
			}
			t.Log("\n" + table(faults))
			if *seedFlag < 0 && faults[name]*2 < *lossesFlag {
				t.Errorf("only %d of %d seeds lost a tail", faults[name], n)
			}
		})
	}
}

// TestSameSeedSameTrace runs seeds twice and compares byte for byte.
func TestSameSeedSameTrace(t *testing.T) {
	for seed := uint64(1); seed <= 4; seed++ {
		cfg := Config{Seed: seed, Trace: true}
		first, second := Run(cfg), Run(cfg)
		if len(first.Trace) < 10_000 {
			t.Errorf("seed %d: a trace of %d bytes tells nothing", seed, len(first.Trace))
		}
		if first.Trace != second.Trace {
			t.Errorf("seed %d: traces differ from byte %d on", seed, common(first.Trace, second.Trace))
		}
	}
	if other := Run(Config{Seed: 5, Trace: true}); other.Trace == Run(Config{Seed: 6, Trace: true}).Trace {
		t.Error("two seeds have the same trace")
	}
}

func common(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// rulesThatMatter returns, for each protocol rule, a run that must fail without it. Seed is tried first; if
// it no longer fails, the test searches.
func rulesThatMatter() map[string]Config {
	return map[string]Config{
		"1 position":           {Without: partition.RulePosition, Seed: 1},
		"2 register":           {Without: partition.RuleRegister, Seed: 1},
		"3 reread":             {Without: partition.RuleReread, Seed: 1},
		"4 quiet":              {Without: partition.RuleQuiet, Seed: 7},
		"5 later":              {Without: partition.RuleLater, Seed: 6},
		"6 done":               {Without: partition.RuleDone, Seed: 9},
		"7 takeover":           {Without: partition.RuleTakeover, Seed: 28},
		"8 log time":           {Without: partition.RuleLogTime, Seed: 2},
		"9 cursor":             {Without: partition.RuleCursor, Loss: LoseLogTail, Seed: 10},
		"10 transitions tail":  {Without: partition.RuleTransitionsTail, Loss: LoseTransitionsTail, Seed: 5},
		"11 forgetting":        {Without: partition.RuleForget, Seed: 1},
		"11 tombstones":        {Without: partition.RuleTombstones, Seed: 1},
		"11 resuming":          {Without: partition.RuleResume, Seed: 1},
		"11 silent keys":       {Without: partition.RuleSilent, Seed: 1},
		"12 revision":          {Without: partition.RuleRevision, Seed: 4},
		"13 rebuilding":        {Without: partition.RuleRebuild, Seed: 178},
		"13 bounds":            {Without: partition.RuleBounds, Seed: 4},
		"14 taken once":        {Without: partition.RuleTakenOnce, SignIns: true, Seed: 1},
		"15 in order":          {Without: partition.RuleInOrder, SignIns: true, Seed: 3},
		"16 stored first":      {Without: partition.RuleStoredFirst, SignIns: true, Seed: 1},
		"17 rank":              {WithoutLinks: session.RuleRank, SignIns: true, Seed: 1},
		"18 late":              {WithoutLinks: session.RuleLate, SignIns: true, Seed: 3},
		"18 counted":           {WithoutLinks: session.RuleCounted, SignIns: true, Seed: 1},
		"19 nobody":            {Without: partition.RuleNobody, SignIns: true, Seed: 2},
		"20 read on":           {Without: partition.RuleFollow, Seed: 103},
		"20 repeated":          {WithoutLinks: session.RuleRepeated, SignIns: true, Seed: 59},
		"21 promised":          {Without: partition.RuleBackfill, Seed: 6},
		"21 recorded":          {Without: partition.RuleRecall, SignIns: true, Seed: 46},
		"22 definitions first": {Without: partition.RuleRulesFirst | partition.RuleTogether, SignIns: true, Seed: 1},
		"23 together":          {Without: partition.RuleTogether, SignIns: true, Seed: 15},
		"24 heirs":             {WithoutLinks: session.RuleHeirs, Seed: 11},
		"24 overtaken":         {WithoutLinks: session.RuleOvertaken, SignIns: true, Seed: 18},
		"25 reconciling":       {Without: partition.RuleReconcile, Loss: LoseTransitionsTail, Seed: 1},
	}
}

// TestEachRuleMatters disables each rule, and requires a seed to fail.
func TestEachRuleMatters(t *testing.T) {
	const bound, batch = 400, 4
	for name, cfg := range rulesThatMatter() {
		t.Run(name, func(t *testing.T) {
			broken := func(first, n uint64) bool {
				for _, r := range runSeeds(first, n, cfg) {
					if r.report.Red() {
						t.Logf("seed %d: %v %s", r.seed, r.report.Err, strings.SplitN(lines(r.report.Differences), "\n", 2)[0])
						return true
					}
				}
				return false
			}
			if cfg.Seed > 0 && broken(cfg.Seed, 1) {
				return
			}
			for first := uint64(1); first < bound; first += batch {
				if broken(first, batch) {
					return
				}
			}
			t.Errorf("none of %d seeds was broken without it", bound)
		})
	}
}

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

// TestLostTailIsBefore checks that log time advances between lost messages and new ones. They share
// sequences, so a user state tells them apart by time (rule 8).
func TestLostTailIsBefore(t *testing.T) {
	w := newWorld(Config{Seed: 1, Loss: LoseLogTail})
	for range 2 * lossMax {
		w.bus.Append(0, partition.TickMessage, 0, []byte("{}"))
	}
	log := w.bus.Log(0)
	w.loseLog(0, 3)
	w.bus.Append(0, partition.TickMessage, 0, []byte("{}"))
	next := w.bus.Log(0)[len(log)-3]
	if lost := log[len(log)-3]; next.Seq != lost.Seq || next.Time/millisecond <= log[len(log)-1].Time/millisecond {
		t.Errorf("after the loss message %d came at %d, which had been lost with those until %d", next.Seq, next.Time, log[len(log)-1].Time)
	}
}
