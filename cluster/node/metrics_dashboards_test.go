package node

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/VictoriaMetrics/metricsql"
	"github.com/prometheus/client_golang/prometheus"
	"go.yaml.in/yaml/v4"
)

const (
	dashboardFile = "../../deploy/grafana/dashboards/usher.json"
	rulesFile     = "../../deploy/prometheus/rules.yml"
	alertsDoc     = "../../docs/reference/alerts.md"
)

// labelsOf returns the labels of every exported metric, by name. A histogram appears under the names of its
// series.
func labelsOf(t *testing.T, r *prometheus.Registry) map[string][]string {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	known := map[string][]string{"up": {"job", "instance"}}
	for name, label := range map[string]string{ // of other exporters, of the process on Linux, and of cmd/usher
		"node_filesystem_avail_bytes": "mountpoint", "node_filesystem_size_bytes": "mountpoint",
		"kubelet_volume_stats_available_bytes": "persistentvolumeclaim", "kubelet_volume_stats_capacity_bytes": "persistentvolumeclaim",
		"process_start_time_seconds":          "instance",
		"usher_certificate_remaining_seconds": "flag", "usher_certificate_validity_seconds": "flag",
	} {
		known[name] = []string{label}
	}
	for _, f := range families {
		labels := []string{"job", "instance"} // Prometheus adds them
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, l.GetName())
		}
		if f.GetMetric()[0].GetHistogram() != nil {
			known[f.GetName()+"_bucket"] = append(slices.Clone(labels), "le")
			known[f.GetName()+"_count"], known[f.GetName()+"_sum"] = labels, labels
			continue
		}
		known[f.GetName()] = labels
	}
	return known
}

// reporter is the part of a test that a check of an expression needs.
type reporter interface {
	Errorf(format string, args ...any)
}

// checkExpression parses a PromQL expression, checks that its metrics and labels exist, and returns the
// metrics.
func checkExpression(t reporter, where, expression string, known map[string][]string) []string {
	// Grafana substitutes these variables.
	for variable, value := range map[string]string{"$__rate_interval": "1m", "$job": ".*", "$instance": ".*"} {
		expression = strings.ReplaceAll(expression, variable, value)
	}
	parsed, err := metricsql.Parse(expression)
	if err != nil {
		t.Errorf("%s: %s: %v", where, expression, err)
		return nil
	}
	var names, grouped []string
	metricsql.VisitAll(parsed, func(e metricsql.Expr) {
		switch e := e.(type) {
		case *metricsql.MetricExpr:
			names = append(names, checkMetric(t, where, e, known)...)
		case *metricsql.AggrFuncExpr:
			grouped = append(grouped, e.Modifier.Args...)
		case *metricsql.FuncExpr:
			if !metricsql.IsRollupFunc(e.Name) && !metricsql.IsTransformFunc(e.Name) {
				t.Errorf("%s: there is no function %s", where, e.Name)
			}
		}
	})
	if len(names) == 0 {
		t.Errorf("%s: %s asks for no metric", where, expression)
	}
	for _, label := range grouped {
		if !slices.ContainsFunc(names, func(n string) bool { return slices.Contains(known[n], label) }) {
			t.Errorf("%s: %s: no metric in it has the label %s", where, expression, label)
		}
	}
	return names
}

func checkMetric(t reporter, where string, e *metricsql.MetricExpr, known map[string][]string) []string {
	var names []string
	for _, filters := range e.LabelFilterss {
		name := ""
		for _, f := range filters {
			if f.Label == "__name__" {
				name = f.Value
				names = append(names, name)
				if known[name] == nil {
					t.Errorf("%s: no node shows %s", where, name)
				}
			} else if known[name] != nil && !slices.Contains(known[name], f.Label) {
				t.Errorf("%s: %s has no label %s", where, name, f.Label)
			}
		}
	}
	return names
}

// family returns the name of the histogram that a series belongs to.
func family(name string) string {
	for _, part := range []string{"_bucket", "_count", "_sum"} {
		if whole, ok := strings.CutSuffix(name, part); ok {
			return whole
		}
	}
	return name
}

// TestDashboard: the dashboard queries only existing metrics, and shows all of Usher's.
func TestDashboard(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.FromSlash(dashboardFile))
	if err != nil {
		t.Fatal(err)
	}
	var dashboard any
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	r := registryWithDestination()
	known, shown := labelsOf(t, r), map[string]bool{}
	expressions := 0
	eachString(dashboard, "expr", func(expression string) {
		expressions++
		for _, name := range checkExpression(t, dashboardFile, expression, known) {
			shown[family(name)] = true
		}
	})
	if expressions < 20 {
		t.Errorf("the dashboard has %d expressions: is this still how Grafana writes them?", expressions)
	}
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if strings.HasPrefix(f.GetName(), "usher_") && !shown[f.GetName()] {
			t.Errorf("the dashboard does not show %s", f.GetName())
		}
	}
	checkPanels(t, dashboard)
}

