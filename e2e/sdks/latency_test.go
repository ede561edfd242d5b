//go:build sdks

package sdks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/e2e/program"
)

// loadRate is how many events a second come beside those of the page.
const loadRate = 500

// BenchmarkPage takes the time from a call of Segment's SDK in a page in Chromium
// until the page hears of the transition from usher.js, b.N times, while other
// visitors send 500 events a second, one a request. Node, gateway, visitors and
// browser share the machine.
func BenchmarkPage(b *testing.B) {
	binary, err := program.Build("../../cmd/usher")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = os.RemoveAll(filepath.Dir(binary)) })
	node := program.StartNode(b, program.NodeConfig{Binary: binary, Data: b.TempDir(), Gateway: program.AnyPort})
	url, gateway := node.NATS, node.Gateway
	run := func(input string, args ...string) string {
		b.Helper()
		cmd := exec.Command(binary, append(args, "--nats", url)...)
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.Output()
		if err != nil {
			b.Fatalf("usher %v: %v", args, err)
		}
		return strings.TrimSpace(string(out))
	}
	run("audience: carts\nwhen: {event: Added, since: Bought}\n", "apply", "-")
	key := run("", "keys", "create", "page", "--public")

	end := make(chan struct{})
	var visitors sync.WaitGroup
	visitors.Go(func() { load(b, gateway, key, end) })
	cmd := exec.Command("node", "testdata/latency.cjs", gateway, key, strconv.Itoa(b.N))
	cmd.Env = append(os.Environ(), "NODE_PATH=../../bin/events/node_modules")
	b.ResetTimer()
	out, err := cmd.Output()
	b.StopTimer()
	close(end)
	visitors.Wait()
	var took []float64
	if err != nil || json.Unmarshal(out, &took) != nil || len(took) != b.N {
		b.Fatalf("%v: %s", err, out)
	}
	slices.Sort(took)
	b.ReportMetric(took[len(took)/2], "p50-ms")
	b.ReportMetric(took[len(took)*99/100], "p99-ms")
	b.ReportMetric(0, "ns/op")
}

// load sends events of many visitors until the end.
func load(b *testing.B, gateway, key string, end <-chan struct{}) {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}
	pace := time.NewTicker(time.Second / loadRate)
	defer pace.Stop()
	var sending sync.WaitGroup
	defer sending.Wait()
	for n := 0; ; n++ {
		select {
		case <-end:
			return
		case <-pace.C:
		}
		sending.Go(func() {
			event := [2]string{"Added", "Bought"}[n/1000%2]
			answer, err := client.Post(gateway+"/v1/track?writeKey="+key, "text/plain", strings.NewReader(fmt.Sprintf(`{"event": %q, "anonymousId": "visitor-%d"}`, event, n%1000)))
			if err != nil {
				b.Error(err)
				return
			}
			if _ = answer.Body.Close(); answer.StatusCode != http.StatusOK {
				b.Errorf("a visitor got %d", answer.StatusCode)
			}
		})
	}
}
