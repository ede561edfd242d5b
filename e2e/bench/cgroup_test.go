//go:build linux && cgroups

package bench_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/prometheus/procfs"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	// quotaPeriodMicros is the kernel's default, which containers use too.
	quotaPeriodMicros = 100_000
)

// cgroup limits the CPU time of one program.
type cgroup struct {
	dir     string
	unified bool // cgroup v2
}

// newCgroup moves a program into a new cgroup. When the benchmark ends, it kills the program and removes the cgroup.
func newCgroup(b *testing.B, p *program.Program) cgroup {
	b.Helper()
	parent, unified := cgroupParent(b)
	dir, err := os.MkdirTemp(parent, "usher-bench-") //nolint:usetesting // it is a cgroup
	if err != nil {
		b.Fatalf("make a cgroup, which needs root: %v", err)
	}
	b.Cleanup(func() {
		p.Kill(b)
		testutil.Must(b, os.Remove(dir))
	})
	g := cgroup{dir: dir, unified: unified}
	g.write(b, "cgroup.procs", strconv.Itoa(p.Cmd.Process.Pid))
	return g
}

// cgroupParent returns the caller's CPU cgroup under v1. Under v2 it returns the root, because no other cgroup
// with processes can pass its controllers on.
func cgroupParent(b *testing.B) (dir string, unified bool) {
	b.Helper()
	self, err := procfs.Self()
	testutil.Must(b, err)
	groups, err := self.Cgroups()
	testutil.Must(b, err)
	for _, g := range groups {
		if slices.Contains(g.Controllers, "cpu") {
			return filepath.Join(cgroupRoot, "cpu", g.Path), false
		}
	}
	return cgroupRoot, true
}

func (g cgroup) limit(b *testing.B, cores float64) {
	b.Helper()
	quota := int(cores * quotaPeriodMicros)
	if g.unified {
		g.write(b, "cpu.max", fmt.Sprintf("%d %d", quota, quotaPeriodMicros))
		return
	}
	g.write(b, "cpu.cfs_period_us", strconv.Itoa(quotaPeriodMicros))
	g.write(b, "cpu.cfs_quota_us", strconv.Itoa(quota))
}

func (g cgroup) write(b *testing.B, file, value string) {
	b.Helper()
	if err := os.WriteFile(filepath.Join(g.dir, file), []byte(value), 0o600); err != nil {
		b.Fatalf("set up a cgroup, which needs the cpu controller: %v", err)
	}
}
