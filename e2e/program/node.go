package program

import (
	"cmp"
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"time"
)

// AnyPort is a listen address for which the system chooses a free port.
const AnyPort = "127.0.0.1:0"

// NodeConfig describes a run of `usher serve`. Only Binary is required.
type NodeConfig struct {
	Binary string
	// Data is the directory of an embedded server, and Listen its address. The default address is [AnyPort].
	Data, Listen string
	// NATS is the URL of other servers, whose user and password for nodes are "usher".
	NATS string
	// HTTP and Gateway are listen addresses. By default the node serves neither.
	HTTP, Gateway string
	Flags         []string
	Env           []string      // as NAME=VALUE
	Timeout       time.Duration // of every wait for the node; the default is that of [Start]
}

func (c NodeConfig) args() []string {
	args := []string{"serve", "--http", c.HTTP}
	if c.Data != "" {
		args = append(args, "--data", c.Data, "--listen", cmp.Or(c.Listen, AnyPort))
	}
	if c.NATS != "" {
		args = append(args, "--nats", c.NATS, "--user", "usher", "--password", "usher")
	}
	if c.Gateway != "" {
		args = append(args, "--gateway", c.Gateway)
	}
	return append(args, c.Flags...)
}

// Addresses are the URLs of a node. One that it does not serve is empty.
type Addresses struct{ NATS, HTTP, Gateway string }

// Node is a run of `usher serve` that has become ready.
type Node struct {
	*Program
	Addresses
	Config NodeConfig // a change applies at the next restart
}

// StartNode starts a node and waits until it is ready. It is killed when the test ends.
func StartNode(t testing.TB, c NodeConfig) *Node {
	t.Helper()
	p := LaunchNode(t, c)
	return &Node{Program: p, Addresses: p.AwaitReady(t), Config: c}
}

// LaunchNode starts a node without waiting, for a test of what happens during its start.
func LaunchNode(t testing.TB, c NodeConfig) *Program {
	t.Helper()
	cmd := exec.Command(c.Binary, c.args()...)
	cmd.Env = slices.Clone(c.Env)
	p := Start(t, cmd)
	p.Timeout = cmp.Or(c.Timeout, p.Timeout)
	return p
}

// Restart stops the node unless it has ended, and starts it again. An address on [AnyPort] changes.
func (n *Node) Restart(t testing.TB) {
	t.Helper()
	if n.Running() {
		n.Stop(t)
	}
	*n = *StartNode(t, n.Config)
}

// AwaitReady waits until a program that runs `usher serve`, of any release, is ready.
func (p *Program) AwaitReady(t testing.TB) Addresses {
	t.Helper()
	banner := p.Await(t, p.Err, `(?s)usher is ready.*Ctrl-C`)[0]
	url := func(label string) string {
		if found := regexp.MustCompile(`(?m)^ +` + label + ` +(\w+://\S+)`).FindStringSubmatch(banner); found != nil {
			return found[1]
		}
		return ""
	}
	return Addresses{NATS: url("NATS"), HTTP: url("operators"), Gateway: url("events")}
}
