package e2e_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/usher-audiences/usher/e2e/program"
)

// TestBench runs the binary without a PATH or source tree, with the variables of another installation.
func TestBench(t *testing.T) {
	t.Parallel()
	other := serve(t)
	dir := t.TempDir()
	cmd := exec.Command("env", "-i", "USHER_NATS="+other.url, "NATS_URL="+other.url, "USHER_DATA="+other.data, "USHER_TOKEN=t", "TMPDIR="+dir,
		other.Cmd.Path, "bench", "--json", "--partitions", "2", "--users", "100", "--duration", "1s", "--events", "1000")
	cmd.Dir = dir
	p := program.Start(t, cmd)
	p.Timeout *= 3
	if code := p.End(t); code != 0 {
		t.Fatalf("exit code %d\n%s", code, p.Err)
	}
	type result struct {
		Latency           struct{ P50Ms, P99Ms, Samples float64 }
		EventsPerSecond   float64
		CPUMicrosPerEvent map[string]float64
		Transitions       int
	}
	var r struct {
		Machine         struct{ Cores int }
		Usher, Baseline result
	}
	if err := json.Unmarshal([]byte(p.Out.String()), &r); err != nil {
		t.Fatal(err)
	}
	for _, got := range []result{r.Usher, r.Baseline} {
		if l := got.Latency; l.Samples == 0 || l.P50Ms <= 0 || l.P99Ms < l.P50Ms || got.EventsPerSecond <= 0 || len(got.CPUMicrosPerEvent) != 3 ||
			got.Transitions == 0 || got.Transitions != r.Usher.Transitions || r.Machine.Cores == 0 {
			t.Errorf("incomplete report: %s", p.Out)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the run left %v (%v)", left, err)
	}
	var status struct{ Total struct{ Messages *int } }
	err := json.Unmarshal([]byte(mustRun(t, "status", "--json", "--nats", other.url)), &status)
	if n := status.Total.Messages; err != nil || n == nil || *n != 0 {
		t.Errorf("the other installation received events, or has no status: %v", err)
	}
}

func TestBenchLeavesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		signal  syscall.Signal
		toChild bool
		code    int
	}{
		"interrupt":    {syscall.SIGINT, false, 130},
		"killed":       {syscall.SIGKILL, false, -1},
		"child killed": {syscall.SIGKILL, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			p := start(t, "bench", "--dir", dir, "--partitions", "1", "--users", "1", "--rate", "10", "--duration", "10m", "--events", "1000")
			p.Await(t, p.Err, "measuring latency")
			child, target := onlyChild(t, p.Cmd.Process.Pid), p.Cmd.Process.Pid
			if c.toChild {
				target = child.PID
			}
			if err := syscall.Kill(target, c.signal); err != nil {
				t.Fatal(err)
			}
			if code := p.End(t); code != c.code || p.Out.String() != "" {
				t.Errorf("got exit code %d, want %d and no figures\n%s%s", code, c.code, p.Out, p.Err)
			}
			for ctx, poll := limited(t), time.Tick(10*time.Millisecond); ; <-poll {
				if stat, err := child.Stat(); err != nil || stat.State == "Z" {
					break
				}
				if ctx.Err() != nil {
					t.Fatal("the child is still running")
				}
			}
			if left, _ := filepath.Glob(filepath.Join(dir, "*")); c.code != -1 && len(left) > 0 {
				t.Errorf("the run left %v", left)
			}
		})
	}
}

func onlyChild(t *testing.T, parent int) procfs.Proc {
	t.Helper()
	all, err := procfs.AllProcs()
	for _, p := range all {
		if stat, err := p.Stat(); err == nil && stat.PPID == parent {
			return p
		}
	}
	t.Fatalf("found no child of %d (%v)", parent, err)
	return procfs.Proc{}
}
