package e2e_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

func TestBenchLookups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	flags := "--json --lookups --audiences 200 --users 50 --partitions 2 --rate 100 --duration 1s --rows idle,page"
	p := start(t, append([]string{"bench", "--dir", dir}, strings.Fields(flags)...)...)
	p.Timeout *= 3
	if code := p.End(t); code != 0 {
		t.Fatalf("exit code %d\n%s", code, p.Err)
	}
	var r struct {
		Rows []struct {
			Name                        string
			PerSecond, CPUMicros, Ratio float64
			Latency                     struct{ P50Ms, Samples float64 }
		}
	}
	if err := json.Unmarshal([]byte(p.Out.String()), &r); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, row := range r.Rows {
		names = append(names, row.Name)
		if row.PerSecond <= 0 || row.CPUMicros <= 0 || row.Latency.P50Ms <= 0 || row.Latency.Samples != 100 {
			t.Errorf("got %+v, want all figures, and 100 samples", row)
		}
	}
	if got, want := strings.Join(names, " "), "nats idle http page"; got != want {
		t.Fatalf("got the rows %s, want %s", got, want)
	}
	baseline, page := r.Rows[2], r.Rows[3]
	if want := page.CPUMicros / baseline.CPUMicros; page.Ratio != want {
		t.Errorf("got the ratio %v, want %v, which is to the constant over HTTP", page.Ratio, want)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the run left %v (%v)", left, err)
	}
}
