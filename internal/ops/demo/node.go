package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/node/nodeconfig"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/rules/audience"
)

// NodeArgument is the only argument of a node's process. The program must then call [RunNode].
const NodeArgument = "demo-node"

// nodeSpec is the first line of a node's standard input. Once the node is ready, it responds with a line that
// has the URL of its console.
type nodeSpec struct {
	Name string
	// Install is set for the first node, which applies the shop's definitions. A later node would undo the
	// user's edits.
	Install bool

	NATSURL, InboxURL, GatewayURL string
	Exports                       string // the directory of the customer list and the product table
	SecretsKey                    string
	// All consoles are served at one address, so a page must be able to continue on any of them.
	ConsolePort, CSRF string
}

// RunNode runs one node of a demo until in ends, so that no node outlives the demo's process. It does not drain:
// the demo's data is about to be removed.
func RunNode(in io.Reader, out, log io.Writer) error {
	var spec nodeSpec
	if err := json.NewDecoder(in).Decode(&spec); err != nil {
		return fmt.Errorf("only `usher demo` can run this command: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // ends with the process
		_, _ = io.Copy(io.Discard, in) // an error is an end too
		cancel()
	}()
	err := serveNode(ctx, &spec, out, log)
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("%s: %w", spec.Name, err)
}

// serveNode returns when ctx ends or the node fails.
func serveNode(ctx context.Context, spec *nodeSpec, out, log io.Writer) error {
	cfg, err := spec.config(errorLogger(log))
	if err != nil {
		return err
	}
	n, err := node.Start(ctx, cfg)
	if err != nil {
		return err
	}
	if err := n.AwaitReady(ctx); err != nil {
		return err
	}
	if spec.Install {
		if _, err := n.Control().SetAddressIndex(ctx, control.Actor{}, []string{"email"}); err != nil {
			return err
		}
	}
	operators, err := listenOnLoopback()
	if err != nil {
		return err
	}
	operators.Serve(console.New(console.Config{
		Node: n, Log: slog.New(slog.DiscardHandler), Port: spec.ConsolePort, Gateway: spec.GatewayURL,
		Open: true, OpenAdmin: true, Loopback: true, LocalCSRF: spec.CSRF,
	}))
	if _, err := fmt.Fprintln(out, operators.URL()); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-n.Failed():
		return errors.Join(n.Err(), operators.Stop())
	}
}

func (spec *nodeSpec) config(log *slog.Logger) (node.Config, error) {
	cfg := node.Config{
		Name:            spec.Name,
		NATS:            &bus.Config{URL: spec.NATSURL, Logger: log},
		Installation:    bus.Installation{Partitions: partitions, Idle: audience.Millis(Idle.Milliseconds())},
		SecretsKey:      spec.SecretsKey,
		Logger:          log,
		CheckpointEvery: time.Second, // lift reports read saved state
	}
	options := nodeconfig.Options{
		DestinationAllowPrivate: []string{spec.InboxURL},
		SyncDirectories:         []string{"shop=" + spec.Exports},
	}
	if err := options.Apply(&cfg); err != nil || !spec.Install {
		return cfg, err
	}
	var err error
	cfg.Documents, err = parseDocuments(spec.InboxURL)
	return cfg, err
}
