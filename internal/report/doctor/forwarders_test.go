package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

func TestForwardersReportsAddUpAndFade(t *testing.T) {
	t.Parallel()
	now := time.Now()
	report := func(reason forwarding.Reason, age time.Duration, sequences forwarding.Range) reported {
		r := &forwarding.Report{Stream: "SHOP", Consumer: "c", Reason: reason}
		r.Add(sequences)
		return reported{Report: r, at: now.Add(-age)}
	}
	one, more := forwarding.Range{1, 1}, forwarding.Range{2, 1000}
	for name, c := range map[string]struct {
		reports  []reported
		severity bus.Severity // "" for no finding
		words    string
	}{
		"recent": {
			reports:  []reported{report(forwarding.NoKey, 70*time.Minute, one), report(forwarding.NoKey, 30*time.Minute, more)},
			severity: bus.Warning, words: "1000 messages had no valid user id (consumer c, sequences 1-1000)",
		},
		"old":                       {reports: []reported{report(forwarding.NoKey, 2*time.Hour, one)}, severity: bus.Note, words: "1 message "},
		"two mappings":              {reports: []reported{report(forwarding.OtherMapping, time.Second, one)}, severity: bus.Warning, words: "mapping"},
		"a finished rolling deploy": {reports: []reported{report(forwarding.OtherMapping, 2*time.Minute, one)}},
	} {
		findings := judgeReports(c.reports, now)
		var got bus.Finding
		if len(findings) > 0 {
			got = findings[0]
		}
		if len(findings) > 1 || got.Severity != c.severity || !strings.Contains(got.Found, c.words) {
			t.Errorf("%s: got %+v, want the severity %q with %q", name, findings, c.severity, c.words)
		}
	}
}
