package program

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// DieWithParent makes a program end with the test process, even if that is killed.
func DieWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}

// AwaitStopped waits until a child that was sent SIGSTOP has stopped or ended. On a busy machine its threads
// keep running for a while, and may accept another connection.
func AwaitStopped(pid int) error {
	for {
		err := unix.Waitid(unix.P_PID, pid, nil, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
