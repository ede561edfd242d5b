package e2e_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

var importUsers = flag.Int("import-users", 200, "users in the import benchmarks, with 10 events each")

const importAudiences = `audience: vip
when: {sum: total, of: Order, within: lifetime, gte: 10}
---
audience: recent
when: {event: Order, count: 3, within: 30d}
---
audience: pinged
when: {event: Ping}
`

// importBench is a node in a process of its own, as the import is.
type importBench struct {
	*testing.B
	binary, url string
	client      *usher.Client
}

func newImportBench(b *testing.B) *importBench {
	b.Helper()
	binary, err := build()
	if err != nil {
		b.Fatal(err)
	}
	serving := program.StartNode(b, program.NodeConfig{Binary: binary, Data: b.TempDir()})
	in := &importBench{B: b, binary: binary, url: serving.NATS}
	in.run("apply", in.file("a.yaml", []byte(importAudiences)))
	if in.client, err = usher.Connect(in.url); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(in.client.Close)
	return in
}

func (in *importBench) file(name string, data []byte) string {
	path := filepath.Join(in.TempDir(), name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		in.Fatal(err)
	}
	return path
}

func (in *importBench) run(args ...string) *os.ProcessState {
	cmd := exec.CommandContext(in.Context(), in.binary, append(args, "--nats", in.url)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		in.Fatalf("usher %s: %v\n%s", args[0], err, out)
	}
	return cmd.ProcessState
}

// measure reports the rate from the command's start to its end, when every event is
// evaluated. Each user is new, and enters two audiences.
func (in *importBench) measure(flags ...string) {
	users, events := *importUsers, 0
	var wall, cpu time.Duration
	for round := 0; in.Loop(); round++ {
		rows, now := []byte("id,user_id,event,timestamp,total\n"), time.Now().UTC()
		for i := range users * 10 {
			rows = fmt.Appendf(rows, "%d,u%d-%d,Order,%s,1\n", i, round, i%users, now.Add(-time.Duration(1+i/users)*time.Hour).Format(time.RFC3339))
		}
		file, start := in.file("orders.csv", rows), time.Now()
		state := in.run(append([]string{"import", file}, flags...)...)
		events, wall, cpu = events+users*10, wall+time.Since(start), cpu+state.UserTime()+state.SystemTime()
	}
	if p, err := in.client.Profile(in.Context(), "u0-0"); err != nil || len(p.Memberships) != 2 {
		in.Fatalf("got %+v, %v", p, err)
	}
	in.ReportMetric(float64(events)/wall.Seconds(), "events/s")
	in.ReportMetric(float64(cpu.Microseconds())/float64(events), "command-cpu-µs/event")
}

func BenchmarkImportAlone(b *testing.B) { newImportBench(b).measure("--rate", "0") }

// The live events arrive at 1,000/s. Each is a new user's and causes an entry, whose latency
// is measured from when the event was due. The baseline is the same traffic before the import.
func BenchmarkImportBesideLive(b *testing.B) {
	in := newImportBench(b)
	ctx, stop := context.WithCancel(b.Context())
	var live sync.WaitGroup
	defer live.Wait()
	defer stop()
	watcher, err := in.client.Watch(ctx, "pinged")
	if err != nil {
		b.Fatal(err)
	}
	var latencies []time.Duration
	baseline, begun, start := *importUsers, make(chan struct{}), time.Now()
	due := func(i int) time.Time { return start.Add(time.Duration(i) * time.Millisecond) }
	live.Go(func() {
		ticker := time.NewTicker(time.Millisecond)
		defer ticker.Stop()
		for i := 0; ctx.Err() == nil; <-ticker.C {
			for ; time.Since(due(i)) >= 0 && ctx.Err() == nil; i++ {
				key := fmt.Sprint("live", i)
				_ = in.client.PublishRawAsync(ctx, usher.UserKey(key), fmt.Appendf(nil, `{"userId":%q,"event":"Ping"}`, key)) // fails only at the end
			}
		}
	})
	live.Go(func() {
		for entry := range watcher.All() {
			var i int
			if _, err := fmt.Sscanf(string(entry.Key), "live%d", &i); err != nil || ctx.Err() != nil {
				return
			}
			if latencies = append(latencies, time.Since(due(i))); len(latencies) == baseline {
				close(begun)
			}
		}
	})
	select {
	case <-begun:
	case <-time.After(time.Until(due(baseline)) + testutil.Timeout):
		b.Fatal("the live events were not evaluated")
	}
	in.measure()
	stop()
	live.Wait()
	for unit, part := range map[string][]time.Duration{"baseline-p99-ms": latencies[:baseline], "live-p99-ms": latencies[baseline:]} {
		slices.Sort(part)
		b.ReportMetric(float64(part[len(part)*99/100].Microseconds())/1000, unit)
	}
}
