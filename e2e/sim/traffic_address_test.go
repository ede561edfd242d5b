package sim

import (
	"flag"
	"iter"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
)

var addressesFlag = flag.Int("addresses", 10, "seeds of TestAddresses")

// TestAddresses is the simulation with opt-outs that reach addresses, beside identity merges.
func TestAddresses(t *testing.T) {
	first, n := *firstFlag, uint64(*addressesFlag)
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	faults, red := make(map[string]int), 0
	for _, r := range runSeeds(first, n, Config{SignIns: true, Addresses: true, Trace: *seedFlag >= 0 && testing.Verbose()}) {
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
	if *seedFlag < 0 {
		checkCovered(t, "fault", faults, []string{"crash", "two owners", "transfer stored again", "key erased for good", "opt-out in an address's record"})
	}
}

// The logs have guests, pages, late events and merges, and consents with other values than true and false.
func TestOptOutsAgreeWithTheAuditor(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	failed, optOuts := 0, 0
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		verdicts, err := drawDifferential(seed, generate.Whole).withConsent(t, seed).auditOptOuts(seed)
		if err != nil {
			t.Fatalf("case %d: %v", seed, err)
		}
		if differences := verdicts[0].Transfers; len(differences) > 0 {
			failed++
			t.Errorf("case %d:\n%s", seed, lines(differences))
		}
		for p := range verdicts {
			optOuts += len(verdicts[p].Addresses)
		}
	}
	t.Logf("%d cases, %d addresses with an opt-out", last-first, optOuts)
	if *caseFlag < 0 && optOuts == 0 {
		t.Error("addresses with an opt-out: got 0, want at least 1")
	}
}

// auditOptOuts gives the case's users addresses, runs it in several partitions and audits the logs.
func (c *differentialCase) auditOptOuts(seed uint64) ([]audit.Verdict, error) {
	for revision, defs := range c.revisions { // a channel's consent is always declared
		if !slices.ContainsFunc(defs, func(d audience.Versioned) bool { return d.Consent() == consentName }) {
			c.revisions[revision] = withConsent(defs)
		}
	}
	a, err := c.newPartitioned(seed)
	if err != nil {
		return nil, err
	}
	for _, d := range a.reads {
		for revision, set := range d.sets {
			d.sets[revision] = withChannels(set)
		}
	}
	source := generate.New(seed, 67)
	for _, m := range c.log {
		if m.Kind == subject.KindEvents || m.Kind == subject.KindTraits {
			m.Payload = source.WithAddresses(m.Payload)
		}
		if err := a.add(&m, c.applied[m.Seq]); err != nil {
			return nil, err
		}
	}
	for range 20 {
		a.next += arrivalMax
		if err := a.arrive(c.log[len(c.log)-1].Time); err != nil {
			return nil, err
		}
	}
	cfgs, logs := make([]audit.Config, partitions), make([]iter.Seq[audit.Message], partitions)
	for p := range partitions {
		cfgs[p] = audit.Config{Partition: p, Partitions: partitions, Revisions: c.revisions, NoActivity: generate.NoActivity()}
		auditChannels(&cfgs[p])
		logs[p] = slices.Values(a.logs[p])
	}
	return audit.Installation(cfgs, logs)
}
