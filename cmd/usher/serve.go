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
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/control/auth/sso"
	"github.com/usher-audiences/usher/internal/ops/repeats"
	"github.com/usher-audiences/usher/internal/ops/service"
	"github.com/usher-audiences/usher/internal/ops/tracing"
	"github.com/usher-audiences/usher/internal/ops/tuning"
	webconsole "github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/server/ingress"
	"github.com/usher-audiences/usher/internal/server/listener"
	"github.com/usher-audiences/usher/rules/audience"
)

func newServe(term *terminal) *cobra.Command {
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
  usher serve --listen 0.0.0.0:4222 --token "$TOKEN" \
    --tls-cert cert.pem --tls-key key.pem
  usher serve --nats nats://nats.example.com:4222`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.check(cmd); err != nil {
				return err
			}
			ctx, stop := asService(cmd.Context(), newLogger(term, flags.logFormat))
			defer stop()
			return serve(ctx, term, flags)
		},
	}
	flags.add(cmd)
	cmd.SetUsageFunc(serveUsage)
	return cmd
}

func newLogger(term *terminal, format string) *slog.Logger {
	if format == "json" {
		return slog.New(repeats.Limit(slog.NewJSONHandler(&visibleWriter{to: term.err}, nil)))
	}
	return slog.New(repeats.Limit(slog.NewTextHandler(term.err, nil)))
}

func serve(ctx context.Context, term *terminal, flags serveFlags) error {
	s := &server{term: term, flags: flags, log: newLogger(term, flags.logFormat)}
	if flags.logFormat == "text" && !flags.verbose {
		s.log = slog.New(s.folder.Handler(s.log.Handler()))
	}
	s.folder.Hold() // until the node is ready
	s.tuner = tuning.Start(s.log, os.Getenv)
	defer s.tuner.Restore()
	// Read all files first, so that a mistake in one starts nothing.
	var err error
	if s.oidc, err = flags.oidc.client(term, s.log); err != nil {
		return err
	}
	if flags.audiences != "" {
		if s.documents, err = readChange(ctx, term, []string{flags.audiences}); err != nil {
			return err
		}
		if flags.prune {
			if err := s.documents.checkPrunable(); err != nil {
				return err
			}
		}
	}
	err = s.run(ctx)
	return errors.Join(err, s.stop()) // the reason to stop, then any failure to stop cleanly
}

// server is one run of serve.
type server struct {
	term            *terminal
	flags           serveFlags
	log             *slog.Logger
	folder          repeats.Folder // of the partitions' lines in log
	tuner           *tuning.Tuner
	documents       *documents // nil without --audiences
	node            *node.Node
	httpListener    *listener.Listener
	oidc            *sso.Client         // nil without single sign-on
	console         *webconsole.Console // nil without --http
	gatewayListener *listener.Listener  // nil without --gateway
	gateway         *ingress.Server     // nil until the gateway serves
	localGateway    *ingress.Mounted    // see mountLocalGateway
	tracer          *tracing.Tracer     // nil without tracing
}

// run serves until a signal or a failure. It returns nil for SIGTERM.
func (s *server) run(ctx context.Context) error {
	if err := s.start(ctx); err != nil {
		if ctx.Err() != nil && errors.Is(err, cluster.ErrEvaluation) { // it was waiting for older nodes
			return endedBySignal(ctx)
		}
		return err
	}
	if err := s.node.AwaitReady(ctx); err != nil {
		return s.stopReason(ctx, err)
	}
	s.folder.Flush()
	s.banner(ctx)
	s.notifyReady()
	tick := time.NewTicker(tuning.Interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.tuner.Share(s.node.Peers())
			s.tuner.Tune()
		case <-ctx.Done():
			return s.stopReason(ctx, ctx.Err())
		case <-s.node.Failed():
			return s.stopReason(ctx, s.node.Err())
		}
	}
}

// notifyReady ends the `systemctl start` of a unit of Type=notify.
func (s *server) notifyReady() {
	socket, _ := s.term.env("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	if err := service.NotifyReady(socket); err != nil {
		s.log.Warn("could not tell systemd that the node is ready", "err", err)
	}
}

// stopReason returns the error with which serve ends. SIGTERM asks for an orderly stop, so it gives nil.
func (s *server) stopReason(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return endedBySignal(ctx)
	}
	return remedies{
		{node.ErrStorage, "check for a full disk or too few file descriptors (ulimit -n), then restart the node"},
		{bus.ErrIncomplete, "the stream was deleted while the node was running. Restart the node: it recreates the stream if that is safe, and otherwise names the remedy"},
	}.addTo(fmt.Errorf("the node must stop: %w", err))
}

