package service

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testterminal"
)

const childArgument = "watch-hang-ups"

func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] != childArgument {
		m.Run()
		return
	}
	closed := make(chan struct{})
	stop := WatchHangUps(slog.New(slog.NewTextHandler(os.Stdout, nil)), func() { close(closed) })
	defer stop()
	fmt.Println("watching; ignored:", signal.Ignored(syscall.SIGHUP))
	<-closed
	fmt.Println("closed")
}

// child is a process that watches hang-ups, in a session of its own.
type child struct {
	*exec.Cmd
	lines *bufio.Scanner
}

// startChild runs the child after a shell's command. terminal may be nil.
func startChild(t *testing.T, terminal *os.File, before string) *child {
	t.Helper()
	out, in, err := os.Pipe()
	testutil.Must(t, err)
	testutil.Must(t, out.SetReadDeadline(time.Now().Add(testutil.Timeout)))
	// The tests themselves may run under nohup.
	cmd := exec.CommandContext(t.Context(), "env", "--default-signal=HUP", "sh", "-c", before+`; exec "$@"`, "sh", os.Args[0], childArgument)
	cmd.Stdout = in
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if terminal != nil {
		cmd.Stdin = terminal
		cmd.SysProcAttr.Setctty = true
	}
	testutil.Must(t, cmd.Start())
	testutil.Must(t, in.Close())
	t.Cleanup(func() {
		_ = cmd.Wait() // the test's end has killed it
		_ = out.Close()
	})
	return &child{Cmd: cmd, lines: bufio.NewScanner(out)}
}

func (c *child) expect(t *testing.T, want string) {
	t.Helper()
	if !c.lines.Scan() || !strings.Contains(c.lines.Text(), want) {
		t.Fatalf("got the line %q (%v), want %q", c.lines.Text(), c.lines.Err(), want)
	}
}

func TestServiceSurvivesHangUps(t *testing.T) {
	t.Parallel()
	c := startChild(t, nil, "true")
	c.expect(t, "watching")
	for range 2 {
		testutil.Must(t, c.Process.Signal(syscall.SIGHUP))
		c.expect(t, "ignored SIGHUP")
	}
}

func TestOnlyAClosedTerminalEndsItsProgram(t *testing.T) {
	t.Parallel()
	ours, theirs := testterminal.Open(t)
	c := startChild(t, theirs, "true")
	c.expect(t, "watching")
	testutil.Must(t, c.Process.Signal(syscall.SIGHUP))
	c.expect(t, "ignored SIGHUP")
	testutil.Must(t, ours.Close())
	c.expect(t, "closed")
}

func TestHangUpStaysIgnoredUnderNohup(t *testing.T) {
	t.Parallel()
	startChild(t, nil, "trap '' HUP").expect(t, "ignored: true")
}

func TestSystemdHearsThatTheServiceIsReady(t *testing.T) {
	t.Parallel()
	for _, socket := range []string{filepath.Join(t.TempDir(), "s"), fmt.Sprint("@usher-test-", os.Getpid())} {
		manager, err := net.ListenPacket("unixgram", socket)
		testutil.Must(t, err)
		testutil.Must(t, NotifyReady(socket))
		message := make([]byte, 100)
		n, _, err := manager.ReadFrom(message)
		testutil.Must(t, err)
		if got := string(message[:n]); got != "READY=1" {
			t.Errorf("%s: got %q, want READY=1", socket, got)
		}
		testutil.Must(t, manager.Close())
	}
}
