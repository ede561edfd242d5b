//go:build linux && amd64

package e2e_test

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
)

// TestSyncAlways counts the real program's fsync calls: with --sync always, at least one before each
// acknowledgement. It traces system calls, because only a power loss would otherwise show the difference.
func TestSyncAlways(t *testing.T) {
	t.Parallel()
	const events = 20
	for _, mode := range []string{"always", "interval"} {
		t.Run(mode, func(t *testing.T) {
			binary, err := build()
			if err != nil {
				t.Fatal(err)
			}
			traced := traceSyncs(t, binary, "serve", "--listen", "127.0.0.1:0", "--http", "", "--data", t.TempDir(), "--partitions", "1", "--sync", mode)
			c := connect(t, traced.url(t))
			unsynced := 0
			for range events {
				before := traced.syncs.Load()
				if err := c.Publish(limited(t), usher.Event{Event: "E", UserID: "u"}); err != nil {
					t.Fatal(err)
				}
				if traced.syncs.Load() == before {
					unsynced++
				}
			}
			switch {
			case mode == "always" && unsynced > 0:
				t.Errorf("%d of %d events were acknowledged before the disk was told to keep them", unsynced, events)
			case mode == "interval" && unsynced == 0:
				t.Error("each event was synced although nobody asked for it: the test cannot tell")
			}
		})
	}
}

// traced is a program whose system calls are traced.
type traced struct {
	said  *os.File
	syncs atomic.Int64 // of fsync and fdatasync, begun
	ended chan struct{}
}

// traceSyncs starts the program. Only the thread that has started it may
// trace it.
func traceSyncs(t *testing.T, binary string, args ...string) *traced {
	t.Helper()
	said, err := os.CreateTemp(t.TempDir(), "said")
	if err != nil {
		t.Fatal(err)
	}
	tr := &traced{said: said, ended: make(chan struct{})}
	started := make(chan error, 1)
	var pid atomic.Int64
	go func() {
		defer close(tr.ended)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread() // the end of a thread would kill the programs that other tests started on it
		cmd := exec.Command(binary, args...)
		cmd.Stderr = said
		cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true, Setpgid: true, Pdeathsig: syscall.SIGKILL}
		err := cmd.Start()
		if err == nil {
			pid.Store(int64(cmd.Process.Pid))
		}
		started <- err
		if err == nil {
			tr.follow(cmd.Process.Pid)
		}
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(int(pid.Load()), syscall.SIGKILL) // it may have ended
		<-tr.ended
		_ = said.Close() // it was read
	})
	return tr
}

// url waits until the program prints its server's URL.
func (tr *traced) url(t *testing.T) string {
	t.Helper()
	ready := regexp.MustCompile(`(?s)NATS +(\S+)\n.*Ctrl-C`)
	ctx := limited(t)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		text, err := os.ReadFile(tr.said.Name())
		if err != nil {
			t.Fatal(err)
		}
		if found := ready.FindStringSubmatch(string(text)); found != nil {
			return strings.TrimSpace(found[1])
		}
		select {
		case <-tr.ended:
			t.Fatalf("it ended:\n%s", text)
		case <-ctx.Done():
			t.Fatalf("not ready:\n%s", text)
		case <-tick.C:
		}
	}
}

// follow lets the program and all its threads run from one system call to the
// next until it has ended.
func (tr *traced) follow(pid int) {
	const options = syscall.PTRACE_O_TRACECLONE | syscall.PTRACE_O_TRACESYSGOOD
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(pid, &status, syscall.WALL, nil); err != nil {
		return
	}
	if syscall.PtraceSetOptions(pid, options) != nil || syscall.PtraceSyscall(pid, 0) != nil {
		return
	}
	entered := make(map[int]bool) // by thread: whether it is within a system call
	for {
		thread, err := syscall.Wait4(-pid, &status, syscall.WALL, nil)
		if err != nil {
			return // nothing is left
		}
		deliver := 0
		switch {
		case !status.Stopped():
			delete(entered, thread)
			continue
		case status.StopSignal() == syscall.SIGTRAP|0x80:
			entered[thread] = !entered[thread]
			tr.count(thread, entered[thread])
		case status.StopSignal() == syscall.SIGTRAP, status.StopSignal() == syscall.SIGSTOP:
			// A thread was made, or is new.
		default:
			deliver = int(status.StopSignal())
		}
		_ = syscall.PtraceSyscall(thread, deliver) // the thread may be gone
	}
}

func (tr *traced) count(thread int, entering bool) {
	var regs syscall.PtraceRegs
	if !entering || syscall.PtraceGetRegs(thread, &regs) != nil {
		return
	}
	if regs.Orig_rax == syscall.SYS_FSYNC || regs.Orig_rax == syscall.SYS_FDATASYNC {
		tr.syncs.Add(1)
	}
}
