package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/ops/spread"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestSpreadLeavesASingleServerAlone(t *testing.T) {
	t.Parallel()
	url := serveForTest(t).url
	if got, _ := mustRun(t, "cluster", "spread", "--nats", url); !strings.Contains(got, "not in a cluster") {
		t.Errorf("got %q, want the reason why nothing moves", got)
	}
	out, _ := mustRun(t, "cluster", "spread", "--nats", url, "--json", "--dry-run")
	var got spread.Result
	testutil.Must(t, json.Unmarshal([]byte(out), &got))
	if !got.DryRun || len(got.Servers) != 1 || !strings.Contains(out, `"moves":[]`) {
		t.Errorf("got %s, want a dry run with one server and no moves", out)
	}
}
