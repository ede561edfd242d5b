package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control/auth/sso"
	"github.com/usher-audiences/usher/internal/ops/tracing"
	"github.com/usher-audiences/usher/internal/ops/tuning"
	webconsole "github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/server/ingress"
	"github.com/usher-audiences/usher/internal/server/listener"
	"github.com/usher-audiences/usher/rules/audience"
)

func newServe(con *console) *cobra.Command {
	var flags serveFlags
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node",
		Long: `Run a node, with an embedded NATS server unless --nats names an external one.
Nodes on the same NATS server or cluster share the partitions, with automatic
rebalancing and failover. On interrupt, a node drains, saves and hands over its
partitions. A second interrupt stops it at once, without data loss.

Producers publish on events.<key> and subscribers read audiences.>. The embedded
server must listen on loopback unless it has TLS and credentials (--token, or
--user and --password). Those credentials grant full access on loopback. If the
server is reachable from other machines, or a role has its own password, they
grant the operator role instead. See docs/security.md.

Nodes on one machine or container share four fifths of its memory. Set
GOMEMLIMIT to override that.`,
		Example: `  usher serve
  usher serve --audiences ./audiences --data /var/lib/usher
  usher serve --listen 0.0.0.0:4222 --token "$TOKEN" --tls-cert cert.pem --tls-key key.pem
  usher serve --nats nats://nats.example.com:4222`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.check(cmd); err != nil {
				return err
			}
			return serve(cmd.Context(), con, flags)
		},
	}
	flags.add(cmd)
	return cmd
}

func newLogger(con *console, format string) *slog.Logger {
	if format == "json" {
		return slog.New(slog.NewJSONHandler(&visibleWriter{to: con.err}, nil))
	}
	return slog.New(slog.NewTextHandler(con.err, nil))
}

func serve(ctx context.Context, con *console, flags serveFlags) error {
	s := &server{con: con, flags: flags, log: newLogger(con, flags.logFormat)}
	s.tuner = tuning.Start(s.log, os.Getenv)
	defer s.tuner.Restore()
	// Read all files first, so that a mistake in one starts nothing.
	var err error
	if s.oidc, err = flags.oidc.client(con); err != nil {
		return err
	}
	if flags.audiences != "" {
		if s.documents, err = readDocuments(ctx, con, []string{flags.audiences}); err != nil {
			return err
		}
		if flags.prune {
			if err := s.documents.prunable(); err != nil {
				return err
			}
		}
	}
	err = s.run(ctx)
	if stopErr := s.stop(); stopErr != nil {
		return errors.Join(err, stopErr) // the reason to stop, then the failure to stop cleanly
	}
	return err
}

// server is one run of serve.
type server struct {
	con       *console
	flags     serveFlags
	log       *slog.Logger
	tuner     *tuning.Tuner
	documents *documents // nil without --audiences
	node      *node.Node
	operators *listener.Listener
	oidc      *sso.Client         // nil without single sign-on
	desk      *webconsole.Console // nil without --http
	door      *listener.Listener  // nil without --gateway
	gateway   *ingress.Server     // nil until the gateway serves
	tracer    *tracing.Tracer     // nil without tracing
}

// run serves until a signal or a failure. It returns nil for SIGTERM.
func (s *server) run(ctx context.Context) error {
	if err := s.start(ctx); err != nil {
		return err
	}
	if err := s.node.AwaitReady(ctx); err != nil {
		return s.ending(ctx, err)
	}
	s.banner(ctx)
	look := time.NewTicker(tuning.Interval)
	defer look.Stop()
	for {
		select {
		case <-look.C:
			s.tuner.Share(s.node.Peers())
			s.tuner.Tune()
		case <-ctx.Done():
			return s.ending(ctx, ctx.Err())
		case <-s.node.Failed():
			return s.ending(ctx, s.node.Err())
		}
	}
}

// stopReason returns the error with which serve ends. SIGTERM asks for an orderly stop, so it gives nil.
func (s *server) ending(ctx context.Context, err error) error {
	switch {
	case ctx.Err() == nil:
		err = fmt.Errorf("the node must stop: %w", err)
		switch {
		case errors.Is(err, node.ErrStorage):
			return &problem{err, "check for a full disk or too few file descriptors (ulimit -n), then restart the node"}
		case errors.Is(err, bus.ErrIncomplete):
			return &problem{err, "the stream was deleted while the node was running. Restart the node: it recreates the stream if that is safe, and otherwise names the remedy"}
		}
		return err
	default:
		return endedBySignal(ctx)
	}
}

