package main

import (
	"cmp"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules/audience"
)

type serveFlags struct {
	access
	listen      string
	http        string
	data        string
	partitions  int
	sessionsMax int
	audiences   string
	prune       bool
	logFormat   string
	sync        string
	keep        time.Duration
	forgetExits time.Duration
	forgetKeys  time.Duration
	idle        time.Duration
	noActivity  []string
	linkCalls   bool
	name        string
	lease       time.Duration
	replicas    int
	recreate    bool
	wait        time.Duration
	drain       time.Duration
	tracing     tracingFlags
	gateway     string
	gateways    gatewayFlags
	pprof       bool
	requireAuth bool
	open        bool
	producer    string // passwords
	subscriber  string
	gatewayUser string

	// Whether they were given, and so are to be what the installation has.
	external, partitionsGiven, idleGiven, forgetKeysGiven bool
}

func (s *serveFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&s.url, "nats", "", "`URL` of an external NATS server to use instead of the embedded one")
	f.DurationVar(&s.wait, "wait", time.Minute, "with --nats: how long to wait at start for a server, and for the cluster's leader")
	f.StringVar(&s.listen, "listen", "127.0.0.1:4222", "`ADDRESS` at which the embedded server takes clients; port 0 is any free one")
	f.BoolVar(&s.open, "open", false, "let --listen be reached from other machines without TLS, and by anybody if there is no token and no user; the container's image has it set")
	f.StringVar(&s.http, "http", "127.0.0.1:8081", "`ADDRESS` of /healthz, /readyz and /metrics, and of the console; empty is none")
	f.BoolVar(&s.requireAuth, "require-auth", false, "require a token or console account for all data on --http, even from this machine; use it behind a reverse proxy")
	f.StringVar(&s.data, "data", "./usher-data", "`DIR` in which the embedded server keeps everything")
	f.IntVar(&s.partitions, "partitions", 16, "partitions of a new installation; fixed once it exists")
	f.StringVar(&s.name, "name", "", "the node's name among the nodes, the same at each start; made up if not given")
	f.DurationVar(&s.lease, "lease", time.Second, "how long after its last sign of life a node is taken for gone")
	f.DurationVar(&s.drain, "drain-timeout", drainMax, "how long an orderly stop may take; what is not done by then is done by the next owner")
	f.IntVar(&s.replicas, "replicas", 0, "on how many servers of a cluster everything is stored: 1, 3 or 5; as it is if not given; in a new installation 3 in a cluster and 1 elsewhere")
	f.BoolVar(&s.recreate, "recreate", false, "make anew what an installation has lost, instead of refusing to start")
	f.IntVar(&s.sessionsMax, "sessions-max", 500_000, "sessions kept in memory, those that nothing comes to packed; beyond it the least recently used go")
	f.StringVar(&s.audiences, "audiences", "", "apply the definitions in `DIR` at start")
	f.BoolVar(&s.prune, "prune", false, "with --audiences: delete the audiences that DIR does not mention")
	f.StringVar(&s.logFormat, "log-format", "text", "text or json")
	f.StringVar(&s.token, "token", "", "token that clients must show; with --nats, the one to show")
	f.StringVar(&s.user, "user", "", "user that clients must be; with --nats, the one to be")
	f.StringVar(&s.password, "password", "", "password of the user")
	f.StringVar(&s.producer, "producer-password", "", "without --nats: password of the user producer, who may send events and nothing else")
	f.StringVar(&s.subscriber, "subscriber-password", "", "without --nats: password of the user subscriber, who may listen to audiences and ask about users")
	f.StringVar(&s.gatewayUser, "gateway-password", "", "without --nats: password of the user gateway, for the program usher gateway on other machines")
	f.StringVar(&s.creds, "creds", "", "with --nats: `FILE` of credentials (a user's JWT and key)")
	f.StringVar(&s.tlsCert, "tls-cert", "", "`FILE` of the server's certificate; with --nats, of this client's")
	f.StringVar(&s.tlsKey, "tls-key", "", "`FILE` of the certificate's key")
	f.StringVar(&s.tlsCA, "tls-ca", "", "`FILE` of the authority whose certificates clients must show; with --nats, of the one that signed the server's")
	f.StringVar(&s.sync, "sync", "interval", "always: acknowledge only what is on the disk; interval: a power loss may cost the last second")
	f.DurationVar(&s.keep, "keep", 72*time.Hour, "how long events stay in the logs")
	f.DurationVar(&s.forgetExits, "forget-exits", 90*24*time.Hour, "how long after it an exit is forgotten")
	f.DurationVar(&s.forgetKeys, "forget-keys", 365*24*time.Hour, "how long after the last event a user who is in no audience is forgotten; given for a new installation")
	f.DurationVar(&s.idle, "idle", 30*time.Minute, idleUsage+"; given for a new installation")
	f.StringArrayVar(&s.noActivity, "no-activity", nil, noActivityUsage+"; given for a new installation")
	f.BoolVar(&s.linkCalls, "link-calls", false, linkCallsUsage+"; given for a new installation")
	s.tracing.add(f)
	f.StringVar(&s.gateway, "gateway", "", "`ADDRESS`, such as :8080, at which to take events over HTTP from the SDKs of Segment, RudderStack and Jitsu")
	s.gateways.add(f, "gateway-")
	f.BoolVar(&s.pprof, "pprof", false, "serve profiles of the program on --http, under /debug/pprof/")
	instead(f, []string{"nats", "creds", "replicas"}, []string{"listen", "data", "sync"})
}

