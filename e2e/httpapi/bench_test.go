package httpapi

import (
	"bytes"
	"flag"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

var members = flag.Int("members", 2000, "members of the audience that the benchmarks use")

// BenchmarkLookup checks memberships with a token at 1,000 requests/s; every second user
// is unknown. Latency counts from when a request was due. Use -benchtime 10000x.
func BenchmarkLookup(b *testing.B) {
	const interval = time.Millisecond
	n := start(b, *members)
	n.awaitIdle()
	took := make([]time.Duration, b.N)
	var requests sync.WaitGroup
	b.ResetTimer()
	began, pace := time.Now(), time.NewTicker(interval)
	defer pace.Stop()
	for i := range b.N {
		due := began.Add(time.Duration(i) * interval)
		for time.Now().Before(due) {
			<-pace.C
		}
		requests.Go(func() {
			user := i/2%*members + i%2**members
			var response strings.Builder
			err := n.get(b, "/v1/audiences/buyers/members/"+userID(user), &response)
			took[i] = time.Since(due)
			if err != nil || strings.Contains(response.String(), `"member":true`) != (user < *members) {
				b.Errorf("user %d: got %s, %v", user, &response, err)
			}
		})
	}
	requests.Wait()
	b.StopTimer()
	slices.Sort(took)
	b.ReportMetric(took[b.N/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(took[b.N*99/100].Seconds()*1000, "p99-ms")
}

// BenchmarkExport exports two traits from a restarted node that is idle. The memory is
// resident memory: the node's growth, with its NATS server, and all of the command's.
// Use -benchtime 1x -members 1000000. A node lets garbage grow into free memory; GOGC=10
// shows its live heap.
func BenchmarkExport(b *testing.B) {
	n := start(b, *members)
	measure := func(name string, export func(b *testing.B, to *lineCounter)) {
		n.Restart(b) // which leaves every user's state in storage only
		n.awaitMembers(b, *members)
		n.awaitIdle()
		b.Run(name, func(b *testing.B) {
			stop := watchMemory(n.Cmd.Process.Pid)
			for b.Loop() {
				var lines lineCounter
				if export(b, &lines); int(lines) != *members+1 {
					b.Fatalf("got %d lines, want a header and %d rows", lines, *members)
				}
			}
			before, peak := stop()
			b.ReportMetric(before, "node-MB")
			b.ReportMetric(peak-before, "node-extra-MB")
			b.ReportMetric(float64(*members*b.N)/b.Elapsed().Seconds(), "rows/s")
		})
	}
	measure("http", func(b *testing.B, to *lineCounter) {
		testutil.Must(b, n.get(b, "/v1/audiences/buyers/export?traits=email,plan", to))
	})
	measure("command", func(b *testing.B, to *lineCounter) {
		cmd := n.command("members", "buyers", "--traits", "email,plan")
		cmd.Stdout = to
		testutil.Must(b, cmd.Start())
		stop := watchMemory(cmd.Process.Pid)
		err := cmd.Wait()
		_, peak := stop()
		testutil.Must(b, err)
		b.ReportMetric(peak, "command-MB")
	})
}

// awaitIdle waits for the end of the node's background work, such as the scans after a start.
func (n *node) awaitIdle() {
	const interval, busy = 500 * time.Millisecond, 0.15
	used := usageOf(n.Cmd.Process.Pid).CPU.Seconds()
	sample := time.NewTicker(interval)
	defer sample.Stop()
	for deadline := time.Now().Add(n.Timeout); time.Now().Before(deadline); {
		<-sample.C
		before := used
		if used = usageOf(n.Cmd.Process.Pid).CPU.Seconds(); used-before < busy*interval.Seconds() {
			return
		}
	}
}

// usageOf returns zero values without /proc, and once the process has ended.
func usageOf(pid int) program.Usage {
	usage, _ := program.UsageOf(pid)
	return usage
}

type lineCounter int

func (c *lineCounter) Write(p []byte) (int, error) {
	*c += lineCounter(bytes.Count(p, []byte("\n")))
	return len(p), nil
}

// watchMemory samples a process's resident megabytes until stop is called.
func watchMemory(pid int) (stop func() (first, peak float64)) {
	resident := func() float64 { return float64(usageOf(pid).Resident) / 1e6 }
	first := resident()
	peak, done := first, make(chan struct{})
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(10 * time.Millisecond):
				peak = max(peak, resident())
			}
		}
	})
	return func() (float64, float64) {
		close(done)
		sampling.Wait()
		return first, peak
	}
}
