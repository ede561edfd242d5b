package audit

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
)

// TestCanonicalEmptyLists checks that operators on an empty list have different canonical forms, although
// some of them are equivalent for one value.
func TestCanonicalEmptyLists(t *testing.T) {
	seen := make(map[string]audience.Op)
	for _, op := range []audience.Op{audience.OpIn, audience.OpNotIn, audience.OpIncludesAll} {
		trait := &audience.Trait{Comparison: audience.Comparison{Path: "x", Operators: []audience.Operator{{Op: op, Operand: []any{}}}}}
		if other, twice := seen[canonical(trait)]; twice {
			t.Errorf("%s and %s of an empty list mean the same", op, other)
		}
		seen[canonical(trait)] = op
	}
}

// TestCanonicalAgreesWithParser checks that the auditor and package audience agree on which conditions are
// equivalent, because equivalent conditions keep their state in an edit.
func TestCanonicalAgreesWithParser(t *testing.T) {
	byMeaning, byText := make(map[string]string), make(map[string]string)
	for _, when := range []string{
		"{trait: p, eq: a}", "{trait: p, in: [a]}", "{trait: p, includes: a}", "{trait: p, includes_any: [a]}", "{trait: p, includes_all: [a]}",
		"{trait: p, in: [a, b]}", "{trait: p, includes_any: [b, a]}", "{trait: p, includes_all: [a, b]}", "{trait: p, neq: a}", "{trait: p, not_in: [a]}",
		"{trait: p, gte: 7}", "{trait: p, gte: \"7\"}", "{trait: p, eq: 7}", "{trait: p, eq: \"7\"}", "{trait: p, before: 2026-01-01}", "{trait: p, before: 1767225600}",
		"{event: X}", "{event: X, count: 1}", "{event: X, count: {eq: 1}}", "{event: X, count: 0}", "{event: X, count: {eq: 0}}",
		"{event: \"P *\"}", "{event: [P a, \"P *\"]}", "{event: [\"P *\", Q]}", "{event: \"*\"}", "{type: track}",
	} {
		defs, err := audience.Parse("f", []byte("audience: a\nwhen: "+when))
		if err != nil {
			t.Fatal(err)
		}
		m, text := canonical(defs[0].When), audience.CanonicalCondition(defs[0].When)
		if other, known := byMeaning[m]; known && other != text {
			t.Errorf("%s: means %s, which another text has, %s", when, m, other)
		}
		if other, known := byText[text]; known && other != m {
			t.Errorf("%s: is %s, which another meaning has, %s", when, text, other)
		}
		byMeaning[m], byText[text] = text, m
	}
}

// TestEveryKind audits a condition of every kind, so that it fails when the auditor lacks a new one.
func TestEveryKind(t *testing.T) {
	for _, when := range audience.Examples() {
		defs, err := audience.Parse("f", []byte("audience: a\nwhen: "+when+"\n---\naudience: buyers\nwhen: {event: Order Completed}\n---\nattribute: views\nvalue: {event: Product Viewed}\n---\nmodel: account\n"))
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		cfg := Config{Partitions: 1, Revisions: make(map[uint64][]audience.Versioned)}
		for _, d := range defs {
			cfg.Revisions[1] = append(cfg.Revisions[1], audience.Versioned{Definition: d, Version: 1})
		}
		log := []Message{
			{Seq: 1, Time: 1e18, Kind: subject.KindRules, Payload: []byte(`{"revision":1}`)},
			{Seq: 2, Time: 1e18 + 1e9, Kind: subject.KindEvents, Payload: []byte(`{"event":"Product Added","userId":"u"}`)},
		}
		if _, err := Partition(cfg, slices.Values(log)); err != nil {
			t.Errorf("%s: %v", when, err)
		}
	}
}