// Bounds of --lease: shorter ones end by a pause of the scheduler or the
// network, longer ones leave the partitions of a dead node alone for longer.
const (
	leaseMin = 200 * time.Millisecond
	leaseMax = time.Minute
)

// check refuses what cannot be meant, before anything is started.
func (s *serveFlags) check(cmd *cobra.Command) error {
	f := cmd.Flags()
	s.external = f.Changed("nats")
	s.partitionsGiven, s.idleGiven, s.forgetKeysGiven = f.Changed("partitions"), f.Changed("idle"), f.Changed("forget-keys")
	switch {
	case s.partitions < 1 || s.partitions > subject.PartitionsMax:
		return usagef("--partitions %d: want 1 to %d", s.partitions, subject.PartitionsMax)
	case s.sessionsMax < 1:
		return usagef("--sessions-max %d: want at least 1", s.sessionsMax)
	case s.lease < leaseMin || s.lease > leaseMax:
		return usagef("--lease %v: want %v to %v", s.lease, leaseMin, leaseMax)
	case len(s.name) > subject.KeyMax:
		return usagef("--name: want at most %d bytes", subject.KeyMax)
	case s.replicas != 0 && s.replicas != 1 && s.replicas != 3 && s.replicas != 5:
		return usagef("--replicas %d: want 1, 3 or 5", s.replicas)
	case s.replicas > 1 && !s.external:
		return usagef("--replicas %d: the embedded server is alone; --nats names a cluster", s.replicas)
	case s.data == "":
		return usagef("--data is empty: want a directory, such as ./usher-data")
	case s.wait < 0:
		return usagef("--wait %v: want at least 0s", s.wait)
	case s.drain <= 0:
		return usagef("--drain-timeout %v: want more than 0s", s.drain)
	case s.sync != "always" && s.sync != "interval":
		return usagef("--sync %q: want always or interval", s.sync)
	case s.logFormat != "text" && s.logFormat != "json":
		return usagef("--log-format %q: want text or json", s.logFormat)
	case s.idle < time.Millisecond:
		return usagef("--idle %v: want at least 1ms", s.idle)
	case s.keep < time.Minute:
		return usagef("--keep %v: want at least 1m", s.keep)
	case s.forgetExits < s.keep+48*time.Hour:
		return usagef("--forget-exits %v: want at least two days longer than --keep %v, so that no replay meets a forgotten exit", s.forgetExits, s.keep)
	case s.forgetKeys < s.keep+48*time.Hour:
		return usagef("--forget-keys %v: want at least two days longer than --keep %v, so that no replay meets a forgotten user", s.forgetKeys, s.keep)
	case s.prune && s.audiences == "":
		return usagef("--prune says what to do with audiences that --audiences DIR does not mention: give that too")
	case s.user != "" && s.password == "":
		return usagef("--user %s needs --password", s.user)
	case s.pprof && s.http == "":
		return usagef("--pprof is served on --http, which is empty: give it an address")
	case s.pprof && s.requireAuth:
		return usagef("--pprof cannot be combined with --require-auth: profiles have no authentication and expose the command line")
	case s.pprof && !isLocal(s.http):
		return usagef("--pprof: whoever reaches --http %s could read the program's memory and slow it down; listen on 127.0.0.1 and come by SSH or `kubectl port-forward`", s.http)
	case s.external && (f.Changed("listen") || f.Changed("data") || f.Changed("sync")):
		return usagef("--listen, --data and --sync are the embedded server's; with --nats there is none")
	case !s.external && s.creds != "":
		return usagef("--creds says who to be on the server that --nats names: give that too")
	}
	if s.gateways.cert != "" && s.gateway == "" {
		return usagef("--gateway-https-cert says how --gateway ADDRESS answers: give that too")
	}
	if _, err := s.gateways.certificate(slog.New(slog.DiscardHandler)); err != nil || s.external {
		return err
	}
	return s.checkListen()
}

