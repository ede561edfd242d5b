// Package program runs real programs for tests. A program ends with its test, even if the test is killed, and
// a test can wait for its output. [StartNode] runs `usher serve`.
package program

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
)

// Transcript is an output that a test can wait on.
type Transcript struct {
	mu      sync.Mutex
	text    bytes.Buffer
	changed chan struct{}
}

func newTranscript() *Transcript { return &Transcript{changed: make(chan struct{})} }

// Write appends a program's output.
func (tr *Transcript) Write(p []byte) (int, error) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	close(tr.changed)
	tr.changed = make(chan struct{})
	return tr.text.Write(p)
}

// String returns the output so far.
func (tr *Transcript) String() string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.text.String()
}

// Find looks for an expression now, and returns the submatches and a channel
// that is closed at the next change.
func (tr *Transcript) Find(expression *regexp.Regexp) ([]string, <-chan struct{}) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return expression.FindStringSubmatch(tr.text.String()), tr.changed
}

// Program is one run of a program. It ends with the test.
type Program struct {
	Cmd      *exec.Cmd
	Out, Err *Transcript
	Ended    chan struct{} // closed when it has ended
	Timeout  time.Duration // of every wait for it
}

// Start starts a program. It does not inherit the test's USHER_ environment variables.
func Start(t testing.TB, cmd *exec.Cmd) *Program {
	t.Helper()
	p := &Program{Cmd: cmd, Out: newTranscript(), Err: newTranscript(), Ended: make(chan struct{}), Timeout: testutil.Timeout}
	p.Cmd.Stdout, p.Cmd.Stderr = p.Out, p.Err
	p.Cmd.SysProcAttr = DieWithParent()
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "USHER_") {
			p.Cmd.Env = append(p.Cmd.Env, variable)
		}
	}
	if err := p.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.Ended)
		_ = p.Cmd.Wait() // the result is in ProcessState
	}()
	t.Cleanup(func() { p.Kill(t) })
	return p
}

// Signal sends a signal. It is not an error if the program has ended.
func (p *Program) Signal(t testing.TB, s os.Signal) {
	t.Helper()
	if err := p.Cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("signal %v: %v", s, err)
	}
}

// Kill sends SIGKILL and waits until the program has ended.
func (p *Program) Kill(t testing.TB) {
	t.Helper()
	p.Signal(t, syscall.SIGKILL)
	<-p.Ended
}

// Stop sends SIGTERM, and fails the test unless the program then succeeds.
func (p *Program) Stop(t testing.TB) {
	t.Helper()
	p.Signal(t, syscall.SIGTERM)
	if code := p.End(t); code != 0 {
		t.Fatalf("%v: got exit code %d after SIGTERM, want 0\n%s", p.Cmd.Args, code, p.Err)
	}
}

// End waits until the program has ended by itself and returns its exit code,
// -1 if a signal ended it.
func (p *Program) End(t testing.TB) int {
	t.Helper()
	select {
	case <-p.Ended:
		return p.Cmd.ProcessState.ExitCode()
	case <-time.After(p.Timeout):
		t.Fatalf("still running after %v; it wrote:\n%s%s", p.Timeout, p.Out, p.Err)
		return -1
	}
}

// Running reports whether it has not ended.
func (p *Program) Running() bool {
	select {
	case <-p.Ended:
		return false
	default:
		return true
	}
}

// Await waits until an output matches, and returns the submatches.
func (p *Program) Await(t testing.TB, tr *Transcript, pattern string) []string {
	t.Helper()
	expression := regexp.MustCompile(pattern)
	deadline := time.After(p.Timeout)
	for {
		found, changed := tr.Find(expression)
		if found != nil {
			return found
		}
		select {
		case <-changed:
		case <-p.Ended:
			if found, _ := tr.Find(expression); found != nil {
				return found
			}
			t.Fatalf("ended (%v) without %q; it wrote:\n%s%s", p.Cmd.ProcessState, pattern, p.Out, p.Err)
		case <-deadline:
			t.Fatalf("no %q within %v; it wrote:\n%s%s", pattern, p.Timeout, p.Out, p.Err)
		}
	}
}
