package e2e_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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

// customerRow is a row of `usher bench --customers --json`.
type customerRow struct {
	Name                             string
	Seconds, CPUSeconds, MemoryBytes float64
	Live, First, Deadlines, Pages    struct{ P99Ms float64 }
	Processes                        []struct{ MemoryBytes, DiskBytes int }
}

func TestBenchCustomers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flags, rows string
		processes   int
	}{
		"embedded":  {"", "idle load restart exits-traits exits-time exits-edit new-100 returning-10 returning-100 unmatched trait pause erase visits", 1},
		"pages":     {"--rows pages,subscribers", "idle load restart pages-50 pages-0 members memberset consume group", 1},
		"two nodes": {"--nodes 2 --rows rolling -- --sessions-max 1000", "idle load restart rolling", 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			p := start(t, append([]string{"bench", "--dir", dir}, strings.Fields("--json --customers 1001 --partitions 2 --duration 1s "+c.flags)...)...)
			p.Timeout *= 5
			if code := p.End(t); code != 0 {
				t.Fatalf("exit code %d\n%s", code, p.Err)
			}
			var r struct{ Rows []customerRow }
			if err := json.Unmarshal([]byte(p.Out.String()), &r); err != nil {
				t.Fatal(err)
			}
			var names []string
			for _, row := range r.Rows {
				names = append(names, row.Name)
				exits := strings.HasPrefix(row.Name, "exits")
				if (row.Deadlines.P99Ms > 0) != exits {
					t.Errorf("%s: got %+v for the visitors' deadlines, want figures only beside exits", row.Name, row.Deadlines)
				}
				if (row.Pages.P99Ms > 0) != (row.Name == "pages-50") {
					t.Errorf("%s: got %+v for the pages, want figures only where they open", row.Name, row.Pages)
				}
				arrivals := strings.Contains(row.Name, "-") && !exits && !strings.HasPrefix(row.Name, "pages")
				if (row.Seconds > 0) == arrivals || (row.First.P99Ms > 0) != (arrivals || row.Name == "rolling") ||
					row.CPUSeconds <= 0 || row.MemoryBytes <= 0 || (row.Live.P99Ms > 0) == (row.Name == "visits") || len(row.Processes) != c.processes {
					t.Fatalf("incomplete row: %+v", row)
				}
				if last := row.Processes[c.processes-1]; last.MemoryBytes <= 0 || last.DiskBytes <= 0 {
					t.Errorf("%s: got %+v, want the server's memory and disk", row.Name, last)
				}
			}
			if got := strings.Join(names, " "); got != c.rows {
				t.Errorf("got the rows %s, want %s", got, c.rows)
			}
			if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
				t.Errorf("the run left %v (%v)", left, err)
			}
		})
	}
}

// TestBenchCustomersRefusesAWrongRun measures a binary that inverts an audience. It also checks that the variables
// of another installation do not reach the binary.
func TestBenchCustomersRefusesAWrongRun(t *testing.T) {
	t.Parallel()
	dir, wrapper := t.TempDir(), filepath.Join(t.TempDir(), "usher")
	usher := start(t, "version")
	usher.End(t)
	script := "#!/bin/sh\n[ -z \"$USHER_TOKEN\" ] || exit 9\n[ $1 != apply ] || sed -i 's/gte: 1/lt: 1/' audiences.yaml\nexec '" + usher.Cmd.Path + "' \"$@\"\n"
	if err := os.WriteFile(wrapper, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	p := program.Start(t, exec.Command("env", "USHER_TOKEN=t", usher.Cmd.Path, "bench", "--customers", "6000", "--partitions", "1", "--dir", dir, "--binary", wrapper))
	if code := p.End(t); code != 1 || p.Out.String() != "" || !strings.Contains(p.Err.String(), "unexpected transition") {
		t.Errorf("got exit code %d, want 1 and no figures\n%s%s", code, p.Out, p.Err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the run left %v (%v)", left, err)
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