// checkPanels checks that the panels are distinct and do not overlap.
func checkPanels(t *testing.T, dashboard any) {
	t.Helper()
	panels := dashboard.(map[string]any)["panels"].([]any)
	ids, places := map[any]bool{}, map[[2]int]string{}
	for _, p := range panels {
		panel := p.(map[string]any)
		title := panel["title"].(string)
		if ids[panel["id"]] {
			t.Errorf("two panels have the id %v", panel["id"])
		}
		ids[panel["id"]] = true
		at := panel["gridPos"].(map[string]any)
		n := func(name string) int { return int(at[name].(float64)) }
		if n("x")+n("w") > 24 {
			t.Errorf("panel %q is wider than the dashboard", title)
		}
		for x := n("x"); x < n("x")+n("w"); x++ {
			for y := n("y"); y < n("y")+n("h"); y++ {
				if other := places[[2]int{x, y}]; other != "" {
					t.Fatalf("panel %q lies on %q", title, other)
				}
				places[[2]int{x, y}] = title
			}
		}
	}
}

// eachString calls found for each string of a name, at any depth.
func eachString(in any, name string, found func(string)) {
	switch in := in.(type) {
	case map[string]any:
		for k, v := range in {
			if s, ok := v.(string); ok && k == name {
				found(s)
				continue
			}
			eachString(v, name, found)
		}
	case []any:
		for _, v := range in {
			eachString(v, name, found)
		}
	}
}

// alertRules is the relevant part of a Prometheus rules file.
type alertRules struct {
	Groups []struct {
		Rules []struct {
			Alert       string
			Expr        string
			Labels      map[string]string
			Annotations map[string]string
		}
	}
}

// TestAlerts: every alert uses exported metrics and links to its explanation in the reference. So does
// every kind of alarm, and the page explains no others.
func TestAlerts(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.FromSlash(rulesFile))
	if err != nil {
		t.Fatal(err)
	}
	var rules alertRules
	if err := yaml.Unmarshal(text, &rules); err != nil {
		t.Fatal(err)
	}
	known := labelsOf(t, registryWithDestination())
	var alerts []string
	for _, g := range rules.Groups {
		for _, r := range g.Rules {
			alerts = append(alerts, r.Alert)
			checkExpression(t, r.Alert, r.Expr, known)
			if s := r.Labels["severity"]; s != "warning" && s != "critical" {
				t.Errorf("%s: severity is %q, want warning or critical", r.Alert, s)
			}
			if r.Annotations["summary"] == "" || r.Annotations["description"] == "" {
				t.Errorf("%s says not what it is about", r.Alert)
			}
			about := r.Alert
			if r.Alert == "UsherAlarm" { // each kind has its own anchor
				about = "{{ $labels.kind }}"
			}
			if got, want := r.Annotations["runbook_url"], "https://github.com/usher-audiences/usher/blob/main/docs/reference/alerts.md#"+about; got != want {
				t.Errorf("%s leads to %q, want %s", r.Alert, got, want)
			}
		}
	}
	for _, k := range alarmKinds() {
		alerts = append(alerts, string(k))
	}
	if got := explained(t); !same(alerts, got) {
		t.Errorf("there are the alerts, and kinds of alarm, %v,\n%s explains %v", alerts, alertsDoc, got)
	}
}

// explained returns the alerts and alarms that have an anchor, a meaning and a remedy in the reference.
func explained(t *testing.T) (names []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.FromSlash(alertsDoc))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?m)^\\| <a id=\"(\\w+)\"></a>`(\\w+)` \\| .+ \\| .+ \\|$").FindAllStringSubmatch(string(page), -1) {
		if m[1] != m[2] {
			t.Errorf("%s is found as %s", m[2], m[1])
		}
		names = append(names, m[1])
	}
	return names
}

// TestExpressionsAreChecked passes invalid expressions to checkExpression.
func TestExpressionsAreChecked(t *testing.T) {
	t.Parallel()
	known := labelsOf(t, registryWithDestination())
	for expression, ok := range map[string]bool{
		`sum by (instance) (rate(usher_messages_total{job=~"$job"}[$__rate_interval]))`: true,
		`sum(rate(usher_mesages_total[1m]))`:                                            false,
		`usher_members{sate="active"}`:                                                  false,
		`sum by (audience) (usher_messages_total)`:                                      false,
		`rate(usher_messages_total[1m]`:                                                 false,
		`usher_transition_latency_seconds`:                                              false,
		`1 + 1`:                                                                         false,
	} {
		var wrong findings
		checkExpression(&wrong, "here", expression, known)
		if (wrong == 0) != ok {
			t.Errorf("%s: found %d things wrong, want some: %t", expression, wrong, !ok)
		}
	}
}

// findings counts the reported errors.
type findings int

func (f *findings) Errorf(string, ...any) { *f++ }
