package node

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/usher-audiences/usher/bus"
)

func TestScrapeReportsTheLastHealthCheckWhileTheNextHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, checks := newHealthCollector(), 0
		go c.run(t.Context(), func(ctx context.Context) []bus.Finding {
			checks++
			if checks > 1 {
				<-ctx.Done()
			}
			return []bus.Finding{
				{Check: "storage", About: "LOG_0", Severity: bus.Failure},
				{Check: "storage", About: "LOG_1", Severity: bus.Failure},
				{Check: "destinations", About: "crm\xff", Severity: bus.Warning},
			}
		})
		<-time.After(time.Hour)
		if got := testutil.CollectAndCount(c, "usher_doctor_findings"); got != 0 {
			t.Errorf("findings at the first scrape: got %d, want 0", got)
		}
		for range 10 {
			<-time.After(time.Minute)
			testutil.CollectAndCount(c)
		}
		const want = `
# HELP usher_doctor_age_seconds Time since the node's last health check ended, or since it started.
# TYPE usher_doctor_age_seconds gauge
usher_doctor_age_seconds 600
# HELP usher_doctor_findings Findings of the node's last health check; usher doctor prints them.
# TYPE usher_doctor_findings gauge
usher_doctor_findings{check="destinations",name="crm?",severity="warning"} 1
usher_doctor_findings{check="storage",name="",severity="error"} 2
`
		if err := testutil.CollectAndCompare(c, strings.NewReader(want)); err != nil {
			t.Error(err)
		}
	})
}