func (s *server) start(ctx context.Context) error {
	cfg, err := s.flags.nodeConfig(s.log)
	if err != nil {
		return err
	}
	if cfg.OpenDestination, err = s.flags.outbound.opener(s.con); err != nil {
		return err
	}
	if cfg.SyncEngine, err = s.flags.syncSources.catalog(s.con); err != nil {
		return err
	}
	if s.flags.http != "" {
		if s.operators, err = listen("http", s.flags.http); err != nil {
			return err
		}
		cfg.Server.Elsewhere += listener.ConsoleShare
	}
	if s.flags.gateway != "" {
		if s.door, err = listen("gateway", s.flags.gateway); err != nil {
			return err
		}
		cfg.Server.Elsewhere += listener.GatewayShare
	}
	if s.tracer, err = s.flags.tracing.start(ctx, s.con, s.log, cfg.Name); err != nil {
		return err
	}
	if s.tracer != nil {
		cfg.Tracer = s.tracer
	}
	cfg.Kinds = resourceKinds()
	if s.documents != nil {
		cfg.Documents, cfg.Prune = s.documents.parsed, s.flags.prune
	}
	if s.node, err = node.Start(ctx, cfg); err != nil {
		return s.flags.explain(explainStart(err, s.flags.external))
	}
	partitions := 0 // only an embedded server's partitions use this process's file descriptors
	if !s.flags.external {
		partitions = s.node.Installation().Partitions
	}
	if s.operators != nil {
		s.operators.Limit(partitions, listener.ConsoleShare)
		if err := s.serveHTTP(ctx); err != nil {
			return err
		}
	}
	if s.door != nil {
		s.door.Limit(partitions, listener.GatewayShare)
		s.gateway, err = s.flags.gateways.open(s.door, s.node.Conn(), s.log)
		if err == nil {
			err = s.node.RegisterMetrics(s.gateway.Metrics)
		}
	}
	return err
}

// explainStart adds a remedy to the errors of a node's start.
func explainStart(err error, external bool) error {
	var refused *net.OpError
	restore := "with `usher restore FILE --data DIR` into another directory (docs/backup.md)"
	if external {
		restore = "with `usher restore FILE --nats URL --replace`, also after an interrupted restore (docs/backup.md)"
	}
	switch {
	case errors.Is(err, cluster.ErrNameTaken):
		return &problem{err, "omit --name to generate a unique name"}
	case errors.Is(err, cluster.ErrEvaluation):
		return &problem{err, "stop all running nodes with SIGTERM before starting a newer build; events wait in the logs meanwhile (docs/upgrade.md)"}
	case errors.Is(err, bus.ErrAnonymousRetention):
		return &problem{err, "pass --forget-anonymous with at least two days more than --retention, or off"}
	case errors.Is(err, bus.ErrTooOld):
		return &problem{err, "convert a data directory of evaluation 1 with `usher migrate OLD_DIR NEW_DIR` (docs/upgrade.md)"}
	case errors.Is(err, bus.ErrEvaluation):
		return &problem{err, "to roll back to this build, restore the backup from before the upgrade (docs/upgrade.md)"}
	case errors.Is(err, bus.ErrNoDefinitions):
		return &problem{err, "check the directory or server. If a separate server logs an error about this stream's metafile, `nats kv add usher_definitions` restores its contents. --recreate cannot help here: restore a backup " + restore + ". Without a backup, start a new installation: `usher serve` on an empty directory or another server, then `usher apply`"}
	case errors.Is(err, bus.ErrNoRecord):
		return &problem{err, "check the directory or server. Restore a backup " + restore + ", or repeat the original settings: --recreate --session-timeout 30m --forget-keys 8760h if they were the defaults, plus --no-activity and --link-calls if they were set. Other values would change sessions and identity merges; earlier start-up logs show the session timeout"}
	case errors.Is(err, bus.ErrIncomplete):
		return &problem{err, "check the directory or server. Restore a backup " + restore + ", or pass --recreate to recreate the missing stream empty. Memberships are then rebuilt from user state; write keys are not"}
	case !errors.As(err, &refused) || refused.Op != "listen":
		return err
	case errors.Is(err, syscall.EADDRINUSE):
		return &problem{fmt.Errorf("--listen: %w", err), "the port is in use, perhaps by another usher or nats-server: stop it, choose another port with --listen, or connect to it with --nats"}
	default:
		return &problem{fmt.Errorf("--listen: %w", err), "expected a local address and a port, such as 127.0.0.1:4222"}
	}
}

