//go:build alerts

package alerts

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

var speedup = flag.Int("speedup", 30, "divide the delays (for) of the rules by this in tests of faults")

const prometheusConfig = `
global: {scrape_interval: 5s, evaluation_interval: 5s}
rule_files: [rules.yml]
scrape_configs:
  - {job_name: usher, file_sd_configs: [{files: [usher.json]}]}
  - {job_name: usher-gateway, file_sd_configs: [{files: [usher-gateway.json]}]}
  - {job_name: machines, file_sd_configs: [{files: [machines.json]}]}
`

// anyFault matches the health check's warnings and errors.
const anyFault = `usher_doctor_findings{severity=~"warning|error"}`

type prometheus struct {
	t            testing.TB
	dir, address string
}

// monitor starts Prometheus with the shipped rules, whose delays it divides, and waits for the first checks.
func (in *installation) monitor(divisor int) *prometheus {
	t := in.t
	t.Helper()
	p := &prometheus{t: t, dir: t.TempDir(), address: testnet.FreeAddress(t)}
	rules, err := os.ReadFile("../../deploy/prometheus/rules.yml")
	testutil.Must(t, err)
	writeFile(t, filepath.Join(p.dir, "rules.yml"), regexp.MustCompile(`for: \w+`).ReplaceAllStringFunc(string(rules), func(line string) string {
		delay, err := time.ParseDuration(line[len("for: "):])
		testutil.Must(t, err)
		return fmt.Sprintf("for: %ds", int(delay.Seconds())/divisor)
	}))
	config := filepath.Join(p.dir, "prometheus.yml")
	writeFile(t, config, prometheusConfig)
	var targets []string
	for _, n := range in.nodes {
		targets = append(targets, n.http)
	}
	p.discover("usher", targets...)
	server := program.Start(t, exec.Command("../../bin/prometheus", "--config.file", config, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", p.address))
	server.Await(t, server.Err, "ready to receive web requests")
	p.await(fmt.Sprintf(`count(count by (instance) (usher_doctor_findings)) == %d`, len(targets)))
	return p
}

// monitorHealthy starts Prometheus for a test of a fault, which has not happened yet.
func (in *installation) monitorHealthy() *prometheus {
	in.t.Helper()
	p := in.monitor(*speedup)
	p.awaitHealthy()
	return p
}

// discover replaces a job's targets.
func (p *prometheus) discover(job string, targets ...string) {
	p.t.Helper()
	text, err := json.Marshal([]map[string][]string{{"targets": targets}})
	testutil.Must(p.t, err)
	writeFile(p.t, filepath.Join(p.dir, job+".json"), string(text))
}

// series is one result of a query.
type series struct{ Metric map[string]string }

func (p *prometheus) query(expression string) []series {
	p.t.Helper()
	status, body := get("http://" + p.address + "/api/v1/query?query=" + url.QueryEscape(expression))
	if status != http.StatusOK {
		p.t.Fatalf("%s: got status %d (%s), want 200", expression, status, body)
	}
	var response struct{ Data struct{ Result []series } }
	testutil.Must(p.t, json.Unmarshal([]byte(body), &response))
	return response.Data.Result
}

// await waits until an expression has a result.
func (p *prometheus) await(expression string) {
	p.t.Helper()
	began, tick := time.Now(), time.Tick(time.Second)
	for len(p.query(expression)) == 0 {
		if now := <-tick; now.Sub(began) > testutil.Timeout+alertTimeout/time.Duration(*speedup) {
			p.t.Fatalf("got %v, want %s", p.query("ALERTS or "+anyFault), expression)
		}
	}
	p.t.Logf("after %v: %s", time.Since(began).Round(time.Second), expression)
}

// awaitAlert waits until an alert with these labels fires.
func (p *prometheus) awaitAlert(name, labels string) {
	p.t.Helper()
	p.await(fmt.Sprintf(`ALERTS{alertstate="firing", alertname=%q, %s}`, name, labels))
}

// awaitHealthy waits until the nodes find no fault, and no critical alert is firing or pending.
func (p *prometheus) awaitHealthy() {
	p.t.Helper()
	p.await(`usher_doctor_findings unless on () (ALERTS{severity="critical"} or ` + anyFault + `)`)
}

func (p *prometheus) wantNone(expression string) {
	p.t.Helper()
	if got := p.query(expression); len(got) > 0 {
		p.t.Errorf("%s: got %v, want none", expression, got)
	}
}
