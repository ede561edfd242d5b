//go:build unix

package embedded

import (
	"math"
	"syscall"
)

// filesMax returns the limit on open files, including connections, or 0 if it is unknown.
func filesMax() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int(min(uint64(limit.Cur), math.MaxInt32)) //nolint:unconvert // some systems have it signed
}
