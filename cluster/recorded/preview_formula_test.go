package recorded_test

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/cluster/recorded"
)

func TestPreviewCountsAFormulaAsOneCondition(t *testing.T) {
	t.Parallel()
	n := start(t, t.TempDir())
	defer stop(t, n)
	view(t, n, 0, 5)
	r, err := recorded.Of(t.Context(), n.Conn())
	if err != nil {
		t.Fatal(err)
	}
	const draft = "audience: viewers\nwhen: {any: [{formula: n > 0.0, with: {n: {event: Viewed, within: 1d}}}, {event: Other}]}\n"
	preview, err := r.Preview(t.Context(), parsed(t, draft), false)
	if err != nil {
		t.Fatal(err)
	}
	counted, err := preview.Count(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(counted.Conditions), "[5 5 0]"; got != want {
		t.Errorf("users by condition: got %s, want %s", got, want)
	}
}
