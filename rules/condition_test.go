package rules

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

// optionalInterfaces lists the interfaces that a leaf implements besides [leaf].
func optionalInterfaces(l leaf) string {
	var names []string
	add := func(name string, implemented bool) {
		if implemented {
			names = append(names, name)
		}
	}
	add("stateful", implements[statefulLeaf](l))
	add("onDemand", implements[onDemandLeaf](l))
	add("value", implements[valueLeaf](l))
	add("scoped", implements[scopedLeaf](l))
	add("zoned", implements[zonedLeaf](l))
	add("reference", implements[referenceLeaf](l))
	add("waiting", implements[waitingLeaf](l))
	add("backfilled", implements[backfilledLeaf](l))
	add("valueSource", implements[valueSourceLeaf](l))
	return strings.Join(names, " ")
}

func implements[T any](l leaf) bool {
	_, ok := l.(T)
	return ok
}

// compileEveryKind compiles every example of the language, and every form of value source.
func compileEveryKind(t *testing.T) *RuleSet {
	t.Helper()
	text := `audience: buyers
when: {event: Order Completed}
carry: {device: {context: device.type, trusted_only: true}}
---
attribute: views
value: {event: Product Viewed}
---
audience: repeat-viewers
when: {event: Product Viewed, per: sku, count: 2}
---
attribute: top
value: {event: Product Viewed, per: sku}
---
model: account
`
	for i, when := range audience.Examples() {
		text += fmt.Sprintf("---\naudience: a%d\nwhen: %s\n", i, when)
	}
	return compileKinds(t, text)
}

func compileKinds(t *testing.T, text string) *RuleSet {
	t.Helper()
	defs, err := Parse("f", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d})
	}
	set, err := Compile(1, versioned)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// TestEveryKindHasItsMethods covers what the compiler cannot: optional interfaces are found by
// type assertion, so a missing or misspelled method would silently turn a feature off.
func TestEveryKindHasItsMethods(t *testing.T) {
	t.Parallel()
	want := map[string]string{
		"countLeaf":      "stateful scoped zoned",
		"aggregateLeaf":  "stateful scoped zoned",
		"aggregateValue": "stateful scoped zoned valueSource",
		"groupLeaf":      "stateful scoped zoned",
		"groupValue":     "stateful scoped zoned valueSource",
		"sequenceLeaf":   "stateful scoped zoned",
		"trustedContext": "stateful scoped zoned valueSource",
		"traitLeaf":      "onDemand value zoned valueSource",
		"changedLeaf":    "",
		"contextLeaf":    "onDemand value zoned backfilled valueSource",
		"sessionLeaf":    "scoped valueSource",
		"attributeLeaf":  "zoned",
		"membershipLeaf": "onDemand reference waiting",
		"heldLeaf":       "onDemand reference waiting backfilled",
		"clockLeaf":      "onDemand zoned waiting",
		"bucketLeaf":     "onDemand",
		"userLeaf":       "onDemand",
	}
	seen := make(map[string]bool)
	for _, c := range compileEveryKind(t).conds {
		name := strings.TrimPrefix(fmt.Sprintf("%T", c.leaf), "*rules.")
		seen[name] = true
		if interfaces, listed := want[name]; !listed {
			t.Errorf("%s is new: choose its optional interfaces in condition.go, and list them here", name)
		} else if got := optionalInterfaces(c.leaf); got != interfaces {
			t.Errorf("%s: got interfaces %q, want %q", name, got, interfaces)
		}
		if (len(c.source.Events()) > 0 || implements[statefulLeaf](c.leaf)) && leaf(c.stateful) != c.leaf {
			t.Errorf("%s retains events, but was not set with draft.setStateful", name)
		}
	}
	for name := range want {
		if !seen[name] {
			t.Errorf("no example compiles to %s", name)
		}
	}
}

// TestStatefulKindsStayInTheirFiles keeps type switches on stateful kinds out of the engine.
func TestStatefulKindsStayInTheirFiles(t *testing.T) {
	t.Parallel()
	var names []string
	for _, c := range compileEveryKind(t).conds {
		if c.stateful != nil {
			names = append(names, strings.TrimPrefix(fmt.Sprintf("%T", c.leaf), "*rules."))
		}
	}
	kind := regexp.MustCompile(`\*(` + strings.Join(names, "|") + `)\b`)
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("got %d source files, error %v", len(files), err)
	}
	for _, file := range files {
		if strings.HasPrefix(file, "condition_") || strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if name := kind.Find(source); name != nil {
			t.Errorf("%s names %s: add a method to statefulLeaf instead", file, name)
		}
	}
}

// TestStateSignaturesAreStable pins signatures, because the transfers in a log store them.
func TestStateSignaturesAreStable(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]uint64{
		`{event: A}`: 0x622abd91b6ebe28a,
		`{sum: price, of: A, gte: 1, within: 1d}`:                                0x7e8491271c39e53d,
		`{sum: price, of: A, gte: 1, within: lifetime}`:                          0xb6c5dc80a6109125,
		`{distinct: sku, of: A, gte: 200}`:                                       0xd4405a061d3b66d1,
		`{event: A, per: sku}`:                                                   0x1d9ec4aad76c146a,
		`{sequence: [{event: A}, {event: B}]}`:                                   0x4c5ef902f4b80cba,
		`{sequence: [{as: a, event: A}, {event: B, where: {id: {ref: a.sku}}}]}`: 0xdea163145af98149,
	} {
		if got := compileKinds(t, "audience: a\nwhen: "+when+"\n").conds[0].signature; got != want {
			t.Errorf("%s: got signature %#x, want %#x", when, got, want)
		}
	}
}
