package demo

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"github.com/usher-audiences/usher/internal/base/parallel"
)

const (
	nodesAtStart = 3
	// nodesMax leaves every node a partition.
	nodesMax = partitions
)

// refusal is an error that the state of the cluster explains, and that the shop page shows as it is.
type refusal string

func (r refusal) Error() string { return string(r) }

// cluster runs the demo's nodes. Each is a process of its own, so that stopping one is a real crash. It is
// safe for concurrent use.
type cluster struct {
	spec nodeSpec  // what all nodes share
	log  io.Writer // their standard error

	mu        sync.Mutex
	processes []*process // oldest first, including those that are starting
	started   int        // numbers the nodes
	closed    bool
	waiting   sync.WaitGroup
}

// process is a running node.
type process struct {
	name    string
	os      *os.Process
	console *url.URL // nil until the node is ready
}

// start starts the first nodes, and waits until they are ready.
func (c *cluster) start(ctx context.Context) error {
	if _, err := c.add(ctx); err != nil { // it sets up the installation
		return err
	}
	const others = nodesAtStart - 1
	return parallel.Each(others, others, func(int) error {
		_, err := c.add(ctx)
		return err
	})
}

// add starts a node, waits until it serves its share of the partitions, and returns its name. If ctx ends
// first, the node is stopped.
func (c *cluster) add(ctx context.Context) (string, error) {
	p, out, err := c.spawn()
	if err != nil {
		return "", err
	}
	keep := context.AfterFunc(ctx, p.kill)
	line, err := bufio.NewReader(out).ReadString('\n')
	if !keep() {
		return "", context.Cause(ctx)
	}
	if err != nil {
		return "", fmt.Errorf("%s ended before it was ready", p.name)
	}
	console, err := url.Parse(strings.TrimSpace(line))
	c.mu.Lock()
	defer c.mu.Unlock()
	p.console = console
	return p.name, err
}

// spawn starts the next node's process, and returns its standard output.
func (c *cluster) spawn() (*process, io.Reader, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, nil, refusal("The demo is ending.")
	}
	if len(c.processes) >= nodesMax {
		return nil, nil, refusal(fmt.Sprintf("The demo runs at most %d nodes, one for each partition.", nodesMax))
	}
	executable, err := os.Executable()
	if err != nil { // as in a chroot without /proc
		executable = os.Args[0]
	}
	cmd := exec.Command(executable, NodeArgument) //nolint:noctx // the node outlives the request that adds it
	cmd.Stderr = c.log
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, nil, fmt.Errorf("start a node: %w", err)
	}
	c.started++
	spec := c.spec
	spec.Name = fmt.Sprintf("node-%d", c.started)
	spec.Install = c.started == 1
	p := &process{name: spec.Name, os: cmd.Process}
	c.processes = append(c.processes, p)
	c.waiting.Go(func() {
		_ = cmd.Wait() // it was killed, or has logged why it ended
		c.mu.Lock()
		defer c.mu.Unlock()
		c.forget(p)
	})
	return p, out, json.NewEncoder(in).Encode(spec)
}

// forget requires the lock.
func (c *cluster) forget(p *process) {
	c.processes = slices.DeleteFunc(c.processes, func(other *process) bool { return other == p })
}

// kill ends the process at once, without a handover.
func (p *process) kill() { _ = p.os.Kill() } // fails only if it has ended

// stop kills a node, unless no other is ready to take over.
func (c *cluster) stop(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.processes, func(p *process) bool { return p.name == name })
	if i < 0 {
		return refusal(fmt.Sprintf("The demo runs no node %q.", name))
	}
	p := c.processes[i]
	if !slices.ContainsFunc(c.processes, func(other *process) bool { return other != p && other.console != nil }) {
		return refusal(fmt.Sprintf("%s is the last node. Add another one first.", name))
	}
	c.forget(p)
	p.kill()
	return nil
}

// pids returns the process ID of each node, by name.
func (c *cluster) pids() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	pids := make(map[string]int)
	for _, p := range c.processes {
		pids[p.name] = p.os.Pid
	}
	return pids
}

// console returns the console of the oldest ready node, which has the longest history of sizes, or nil.
func (c *cluster) console() *url.URL {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.processes {
		if p.console != nil {
			return p.console
		}
	}
	return nil
}

// close kills all nodes, and waits until they have ended.
func (c *cluster) close() error {
	c.mu.Lock()
	c.closed = true
	for _, p := range c.processes {
		p.kill()
	}
	c.mu.Unlock()
	c.waiting.Wait()
	return nil
}
