package program

import (
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/usher-audiences/usher/internal/testutil"
)

// Usage is what a running process has used.
type Usage struct {
	CPU      time.Duration // user and system time, to a hundredth of a second
	Resident int64         // bytes of memory
}

// UsageOf fails without /proc, and once the process has ended.
func UsageOf(pid int) (Usage, error) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return Usage{}, err
	}
	stat, err := process.Stat()
	return Usage{CPU: time.Duration(stat.CPUTime() * float64(time.Second)), Resident: int64(stat.ResidentMemory())}, err
}

// CPU returns the program's user and system time. While it runs, that needs /proc.
func (p *Program) CPU(t testing.TB) time.Duration {
	t.Helper()
	if !p.Running() {
		return p.Cmd.ProcessState.UserTime() + p.Cmd.ProcessState.SystemTime()
	}
	usage, err := UsageOf(p.Cmd.Process.Pid)
	testutil.Must(t, err)
	return usage.CPU
}

// Resident returns the memory of a running program, in bytes. It needs /proc.
func (p *Program) Resident(t testing.TB) int64 {
	t.Helper()
	usage, err := UsageOf(p.Cmd.Process.Pid)
	testutil.Must(t, err)
	return usage.Resident
}
