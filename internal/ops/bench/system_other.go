//go:build !linux

package bench

import (
	"errors"
	"syscall"
	"time"
)

func isRAMDisk(string) bool { return false }

func usageOf(int) (cpu time.Duration, resident int64, err error) {
	return 0, 0, errors.New("measuring the CPU and memory of other processes needs Linux")
}

func dependent() *syscall.SysProcAttr { return nil }
