package bench_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// signInsPerSecond is the rate of identity merges.
	signInsPerSecond = 500
	// cartsAhead is how many other merges happen between a visitor's cart and their own merge.
	cartsAhead = signInsPerSecond
)

// BenchmarkSignIn has b.N anonymous visitors fill a cart and be identified a second later, at 500 a second.
// It measures the time from each identify call until a subscriber receives the user's entry, which needs the
// anonymous history. A merge crosses the logs of both ids' partitions and, with two nodes, often both nodes.
func BenchmarkSignIn(b *testing.B) {
	binary := buildUsher(b)
	for nodes := 1; nodes <= 2; nodes++ {
		b.Run("nodes="+strconv.Itoa(nodes), func(b *testing.B) { benchmarkSignIn(b, binary, nodes) })
	}
}

func benchmarkSignIn(b *testing.B, binary string, nodes int) {
	cluster := servers.Start(b, servers.Config{})
	operator := cluster.Connect(b, "operator")
	serveAll(b, binary, cluster.URL(), nodes)
	awaitCluster(b, operator, func(s *clusterStatus) error { return s.shared(nodes) })
	file := filepath.Join(b.TempDir(), "cart.yaml")
	testutil.Must(b, os.WriteFile(file, []byte("audience: cart\nwhen: {event: Product Added, since: {event: Order Completed}}\n"), 0o600))
	if out, err := exec.Command(binary, "apply", file, "--nats", cluster.URL(), "--user", "operator", "--password", "operator").CombinedOutput(); err != nil {
		b.Fatalf("apply: %v\n%s", err, out)
	}
	nc := cluster.Connect(b, "usher")
	entered := make(chan time.Duration, b.N)
	var mu sync.Mutex
	called := make([]time.Time, b.N)
	_, err := nc.Subscribe(subject.AudiencesAll, func(m *nats.Msg) {
		now := time.Now()
		var t membership.Published
		if err := json.Unmarshal(m.Data, &t); err != nil {
			b.Errorf("transition: %v", err)
		}
		var i int
		if n, _ := fmt.Sscanf(string(t.Key), "user-%d", &i); n == 1 && t.Kind == membership.Entered {
			mu.Lock()
			defer mu.Unlock()
			entered <- now.Sub(called[i])
		}
	})
	testutil.Must(b, err)
	testutil.Must(b, nc.Flush())
	pace := time.NewTicker(time.Second / signInsPerSecond)
	defer pace.Stop()
	b.ResetTimer()
	for i := range b.N + cartsAhead {
		<-pace.C
		if i < b.N {
			testutil.Must(b, nc.Publish("events.browser-"+strconv.Itoa(i), fmt.Appendf(nil, `{"type":"track","event":"Product Added","anonymousId":"browser-%d"}`, i)))
		}
		if i -= cartsAhead; i >= 0 {
			mu.Lock()
			called[i] = time.Now()
			mu.Unlock()
			testutil.Must(b, nc.Publish("events.user-"+strconv.Itoa(i), fmt.Appendf(nil, `{"type":"identify","userId":"user-%d","anonymousId":"browser-%d"}`, i, i)))
		}
		testutil.Must(b, nc.Flush())
	}
	took := make([]time.Duration, b.N)
	for i := range took {
		select {
		case took[i] = <-entered:
		case <-time.After(awaitMax):
			b.Fatalf("%d of %d users entered", i, b.N)
		}
	}
	b.StopTimer()
	report(b, took, "signin")
}
