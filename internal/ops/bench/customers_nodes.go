package bench

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/usher-audiences/usher/internal/base/parallel"
)

// measured is a node or a server whose use of the machine is measured, across its restarts.
type measured struct {
	name, dir string

	// Only nodes have these.
	cmd   *exec.Cmd
	ended chan struct{}
	// The host and port of --http and of --gateway, once the node is ready.
	http, gateway string

	mu         sync.Mutex
	pid        int           // 0 while it is stopped
	earlierCPU time.Duration // of its processes that have ended
	signal     os.Signal     // that was sent to end it
	log        tail
}

// usage returns the CPU time so far and the resident memory. A process whose figures cannot be read has ended,
// which fails the run unless it was being stopped.
func (m *measured) usage() (cpu time.Duration, resident int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pid != 0 {
		cpu, resident, _ = usageOf(m.pid)
	}
	return m.earlierCPU + cpu, resident
}

// diskUsage returns the size of the files below dir. It skips those that are deleted meanwhile.
func diskUsage(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			if info, err := entry.Info(); err == nil {
				size += info.Size()
			}
		}
		return nil
	})
	return size
}

// command prepares a command of the measured binary. No variable can direct it to another installation.
func (in *installation) command(dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(in.ctx, in.Binary, args...)
	cmd.Dir, cmd.SysProcAttr = dir, dependent()
	cmd.Env = slices.DeleteFunc(append([]string{}, in.Environment...), func(v string) bool {
		return strings.HasPrefix(v, "USHER_") || strings.HasPrefix(v, "NATS_") || strings.HasPrefix(v, "OTEL_")
	})
	if in.password != "" {
		cmd.Env = append(cmd.Env, "USHER_PASSWORD="+in.password)
	}
	return cmd
}

// operate runs an operator's command.
func (in *installation) operate(args ...string) error { return in.execute(nil, in.asOperator(args)...) }

func (in *installation) asOperator(args []string) []string {
	args = append(args, "--nats", in.urls[0])
	if in.password != "" {
		args = append(args, "--user", "operator")
	}
	return args
}

// exitDiffers is the exit code with which `usher diff` reports a difference.
const exitDiffers = 3

// execute runs a command, and adds its CPU time and memory to the row. out may be nil.
func (in *installation) execute(out io.Writer, args ...string) error {
	cmd, log := in.command(in.dir, args...), &tail{}
	cmd.Stdout, cmd.Stderr = out, log
	if err := cmd.Start(); err != nil {
		return err
	}
	in.commandPID.Store(int64(cmd.Process.Pid))
	err := cmd.Wait()
	in.commandPID.Store(0)
	differs := args[0] == "diff" && cmd.ProcessState.ExitCode() == exitDiffers
	if err != nil && !differs {
		return fmt.Errorf("usher %s: %w%s", args[0], err, log.lines())
	}
	in.commandCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return nil
}

const anyPort = "127.0.0.1:0"

// serveArguments puts the user's flags before those that select the servers, so that they cannot override them.
func (in *installation) serveArguments(i int) []string {
	nodeLease := lease
	if in.History > 0 {
		nodeLease = historyLease
	}
	args := append([]string{"serve", "--http", "", "--lease", nodeLease.String(), "--drain-timeout", "1h"}, in.ServeFlags...)
	args = append(args, "--log-format", "json", "--name", in.nodes[i].name, "--partitions", strconv.Itoa(in.Partitions))
	if in.measuresPages() {
		args = append(args, "--gateway", anyPort)
	}
	if in.measuresModels() {
		args = append(args, "--sync-directory", "exports="+in.exportsDir(), "--http", anyPort, "--pprof")
	}
	if in.embeds(i) {
		return append(args, "--data", "data", "--listen", "127.0.0.1:0")
	}
	if in.password != "" {
		args = append(args, "--user", "usher")
	}
	return append(args, "--nats", in.urls[i%len(in.urls)], "--wait", startMax.String())
}

