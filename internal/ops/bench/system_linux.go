package bench

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func isRAMDisk(dir string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(dir, &fs) == nil && fs.Type == unix.TMPFS_MAGIC
}

// usageOf returns a process's user and system time, and its resident memory in bytes.
func usageOf(pid int) (cpu time.Duration, resident int64, err error) {
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|2), &used); err != nil { // the ID that clock_getcpuclockid returns
		return 0, 0, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
	}
	var size, pages int64
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err == nil {
		_, err = fmt.Sscan(string(statm), &size, &pages)
	}
	return time.Duration(used.Nano()), pages * int64(os.Getpagesize()), err
}

// dependent makes a process end with this one, and keeps Ctrl-C from it.
func dependent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