// banner prints the node's addresses and main settings.
func (s *server) banner(ctx context.Context) {
	var audiences int
	var revision uint64
	var forgetAnonymous audience.Millis
	if manifest, definitions, err := s.node.Conn().Definitions().Current(ctx); err == nil {
		audiences, revision = len(definitions)-countAttributes(definitions), manifest.Revision
		forgetAnonymous = manifest.ForgetAnonymous
	}
	address := "none"
	if s.operators != nil {
		address = s.operators.URL()
	}
	events := "none"
	if s.gateway != nil {
		events = s.gateway.URL
	}
	in := s.node.Installation()
	if s.flags.logFormat == "json" {
		s.log.Info("ready", "nats", s.node.URL(), "http", address, "gateway", events, "partitions", in.Partitions, "audiences", audiences, "revision", revision)
		return
	}
	s.con.say("usher is ready")
	s.con.say("  NATS       %s", s.node.URL())
	s.con.say("  operators  %s  (/healthz /readyz /metrics)", address)
	if s.operators != nil {
		s.con.say("  console    %s/  (in a browser on this machine)", s.operators.LocalURL())
		if code := s.desk.SetupCode(ctx); code != "" {
			s.con.say("  setup      %s/#/start?code=%s", s.operators.LocalURL(), code)
		}
	}
	if s.gateway != nil {
		s.con.say("  events     %s", events)
	}
	s.con.say("  node       %s, one of %d", s.node.Name(), len(s.node.Peers()))
	if !s.flags.external {
		s.con.say("  data       %s, %d partitions", s.flags.data, in.Partitions)
	}
	s.con.say("  sessions   end after %v without activity", time.Duration(in.Idle)*time.Millisecond)
	if forgetAnonymous > 0 {
		s.con.say("  anonymous  visitors expire after %v without a message", forgetAnonymous)
	}
	if audiences == 0 {
		s.con.say("  audiences  none yet: `usher apply FILE` adds some")
	} else {
		s.con.say("  audiences  %d, revision %d", audiences, revision)
	}
	s.con.say("  press Ctrl-C to drain and stop")
}

// drainMax is the default of --drain-timeout. The next owner finishes any work that is left.
const drainMax = 30 * time.Second

// stop stops everything that was started. The HTTP listener is last, so that health checks are answered until
// the node has stopped.
func (s *server) stop() error {
	defer s.stopTracing()
	start := time.Now()
	err := s.closeDoor()
	if s.desk != nil {
		s.desk.Close()
	}
	if s.node != nil {
		err = errors.Join(err, s.stopNode())
	}
	if s.operators != nil {
		err = errors.Join(err, s.operators.Stop())
	}
	if err == nil && s.node != nil {
		s.log.Info("stopped", "took", time.Since(start).Round(time.Millisecond).String())
	}
	return err
}

// stopNode drains the node and hands over its partitions, unless its storage has failed.
func (s *server) stopNode() error {
	patience, broken := s.flags.drain, errors.Is(s.node.Err(), node.ErrStorage) || errors.Is(s.node.Err(), bus.ErrIncomplete)
	if broken {
		patience = 0 // nothing can be saved, and waiting would only delay the restart
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := s.node.Stop(ctx)
	switch {
	case !errors.Is(err, actors.ErrNotDrained):
		return err
	case broken: // the storage failure was reported, and explains the failed drain
		return nil
	default:
		return &problem{err, "no data is lost: the next owner replays the unsaved messages; set --drain-timeout to allow more than " + s.flags.drain.String()}
	}
}

// stopGateway must run before the node stops, so that accepted events can still be stored.
func (s *server) closeDoor() error {
	switch {
	case s.gateway != nil:
		return s.gateway.Stop(drainMax)
	case s.door != nil:
		return s.door.Stop()
	default:
		return nil
	}
}

// stopTracing exports the remaining spans. An unreachable collector does not fail the command.
func (s *server) stopTracing() {
	if err := stopTracing(s.tracer); err != nil {
		s.log.Warn("trace export failed", "err", err)
	}
}

// bus connects for commands that read or write definitions.
func (a *access) bus(ctx context.Context) (*bus.Conn, error) {
	cfg, err := a.busConfig()
	if err != nil {
		return nil, err
	}
	return bus.Connect(ctx, cfg)
}