// checkListen refuses a door that is open to the network.
func (s *serveFlags) checkListen() error {
	host, _, err := net.SplitHostPort(s.listen)
	if err != nil {
		return usagef("--listen %q: want HOST:PORT, such as 127.0.0.1:4222", s.listen)
	}
	if (s.tlsCert == "") != (s.tlsKey == "") {
		return usagef("--tls-cert and --tls-key go together: give both or neither")
	}
	if (s.producer != "" || s.subscriber != "" || s.gatewayUser != "") && s.token == "" && s.user == "" {
		return usagef("--producer-password, --subscriber-password and --gateway-password keep all others out: give operators --token, or --user and --password (any of them may stand in the environment, as USHER_PRODUCER_PASSWORD)")
	}
	if isLoopback(host) || s.open {
		return nil
	}
	var missing []string
	if s.token == "" && s.user == "" {
		missing = append(missing, "--token, or --user and --password")
	}
	if s.tlsCert == "" {
		missing = append(missing, "--tls-cert and --tls-key")
	}
	if len(missing) > 0 {
		return usagef("--listen %s can be reached from other machines; give %s, or listen on 127.0.0.1",
			s.listen, strings.Join(missing, ", and "))
	}
	return nil
}

// isLocal reports whether only this machine can reach an address. One that is
// none is found by whoever listens on it.
func isLocal(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err != nil || isLoopback(host)
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

func (s *serveFlags) nodeConfig(log *slog.Logger) (node.Config, error) {
	cfg := node.Config{
		Name: cmp.Or(s.name, node.InventName()), Lease: s.lease, SessionsMax: s.sessionsMax, Logger: log,
		Retention:    bus.Retention{Keep: s.keep, ForgetExits: s.forgetExits},
		Installation: bus.Installation{Replicas: s.replicas},
	}
	if s.partitionsGiven {
		cfg.Installation.Partitions = s.partitions
	}
	if s.idleGiven {
		cfg.Installation.Idle = audience.Millis(s.idle.Milliseconds())
	}
	cfg.Installation.NoActivity, cfg.Installation.LinkCalls, cfg.Installation.Recreate = s.noActivity, s.linkCalls, s.recreate
	if s.forgetKeysGiven {
		cfg.Installation.ForgetKeys = audience.Millis(s.forgetKeys.Milliseconds())
	}
	if !s.external {
		cfg.Server = embedded.Config{
			Data: s.data, Listen: s.listen, SyncAlways: s.sync == "always",
			User: s.user, Password: s.password, Token: s.token, ProducerPassword: s.producer, SubscriberPassword: s.subscriber, GatewayPassword: s.gatewayUser,
			TLSCert: s.tlsCert, TLSKey: s.tlsKey, TLSCA: s.tlsCA, Open: s.open,
		}
		return cfg, nil
	}
	external, err := s.busConfig()
	external.Logger, external.ConnectPatience = log, s.wait
	cfg.NATS = &external
	return cfg, err
}

// anonymous reports whether the NATS server asks nobody who he is, as far as the
// flags tell.
func (s *serveFlags) anonymous() bool {
	return s.token == "" && s.user == "" && s.creds == "" && s.tlsCA == "" && !strings.Contains(s.url, "@")
}

// busConfig is how to reach the server without the SDK.
func (a *access) busConfig() (bus.Config, error) {
	if err := a.validate(); err != nil {
		return bus.Config{}, err
	}
	tls, err := a.tlsConfig()
	return bus.Config{URL: a.url, User: a.user, Password: a.password, Token: a.token, Credentials: a.creds, TLS: tls}, err
}
