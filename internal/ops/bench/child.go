package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/tuning"
)

// ChildArgument is the only argument of the processes that [Run] starts.
const ChildArgument = "bench-child"

// child is the state of a child process. Its goroutines end with the process.
type child struct {
	spec
	log     *slog.Logger
	failed  chan error
	node    *node.Node // nil in the other roles
	gateway gatewayAccess
}

// Child runs a child process of [Run], and returns its exit code. The caller must exit at once.
// It returns when its input ends, so a child does not outlive a killed parent on any system.
func Child(in io.Reader, out, log io.Writer, getenv func(string) string) int {
	signal.Ignore(os.Interrupt) // Ctrl-C reaches the whole process group; the parent stops its children
	c := &child{log: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn})), failed: make(chan error)}
	requests := json.NewDecoder(in)
	if err := requests.Decode(&c.spec); err != nil {
		fmt.Fprintln(log, "this process is started by usher bench:", err)
		return 1
	}
	asked := make(chan spec, 1)
	go func() {
		for {
			var request spec
			if requests.Decode(&request) != nil {
				c.failed <- io.EOF
				return
			}
			asked <- request
		}
	}()
	go func() { c.failed <- c.serve(context.Background(), asked, json.NewEncoder(out), getenv) }()
	fmt.Fprintln(log, <-c.failed)
	return 1
}

// serve starts the child's role, and writes its status then and whenever it is asked.
func (c *child) serve(ctx context.Context, asked <-chan spec, out *json.Encoder, getenv func(string) string) error {
	start := c.startServer
	switch c.Role {
	case roleNode:
		start = c.startNode
	case roleBaseline:
		start = c.startBaseline
	case roleConstant:
		start = c.startConstant
	}
	if c.Role != roleServer { // as in usher serve
		tuner := tuning.Start(c.log, getenv)
		go func() {
			for range time.Tick(tuning.Interval) {
				tuner.Tune()
			}
		}()
	}
	current, err := start(ctx)
	if err != nil {
		return err
	}
	for request := c.spec; ; request = <-asked {
		s := current()
		s.Gateway = c.gateway
		if request.Stop {
			if err := c.node.Stop(ctx); err != nil {
				return err
			}
		}
		if s.CPU, err = cpuTime(); err != nil {
			return err
		}
		if err := out.Encode(s); err != nil {
			return err
		}
	}
}

// dataDir is the directory of an embedded server, within the system's.
const dataDir = "data"

// embedded configures the consumer's own server.
func (c *child) embedded() embedded.Config {
	return embedded.Config{Data: dataDir, Listen: "127.0.0.1:0", Partitions: c.Partitions, Logger: c.log}
}

// external configures the consumer's connection to a separate server.
func (c *child) external() bus.Config {
	return bus.Config{URL: c.URL, User: "usher", Password: c.Password, ConnectPatience: startMax, Logger: c.log}
}

// lease is long so that a saturated machine does not cost the only node its partitions.
const lease = 30 * time.Second

func (c *child) startNode(ctx context.Context) (func() status, error) {
	defs, err := audiences()
	if err != nil {
		return nil, err
	}
	cfg := node.Config{
		Server: c.embedded(), Installation: bus.Installation{Partitions: c.Partitions}, Audiences: defs, Lease: lease, Logger: c.log,
	}
	if c.URL != "" {
		access := c.external()
		cfg.NATS = &access
	}
	n, err := node.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	go func() {
		<-n.Failed()
		c.failed <- n.Err()
	}()
	if err := n.AwaitReady(ctx); err != nil {
		return nil, err
	}
	if _, err := node.AwaitRevision(ctx, n.Conn().NATS(), 1); err != nil {
		return nil, err
	}
	c.node = n
	if c.Gateway {
		if c.gateway, err = c.startGateway(ctx); err != nil {
			return nil, err
		}
	}
	return func() status {
		t := n.Status().Total
		return status{
			URL: n.URL(), Events: int(t.Messages - t.Duplicates), Transitions: int(t.Transitions), Pending: t.Held + t.Unacknowledged,
		}
	}, nil
}
