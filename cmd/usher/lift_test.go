package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/report/measure"
)

// TestLiftAndEndingAMeasurement checks that no command discards a result without asking.
func TestLiftAndEndingAMeasurement(t *testing.T) {
	t.Parallel()
	const text = "audience: offer\nwhen: {event: Viewed}\nholdout: {percent: 10}\ngoal: {event: Bought, within: 7d}\n"
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "offer.yaml", text), "--nats", i.url)
	report := func() (r measure.Report) {
		out, _ := mustRun(t, "lift", "offer", "--json", "--nats", i.url)
		if err := json.Unmarshal([]byte(out), &r); err != nil || r.Verdict != measure.TooEarly {
			t.Fatalf("%v: %s", err, out)
		}
		return r
	}
	summary := report().Summary
	mustRun(t, "apply", write(t, "offer.yaml", text+"linger: 1m\n"), "--nats", i.url)
	edited := write(t, "offer.yaml", strings.Replace(text, "10", "20", 1))
	for _, args := range [][]string{{"apply", edited}, {"apply", edited, "--count=false"}, {"delete", "offer"}} {
		got := runWith(t, "", append(args, "--nats", i.url)...)
		if got.code != exitUsage || !strings.Contains(got.err, summary) || report().HoldoutPercent != 10 {
			t.Errorf("%v: code %d\n%s", args, got.code, got.err)
		}
	}
	if got := runWith(t, "y\n", "apply", edited, "--nats", i.url); got.code != exitOK || report().HoldoutPercent != 20 {
		t.Errorf("code %d\n%s", got.code, got.err)
	}
	if got := runWith(t, "", "lift", "missing", "--nats", i.url); got.code == exitOK || got.out != "" {
		t.Errorf("code %d\n%s", got.code, got.out)
	}
}
