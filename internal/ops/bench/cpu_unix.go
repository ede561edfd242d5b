//go:build unix

package bench

import (
	"syscall"
	"time"
)

// cpuTime returns this process's user and system time.
func cpuTime() (time.Duration, error) {
	var u syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), err
}