// embeds reports whether a node runs the NATS server.
func (in *installation) embeds(i int) bool { return in.Nodes == 0 && i == 0 }

// startNode starts a node and waits until it is ready.
func (in *installation) startNode(i int) error {
	n := in.nodes[i]
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return err
	}
	cmd := in.command(n.dir, in.serveArguments(i)...)
	if !in.embeds(i) {
		cmd.Env = append(cmd.Env, "USHER_LOCAL_COPY=local-copy") // a build without the flag ignores its variable
	}
	if in.keepsNoIndex {
		cmd.Env = append(cmd.Env, "USHER_INDEX_MEMORY=0")
	}
	log, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	ready, ended := make(chan string, 1), make(chan struct{})
	n.mu.Lock()
	n.cmd, n.ended, n.pid = cmd, ended, cmd.Process.Pid
	n.signal = nil
	n.mu.Unlock()
	in.children.Go(func() {
		defer close(ended)
		in.readLog(n, log, ready)
		err := cmd.Wait()
		n.mu.Lock()
		defer n.mu.Unlock()
		n.pid, n.earlierCPU = 0, n.earlierCPU+cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()
		expected := n.signal == os.Kill || (n.signal != nil && err == nil)
		if !expected && in.ctx.Err() == nil {
			in.cancel(fmt.Errorf("%s ended (%v)%s", n.name, cmd.ProcessState, n.log.lines()))
			n.log = tail{} // reported
		}
	})
	select {
	case url := <-ready:
		if in.embeds(i) {
			in.urls = []string{url}
		}
		return nil
	case <-in.ctx.Done():
		return in.ctx.Err()
	}
}

// compactedMessage begins the line that a node logs when it has finished the rewrite after an erasure.
const compactedMessage = "old copies of erased data were removed"

// readLog reads a node's log to its end. It sends the NATS URL when the node is ready, and keeps the last problems.
func (in *installation) readLog(m *measured, log io.Reader, ready chan<- string) {
	for lines := bufio.NewReader(log); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		var entry struct{ Level, Msg, NATS, HTTP, Gateway string }
		_ = json.Unmarshal(line, &entry) // other lines are errors
		m.mu.Lock()
		switch {
		case entry.Msg == "ready" && ready != nil:
			m.http, m.gateway = strings.TrimPrefix(entry.HTTP, "http://"), strings.TrimPrefix(entry.Gateway, "http://")
			ready <- entry.NATS
			ready = nil
		case strings.HasPrefix(entry.Msg, compactedMessage):
			in.compacted.Store(true)
		case entry.Level != "INFO":
			_, _ = m.log.Write(line) // never fails
		}
		m.mu.Unlock()
	}
}

// stopNode waits while a node drains and ends.
func (in *installation) stopNode(i int) error { return in.signalNode(i, syscall.SIGTERM) }

// signalNode waits until a signal has ended a node.
func (in *installation) signalNode(i int, signal os.Signal) error {
	n := in.nodes[i]
	n.mu.Lock()
	n.signal = signal
	n.mu.Unlock()
	if err := n.cmd.Process.Signal(signal); err != nil {
		return err
	}
	<-n.ended
	return in.ctx.Err()
}

// eachNode calls do for all nodes at once.
func (in *installation) eachNode(do func(i int) error) error {
	return parallel.Each(len(in.nodes), len(in.nodes), do)
}

// hasCompacted returns nil if a node has finished the rewrite after an erasure.
func (in *installation) hasCompacted() error {
	if !in.compacted.Load() {
		return errors.New("no node has removed the old copies of erased data")
	}
	return nil
}

// nodeLogs returns the nodes' last warnings. The nodes must have ended.
func (in *installation) nodeLogs() (lines string) {
	for _, n := range in.nodes {
		lines += n.log.lines()
	}
	return lines
}
