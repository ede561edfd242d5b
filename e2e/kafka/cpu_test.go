//go:build kafka && linux

package kafka

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// usage is the user and system time of a system's servers.
type usage struct {
	at        time.Time
	work, jit time.Duration // jit is the time of Java's compiler threads, and work that of all others
}

func readUsage(pids []int) (usage, error) {
	u := usage{at: time.Now()}
	for _, pid := range pids {
		var total unix.Timespec
		clock := int32(^pid<<3 | 2) // as clock_getcpuclockid computes it
		if err := unix.ClockGettime(clock, &total); err != nil {
			return u, fmt.Errorf("CPU time of process %d: %w", pid, err)
		}
		jit, err := compilerTime(pid)
		if err != nil {
			return u, fmt.Errorf("threads of process %d: %w", pid, err)
		}
		u.work += time.Duration(total.Nano()) - jit
		u.jit += jit
	}
	return u, nil
}

// compilerTime returns the CPU time of a process's JIT threads. A Go program has none.
func compilerTime(pid int) (sum time.Duration, err error) {
	threads, err := procfs.AllThreads(pid)
	if err != nil {
		return 0, err
	}
	for _, thread := range threads {
		name, err := thread.Comm()
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			continue // it has ended, which compiler threads do not
		}
		if err != nil {
			return 0, err
		}
		if !strings.Contains(name, "CompilerThre") { // Linux keeps 15 characters of "C2 CompilerThread0"
			continue
		}
		stat, err := thread.Schedstat()
		if err != nil {
			return 0, err
		}
		sum += time.Duration(stat.RunningNanoseconds)
	}
	return sum, nil
}

// cost is the usage between two readings.
type cost struct{ took, work, jit time.Duration }

func (u usage) since(before usage) cost {
	return cost{took: u.at.Sub(before.at), work: u.work - before.work, jit: u.jit - before.jit}
}

// cores returns the mean number of cores that the work kept busy.
func (c cost) cores() float64 { return c.work.Seconds() / c.took.Seconds() }

// jitCores returns the same for Java's compiler.
func (c cost) jitCores() float64 { return c.jit.Seconds() / c.took.Seconds() }
