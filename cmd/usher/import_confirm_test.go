package main

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/bulk/importer"
	"github.com/usher-audiences/usher/rules"
)

func TestImportListsEachConditionOnce(t *testing.T) {
	t.Parallel()
	var report importer.Report
	report.Check.Conditions = []rules.SampledCondition{
		{Condition: "orders", Sampled: 3, Matched: 2},
		{Condition: "orders", Sampled: 3, Matched: 2},
		{Condition: "visits", Sampled: 3, Matched: 2},
	}
	var out strings.Builder
	if err := confirmImport(t.Context(), &terminal{err: &out}, &importFlags{}, &report); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(out.String(), "matching events"); n != 2 {
		t.Errorf("got %d conditions, want 2:\n%s", n, &out)
	}
}