func (s *server) start(ctx context.Context) error {
	cfg, err := s.flags.nodeConfig(s.log)
	if err != nil {
		return err
	}
	certificates, err := newCertificateMetrics(&s.flags.connFlags, &s.flags.gateways)
	if err != nil {
		return err
	}
	if cfg.SecretsKeyFile == "" { // no flag takes the key itself, because other users can see a command line
		cfg.SecretsKey, _ = s.term.env("USHER_SECRETS_KEY")
	}
	if cfg.OpenDestination, err = s.flags.outbound.opener(s.term); err != nil {
		return err
	}
	if cfg.SyncEngine, err = s.flags.syncSources.catalog(s.term); err != nil {
		return err
	}
	if s.flags.http != "" {
		if s.httpListener, err = listen("http", s.flags.http); err != nil {
			return err
		}
		cfg.Server.Elsewhere += listener.ConsoleShare
		cfg.AfterHandOver = s.finishRequests
	}
	if s.flags.gateway != "" {
		if s.gatewayListener, err = listen("gateway", s.flags.gateway); err != nil {
			return err
		}
		cfg.Server.Elsewhere += listener.GatewayShare
	}
	if s.tracer, err = s.flags.tracing.start(ctx, s.term, s.log, cfg.Name); err != nil {
		return err
	}
	if s.tracer != nil {
		cfg.Tracer = s.tracer
	}
	cfg.Kinds = resourceKinds()
	if s.documents != nil {
		cfg.Documents, cfg.Prune = s.documents.parsed, s.flags.prune
		cfg.KeepCampaigns = s.flags.keepCampaigns
	}
	if s.node, err = node.Start(ctx, cfg); err != nil {
		return s.flags.withRemedy(explainStart(err, s.flags.external))
	}
	if err := s.node.RegisterMetrics(certificates); err != nil {
		return err
	}
	partitions := 0 // only an embedded server's partitions use this process's file descriptors
	if !s.flags.external {
		partitions = s.node.Installation().Partitions
	}
	if s.httpListener != nil {
		s.httpListener.Limit(partitions, listener.ConsoleShare)
		if err := s.serveHTTP(ctx); err != nil {
			return err
		}
	}
	if s.gatewayListener != nil {
		s.gatewayListener.Limit(partitions, listener.GatewayShare)
		s.gateway, err = s.flags.gateways.open(s.gatewayListener, s.node.Conn(), s.log)
		if err == nil {
			err = s.node.RegisterMetrics(s.gateway.Metrics)
		}
	}
	return err
}

// explainStart adds a remedy to the errors of a node's start.
func explainStart(err error, external bool) error {
	if refused, ok := errors.AsType[*net.OpError](err); ok && refused.Op == "listen" {
		remedy := "expected a local address and a port, such as 127.0.0.1:4222"
		const inUseOnWindows = syscall.Errno(10048) // WSAEADDRINUSE
		if errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, inUseOnWindows) {
			remedy = "the port is in use, perhaps by another usher or nats-server: stop it, choose another port with --listen, or connect to it with --nats"
		}
		return &remedyError{fmt.Errorf("--listen: %w", err), remedy}
	}
	if errors.Is(err, bus.ErrFixed) { // a restart cannot help, and the exit code tells systemd so
		return &usageError{err: err}
	}
	restore := "with `usher restore FILE --data DIR` into another directory (docs/backup.md)"
	if external {
		restore = "with `usher restore FILE --nats URL --replace`, also after an interrupted restore (docs/backup.md)"
	}
	return remedies{
		{cluster.ErrNameTaken, "omit --name to generate a unique name"},
		{cluster.ErrEvaluation, "stop all running nodes with SIGTERM before starting a newer build; events wait in the logs meanwhile (docs/upgrade.md)"},
		{bus.ErrAnonymousRetention, "pass --forget-anonymous with at least two days more than --retention, or off"},
		{bus.ErrTooOld, "convert a data directory of evaluation 1 with `usher migrate OLD_DIR NEW_DIR` (docs/releases/0.1.0.md#from-evaluation-1)"},
		{bus.ErrEvaluation, "to roll back to this build, restore the backup from before the upgrade (docs/upgrade.md)"},
		{bus.ErrNoDefinitions, "check the directory or server. If a separate server logs an error about this stream's metafile, `nats kv add usher_definitions` restores its contents. --recreate cannot help here: restore a backup " + restore + ". Without a backup, start a new installation: `usher serve` on an empty directory or another server, then `usher apply`"},
		{bus.ErrNoRecord, "check the directory or server. Restore a backup " + restore + ", or repeat the original settings: --recreate --session-timeout 30m --forget-keys 8760h if they were the defaults, plus --no-activity and --link-calls if they were set. Other values would change sessions and identity merges; earlier start-up logs show the session timeout"},
		{bus.ErrIncomplete, "check the directory or server. Restore a backup " + restore + ", or pass --recreate to recreate the missing stream empty. Memberships are then rebuilt from user state; write keys are not"},
	}.addTo(err)
}

