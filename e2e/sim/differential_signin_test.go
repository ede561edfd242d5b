package sim

import (
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// drawSignIns draws a case in which pages and servers sign in the same guests, up to days apart.
func drawSignIns(t *testing.T, seed uint64, late, orders bool) *differentialCase {
	t.Helper()
	text := generate.SignInDefinitions + generate.ConsentDefinitions
	if orders {
		text += generate.OrderDefinitions
	}
	defs, err := rules.Parse("sign-ins.yaml", []byte(text))
	testutil.Must(t, err)
	source := generate.New(seed, 75)
	declaration, err := rules.Parse("consent.yaml", []byte(source.ConsentDeclaration()))
	testutil.Must(t, err)
	c := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), now: start}
	var versioned []audience.Versioned
	for _, d := range defs {
		if d.Consent() != "" {
			d = declaration[0]
		}
		if d.Consent() == "" || source.Declares() {
			versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
		}
	}
	c.change(source, 1, versioned)
	gapMax := []int{3000, 5 * 60 * 1000, 20 * 60 * 60 * 1000}[source.IntN(3)]
	traffic := source.Traffic(1 + source.IntN(2))
	for range 5 + source.IntN(30) {
		c.now += int64(source.IntN(gapMax))
		m := traffic.NextSignIn(c.now, late)
		if orders && source.IntN(3) == 0 {
			m = traffic.NextOrder(c.now)
		}
		c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
	}
	c.now += 60 * 1000
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c
}

// In several partitions, a server's call can overtake the history that a page's has requested.
func TestSignInsOfPagesAndServersAgreeWithTheAuditor(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	failed := 0
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		late := seed%2 == 0
		c := drawSignIns(t, seed, late, false)
		apart, err := c.comparePartitioned(seed)
		diffs := apart.diffs
		if err == nil && len(diffs) == 0 && !late {
			diffs, _, err = c.compare(seed)
		}
		if err != nil || len(diffs) > 0 {
			failed++
			t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		}
		if len(diffs) > 0 && *caseFlag >= 0 {
			t.Log(c.shrunk(func(c *differentialCase) bool {
				apart, err := c.comparePartitioned(seed)
				return err == nil && len(apart.diffs) > 0
			}))
		}
	}
}

func TestGuestsContactsAgreeWithTheAuditor(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	failed, contacts := 0, 0
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		verdicts, err := drawSignIns(t, seed, seed%2 == 0, true).auditOptOuts(seed)
		if err != nil {
			t.Fatalf("case %d: %v", seed, err)
		}
		if differences := verdicts[0].Transfers; len(differences) > 0 {
			failed++
			t.Errorf("case %d:\n%s", seed, lines(differences))
		}
		for p := range verdicts {
			contacts += verdicts[p].Contacts
		}
	}
	t.Logf("%d cases, %d copies with a contact", last-first, contacts)
	if *caseFlag < 0 && contacts == 0 {
		t.Error("copies with a contact: got 0, want at least 1")
	}
}
