package servers

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
)

// Server is one nats-server, running or stopped. Its methods fail the test that the cluster was started for.
type Server struct {
	Name  string // n1, n2, n3
	Store string // its JetStream directory

	t       testing.TB
	cluster *Cluster
	index   int
	address string // for clients
	monitor string // for HTTP monitoring
	route   string // for the other servers
	args    []string
	env     []string
	logFile string

	mu    sync.Mutex
	cmd   *exec.Cmd     // nil while it does not run
	ended chan struct{} // closed when cmd has ended
}

// URL returns this server's client URL, bypassing every proxy.
func (s *Server) URL() string { return s.cluster.scheme() + s.address }

// Address returns its client address as host:port.
func (s *Server) Address() string { return s.address }

// Running reports whether there is a process, stopped by SIGSTOP or not.
func (s *Server) Running() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cmd != nil
}

// Pid is the id of the process, or 0 while there is none.
func (s *Server) Pid() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd == nil {
		return 0
	}
	return s.cmd.Process.Pid
}

// Start starts the process, on the same addresses and files as before. It does not wait until the server is
// ready: see [Cluster.AwaitReady].
func (s *Server) Start() {
	s.t.Helper()
	if err := s.start(); err != nil {
		s.t.Fatalf("start %s: %v", s.Name, err)
	}
}

// Replace kills the server, deletes its data and starts it under a name, which may be its old one.
func (s *Server) Replace(name string) {
	s.t.Helper()
	s.Kill()
	if err := os.RemoveAll(s.Store); err != nil {
		s.t.Fatal(err)
	}
	s.Name = name
	s.env = append(s.env, "USHER_NATS_NAME="+name) // the last value counts
	s.Start()
}

// Stop shuts the server down gracefully (SIGTERM) and waits.
func (s *Server) Stop() { s.end(syscall.SIGTERM) }

// Kill ends the process at once (SIGKILL) and waits until it is gone.
func (s *Server) Kill() { s.end(syscall.SIGKILL) }

// Freeze suspends the process (SIGSTOP). Once it returns, the server's connections stay open but get no
// response.
func (s *Server) Freeze() {
	s.t.Helper()
	s.signal(syscall.SIGSTOP)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd == nil {
		return
	}
	if err := program.AwaitStopped(s.cmd.Process.Pid); err != nil {
		s.t.Errorf("wait until %s has stopped: %v", s.Name, err)
	}
}

// Thaw resumes a frozen process (SIGCONT).
func (s *Server) Thaw() { s.signal(syscall.SIGCONT) }

// Log returns everything that the server has logged, across restarts.
func (s *Server) Log() string {
	text, err := os.ReadFile(s.logFile)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		s.t.Errorf("log of %s: %v", s.Name, err)
	}
	return string(text)
}

func (s *Server) start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd != nil {
		return errors.New("it is running")
	}
	log, err := os.OpenFile(s.logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own
	cmd := exec.Command(s.cluster.binary, s.args...)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = s.env, log, log, program.DieWithParent()
	if err := cmd.Start(); err != nil {
		return err
	}
	s.cmd, s.ended = cmd, make(chan struct{})
	go func(ended chan struct{}) {
		_ = cmd.Wait() // how it ended is in its log
		s.mu.Lock()
		s.cmd = nil
		s.mu.Unlock()
		close(ended)
	}(s.ended)
	return nil
}

func (s *Server) end(sig syscall.Signal) {
	s.t.Helper()
	s.mu.Lock()
	ended := s.ended
	s.mu.Unlock()
	if ended == nil {
		return
	}
	s.signal(sig)
	<-ended
}

func (s *Server) signal(sig syscall.Signal) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cmd == nil {
		return
	}
	if err := s.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		s.t.Errorf("%v to %s: %v", sig, s.Name, err)
	}
}

// logTail returns the end of the log, without informational lines, failed connections to servers that are
// down, and failed health checks.
func (s *Server) logTail() string {
	const linesMax = 10
	dull := []string{"[INF]", "connection refused", "Healthcheck failed"}
	var lines []string
	for line := range strings.Lines(s.Log()) {
		if !slices.ContainsFunc(dull, func(part string) bool { return strings.Contains(line, part) }) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines[max(0, len(lines)-linesMax):], "")
}

// newServer prepares one server. The routes are filled in later.
func (c *Cluster) newServer(t testing.TB, index int, folder, work string) *Server {
	t.Helper()
	name := fmt.Sprintf("n%d", index+1)
	s := &Server{
		Name: name, Store: filepath.Join(work, name), logFile: filepath.Join(work, name+".log"),
		t: t, cluster: c, index: index, address: testnet.FreeAddress(t), monitor: testnet.FreeAddress(t), route: testnet.FreeAddress(t),
	}
	s.args = []string{"-c", filepath.Join(folder, c.config.file())}
	if c.config.Servers == 1 {
		// single.conf has addresses of its own; the command line wins.
		host, port, errClient := net.SplitHostPort(s.address)
		_, monitor, errMonitor := net.SplitHostPort(s.monitor)
		if err := errors.Join(errClient, errMonitor); err != nil {
			t.Fatal(err)
		}
		s.args = append(s.args, "-a", host, "-p", port, "-m", monitor)
	}
	return s
}

// cleanEnv returns the environment without the developer's own USHER_ variables.
func cleanEnv() []string {
	var env []string
	for _, variable := range os.Environ() {
		if !bytes.HasPrefix([]byte(variable), []byte("USHER_")) {
			env = append(env, variable)
		}
	}
	return env
}