// banner prints the node's addresses and main settings.
func (s *server) banner(ctx context.Context) {
	var audiences int
	var revision uint64
	var notice string
	var forgetAnonymous, forgetBlank audience.Millis
	if manifest, definitions, err := s.node.Conn().Definitions().Current(ctx); err == nil {
		audiences, revision = countKinds(definitions)[audience.KindAudience], manifest.Revision
		forgetAnonymous, forgetBlank = manifest.ForgetAnonymous, manifest.ForgetBlank
		notice = manifest.Level().Notice()
	}
	address := "none"
	if s.httpListener != nil {
		address = s.httpListener.URL()
	}
	events := "none"
	if s.gateway != nil {
		events = s.gateway.URL
	}
	in := s.node.Installation()
	if s.flags.logFormat == "json" {
		s.log.Info("ready", "nats", s.node.URL(), "http", address, "gateway", events, "partitions", in.Partitions, "audiences", audiences, "revision", revision)
		if notice != "" {
			s.log.Info("the upgrade is not finalized", "remedy", level.ErrNotFinalized.Error())
		}
		return
	}
	s.term.say("usher is ready")
	s.term.say("  NATS       %s", s.node.URL())
	s.term.say("  operators  %s  (/healthz /readyz /metrics)", address)
	if s.httpListener != nil {
		s.term.say("  console    %s/  (in a browser on this machine)", s.httpListener.LocalURL())
		if code := s.console.SetupCode(ctx); code != "" {
			s.term.say("  setup      %s/#/start?code=%s", s.httpListener.LocalURL(), code)
		}
	}
	if s.gateway != nil {
		s.term.say("  events     %s", events)
	}
	s.term.say("  node       %s, one of %d", s.node.Name(), len(s.node.Peers()))
	if !s.flags.external {
		s.term.say("  data       %s, %d partitions", s.flags.data, in.Partitions)
	}
	s.term.say("  sessions   end after %v without activity", time.Duration(in.Idle)*time.Millisecond)
	if forgetAnonymous > 0 {
		s.term.say("  anonymous  visitors expire after %v without a message", forgetAnonymous)
	}
	if forgetBlank > 0 && (forgetAnonymous == 0 || forgetBlank < forgetAnonymous) {
		s.term.say("  blank      anonymous visitors expire after %v if nothing that they did matters to a rule", forgetBlank)
	}
	if audiences == 0 {
		s.term.say("  audiences  none yet: `usher apply FILE` adds some")
	} else {
		s.term.say("  audiences  %d, revision %d", audiences, revision)
	}
	if notice != "" {
		s.term.say("  %s", notice)
	}
	s.term.say("  press Ctrl-C to drain and stop")
}

// drainMax is the default of --drain-timeout. The next owner finishes any work that is left.
const drainMax = 30 * time.Second

// stop stops everything that was started. The HTTP listener is last, so that health checks are answered until
// the node has drained.
func (s *server) stop() error {
	defer s.stopTracing()
	start := time.Now()
	s.finishWork()
	s.folder.Hold("draining", "partition saved and released") // "stopped" says both, and a slow drain logs its progress
	err := s.stopGateway()
	if s.console != nil {
		s.console.Close()
	}
	if s.node != nil {
		err = errors.Join(err, s.stopNode())
	}
	if s.httpListener != nil {
		err = errors.Join(err, s.httpListener.Stop())
	}
	s.folder.Flush()
	if err == nil && s.node != nil {
		s.log.Info("stopped", "took", time.Since(start).Round(time.Millisecond).String())
	}
	return err
}

// finishWork waits for a group's busy workers while everything still serves. It takes none of the drain's time.
func (s *server) finishWork() {
	if s.node == nil || s.node.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.flags.drain)
	defer cancel()
	s.node.Destinations().FinishWork(ctx)
}

// finishMax is how long running HTTP requests may take after a handover. A look-up waits as long for a new owner.
const finishMax = 5 * time.Second

// finishRequests stops the HTTP listener while the node can still forward the look-ups that it has accepted.
func (s *server) finishRequests() {
	if err := s.httpListener.StopWithin(finishMax); err != nil {
		s.log.Warn("could not stop the HTTP listener", "err", err)
	}
	s.httpListener = nil
}

// stopNode drains the node and hands over its partitions, unless its storage has failed.
func (s *server) stopNode() error {
	timeout, broken := s.flags.drain, errors.Is(s.node.Err(), node.ErrStorage) || errors.Is(s.node.Err(), bus.ErrIncomplete)
	if broken {
		timeout = 0 // nothing can be saved, and waiting would only delay the restart
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := s.node.Stop(ctx)
	switch {
	case !errors.Is(err, actors.ErrNotDrained):
		return err
	case broken: // the storage failure was reported, and explains the failed drain
		return nil
	default:
		return &remedyError{err, "no data is lost: the next owner replays the unsaved messages; set --drain-timeout to allow more than " + s.flags.drain.String()}
	}
}

// stopGateway must run before the node stops, so that accepted events can still be stored.
func (s *server) stopGateway() error {
	switch {
	case s.gateway != nil:
		return s.gateway.Stop(drainMax)
	case s.gatewayListener != nil:
		return s.gatewayListener.Stop()
	case s.localGateway != nil:
		return s.localGateway.Close()
	default:
		return nil
	}
}
