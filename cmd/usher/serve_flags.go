package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	presets "github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/rules/audience"
)

type serveFlags struct {
	connFlags
	sessionFlags
	listen         string
	http           string
	data           string
	localCopy      string
	partitions     int
	sessionsMax    int
	audiences      string
	prune          bool
	keepCampaigns  bool
	logFormat      string
	verbose        bool
	sync           string
	keep           time.Duration
	forgetExits    time.Duration
	forgetKeys     time.Duration
	name           string
	lease          time.Duration
	replicas       int
	maxStorage     sizeValue
	indexMemory    budgetValue
	recreate       bool
	wait           time.Duration
	drain          time.Duration
	tracing        tracingFlags
	gateway        string
	gateways       gatewayFlags
	outbound       destinationFlags
	syncSources    syncSourceFlags
	secretsKeyFile string
	pprof          bool
	requireAuth    bool
	oidc           oidcFlags
	open           bool
	producer       string // passwords
	subscriber     string
	gatewayUser    string

	installationName string
	changeNoActivity bool

	external     bool
	hostedServer string                 // the name of the cluster's server in this process, which would stop with the node
	given        func(flag string) bool // a setting whose flag is not given is inherited from the installation
}

func (s *serveFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	s.given = f.Changed
	f.StringVar(&s.url, "nats", "", "`URL` of an external NATS server to use instead of the embedded one")
	f.DurationVar(&s.wait, "wait", time.Minute, "with --nats: how long to wait at start for a server, for a cluster leader, and for nodes of an older evaluation version to stop")
	f.StringVar(&s.listen, "listen", "127.0.0.1:4222", "listen `ADDRESS` of the embedded server; port 0 picks a free port")
	f.BoolVar(&s.open, "open", false, "allow a non-loopback --listen without TLS or credentials; set in the container image")
	f.StringVar(&s.http, "http", "127.0.0.1:8081", "`ADDRESS` of the console, HTTP API, /healthz, /readyz and /metrics; empty disables it")
	f.BoolVar(&s.requireAuth, "require-auth", false, "require a token or console account for all data on --http, even from this machine; use it behind a reverse proxy")
	f.StringVar(&s.data, "data", "./usher-data", "data `DIR` of the embedded server")
	f.StringVar(&s.localCopy, "local-copy", "", "`DIR` for this node's disposable copy of the snapshots, or off (default: local-copy in --data; off with --nats)")
	f.IntVar(&s.partitions, "partitions", 16, "number of partitions; with --nats, that of the server's mapping if omitted; fixed at installation")
	f.StringVar(&s.installationName, "installation", "", "refuse an installation with another `NAME`; one without a name gets it if no other node is running")
	f.StringVar(&s.name, "name", "", "unique, stable name of this node (default: generated)")
	f.DurationVar(&s.lease, "lease", time.Second, "time without a heartbeat after which a node is considered failed")
	f.DurationVar(&s.drain, "drain-timeout", drainMax, "time limit for the drain of a shutdown, after up to 30s for busy workers; the next owner finishes the rest")
	f.IntVar(&s.replicas, "replicas", 0, "NATS replicas: 1, 3 or 5 (default: unchanged; for a new installation, 3 in a cluster and otherwise 1)")
	f.Var(&s.maxStorage, "max-storage", "storage per replica, such as 10GB, to divide among the streams, for a NATS account that requires max_bytes (default: unchanged; for a new installation, no limit)")
	f.Var(&s.indexMemory, "index-memory", "memory of each NATS server, such as 2GB, for the indexes that make returning members fast; "+
		"0 keeps none (default: a quarter of the memory limit if the server runs in this process, and otherwise none)")
	f.BoolVar(&s.recreate, "recreate", false, "recreate missing streams instead of refusing to start")
	f.IntVar(&s.sessionsMax, "sessions-max", 500_000, "maximum users cached in memory; idle ones are compressed, the least recently used are evicted")
	f.StringVar(&s.audiences, "audiences", "", "apply the definitions in `DIR` at start")
	f.BoolVar(&s.prune, "prune", false, "with --audiences: delete audiences that DIR does not define")
	f.BoolVar(&s.keepCampaigns, "keep-campaigns", false, keepCampaignsUsage)
	f.StringVar(&s.logFormat, "log-format", "text", "log format: text or json")
	f.BoolVar(&s.verbose, "verbose", false, "log a line for each partition, as --log-format json does")
	f.StringVar(&s.token, "token", "", "token that clients must present; with --nats, the token to connect with")
	f.StringVar(&s.user, "user", "", "user name that clients must present; with --nats, the user to connect as")
	f.StringVar(&s.password, "password", "", "password of the user")
	f.StringVar(&s.producer, "producer-password", "", "embedded server: password of the user producer, who can only publish events")
	f.StringVar(&s.subscriber, "subscriber-password", "", "embedded server: password of the user subscriber, who can read transitions and look up users")
	f.StringVar(&s.gatewayUser, "gateway-password", "", "embedded server: password of the user gateway, for usher gateway on other machines")
	f.StringVar(&s.creds, "creds", "", "with --nats: NATS credentials `FILE` (user JWT and key)")
	f.StringVar(&s.tlsCert, "tls-cert", "", "server certificate `FILE`; with --nats, the client certificate")
	f.StringVar(&s.tlsKey, "tls-key", "", "private key `FILE` of the certificate")
	f.StringVar(&s.tlsCA, "tls-ca", "", "CA `FILE` for verifying clients; with --nats, for verifying the server")
	f.StringVar(&s.sync, "sync", "interval", "always: fsync before acknowledging; interval: a power loss can cost the last second")
	daysVar(f, &s.keep, "keep", 72*time.Hour, "how long events are retained in the logs; stored for all nodes, and unchanged if omitted")
	daysVar(f, &s.forgetExits, "forget-exits", 90*24*time.Hour, "how long exits are retained; stored for all nodes, and unchanged if omitted")
	daysVar(f, &s.forgetKeys, "forget-keys", 365*24*time.Hour, "idle time after which a user without memberships expires; fixed at installation")
	f.Var(&s.forgetAnonymous, "forget-anonymous", forgetAnonymousUsage+"; given alone, it turns --forget-blank off"+
		"; a change is stored as a revision (default: unchanged; for a new installation, 30d)")
	switchVar(f, &s.forgetBlank, "forget-blank", forgetBlankUsage+" after --retention plus two days; a change is stored as a revision (default: false with --forget-anonymous; otherwise unchanged, and true for a new installation)")
	f.DurationVar(&s.idle, "idle", 30*time.Minute, idleUsage+"; fixed at installation")
	f.StringArrayVar(&s.noActivity, "no-activity", nil, noActivityUsage+"; stored for all nodes, and unchanged if omitted")
	f.BoolVar(&s.changeNoActivity, "change-no-activity", false,
		"replace the stored --no-activity list with the given one, or with none, for later events; stop all nodes first")
	f.BoolVar(&s.linkCalls, "link-calls", false, linkCallsUsage+"; fixed at installation")
	s.tracing.add(f)
	s.outbound.add(f)
	s.syncSources.add(f)
	f.StringVar(&s.secretsKeyFile, "secrets-key-file", "",
		"`FILE` with the key that encrypts stored secrets, the same on every node (default: the text of USHER_SECRETS_KEY, or else secrets.key in --data)")
	s.oidc.add(f)
	f.StringVar(&s.gateway, "gateway", "", "`ADDRESS`, such as :8080, of the HTTP gateway for Segment, RudderStack, Jitsu and Snowplow SDKs")
	s.gateways.add(f, "gateway-")
	f.BoolVar(&s.pprof, "pprof", false, "serve profiles on --http, under /debug/pprof/")
	markAlternatives(f, []string{"nats", "creds", "replicas"}, []string{"listen", "data", "sync"})
}

// Bounds of --lease. A shorter lease would expire during a pause of the scheduler or the network. A longer
// one delays the failover of a dead node's partitions.
const (
	leaseMin = 200 * time.Millisecond
	leaseMax = time.Minute
)

// check validates the flags before anything is started.
func (s *serveFlags) check(cmd *cobra.Command) error {
	f := cmd.Flags()
	s.external = f.Changed("nats")
	switch {
	case s.partitions < 1 || s.partitions > subject.PartitionsMax:
		return usagef("--partitions %d: expected 1 to %d", s.partitions, subject.PartitionsMax)
	case s.sessionsMax < 1:
		return usagef("--sessions-max %d: expected at least 1", s.sessionsMax)
	case s.lease < leaseMin || s.lease > leaseMax:
		return usagef("--lease %v: expected %v to %v", s.lease, leaseMin, leaseMax)
	case len(s.name) > subject.KeyMax:
		return usagef("--name: expected at most %d bytes", subject.KeyMax)
	case s.replicas != 0 && s.replicas != 1 && s.replicas != 3 && s.replicas != 5:
		return usagef("--replicas %d: expected 1, 3 or 5", s.replicas)
	case s.replicas > 1 && !s.external:
		return usagef("--replicas %d needs a NATS cluster: pass --nats", s.replicas)
	case s.data == "":
		return usagef("--data is empty: expected a directory, such as ./usher-data")
	case s.wait < 0:
		return usagef("--wait %v: must not be negative", s.wait)
	case s.drain <= 0:
		return usagef("--drain-timeout %v: must be positive", s.drain)
	case s.sync != "always" && s.sync != "interval":
		return usagef("--sync %q: expected always or interval", s.sync)
	case s.logFormat != "text" && s.logFormat != "json":
		return usagef("--log-format %q: expected text or json", s.logFormat)
	case s.idle < time.Millisecond:
		return usagef("--session-timeout (--idle) %v: expected at least 1ms", s.idle)
	case s.keep < time.Minute:
		return usagef("--retention (--keep) %v: expected at least 1m", s.keep)
	case s.prune && s.audiences == "":
		return usagef("--prune requires --audiences DIR")
	case s.user != "" && s.password == "":
		return usagef("--user %s needs --password", s.user)
	case s.oidc.config.Issuer != "" && s.http == "":
		return usagef("--oidc-issuer requires an --http address")
	case s.pprof && s.http == "":
		return usagef("--pprof requires an --http address")
	case s.pprof && s.requireAuth:
		return usagef("--pprof cannot be combined with --require-auth: profiles have no authentication and expose the command line")
	case s.pprof && !isLocal(s.http):
		return usagef("--pprof would expose the process's memory on --http %s: listen on 127.0.0.1 and connect by SSH or `kubectl port-forward`", s.http)
	case s.external && (f.Changed("listen") || f.Changed("data") || f.Changed("sync")):
		return usagef("--listen, --data and --sync configure the embedded server and cannot be combined with --nats")
	case !s.external && s.creds != "":
		return usagef("--creds requires --nats")
	}
	_, noData := os.Stat(s.data)
	mayInherit := !s.given("keep") && (s.external || noData == nil) // the node then checks
	if err := s.checkExpiry(s.keep); err != nil && !mayInherit {
		return err
	}
	if s.gateways.country != "" && s.gateway == "" {
		return usagef("--gateway-country-header requires --gateway ADDRESS")
	}
	if s.gateways.cert != "" && s.gateway == "" {
		return usagef("--gateway-https-cert requires --gateway ADDRESS")
	}
	if _, err := s.gateways.certificate(slog.New(slog.DiscardHandler)); err != nil || s.external {
		return err
	}
	return s.checkListen()
}

// checkExpiry compares the --forget flags with the retention of the logs.
func (s *serveFlags) checkExpiry(keep time.Duration) error {
	switch {
	case s.given("forget-exits") && s.forgetExits < keep+48*time.Hour:
		return usagef("--forget-exits %v: must be at least two days longer than --retention (--keep) %v, so that a replay never needs an expired exit", s.forgetExits, keep)
	case s.given("forget-keys") && s.forgetKeys < keep+48*time.Hour:
		return usagef("--forget-keys %v: must be at least two days longer than --retention (--keep) %v, so that a replay never needs an expired user", s.forgetKeys, keep)
	case s.forgetAnonymous.duration > 0 && s.forgetAnonymous.duration < keep+48*time.Hour:
		return usagef("--forget-anonymous %v: must be at least two days longer than --retention (--keep) %v, so that a replay never needs an expired visitor", &s.forgetAnonymous, keep)
	}
	return nil
}

// checkListen refuses to expose the embedded server to the network without credentials and TLS.
func (s *serveFlags) checkListen() error {
	if _, _, err := net.SplitHostPort(s.listen); err != nil {
		return usagef("--listen %q: expected HOST:PORT, such as 127.0.0.1:4222", s.listen)
	}
	if (s.tlsCert == "") != (s.tlsKey == "") {
		return usagef("--tls-cert and --tls-key must be given together")
	}
	if (s.producer != "" || s.subscriber != "" || s.gatewayUser != "") && s.token == "" && s.user == "" {
		return usagef("--producer-password, --subscriber-password and --gateway-password require operator credentials: pass --token, or --user and --password (or set USHER_TOKEN and so on)")
	}
	if isLocal(s.listen) || s.open {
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
		return usagef("--listen %s is reachable from other machines: pass %s, or listen on 127.0.0.1",
			s.listen, strings.Join(missing, ", and "))
	}
	return nil
}

// isLocal reports whether only this machine can reach an address. A malformed address counts as local;
// listening on it fails later.
func isLocal(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err != nil || host == "localhost" || net.ParseIP(host).IsLoopback()
}

func (s *serveFlags) nodeConfig(log *slog.Logger) (node.Config, error) {
	cfg := node.Config{
		Name: cmp.Or(s.name, node.InventName()), Lease: s.lease, SessionsMax: s.sessionsMax, LocalCopy: s.localCopy, Logger: log,
		InstallationName: s.installationName,
		IndexMemory:      int64(s.indexMemory.sizeValue),
		HostedServer:     s.hostedServer,
		ChangeNoActivity: s.changeNoActivity,
		Installation:     bus.Installation{Replicas: s.replicas, StorageBytesMax: int64(s.maxStorage)},

		ForgetAnonymous: s.forgetAnonymous.duration, CheckRetention: s.checkExpiry, SecretsKeyFile: s.secretsKeyFile,
	}
	if s.given("forget-blank") {
		cfg.ForgetBlank = &s.forgetBlank
	}
	if s.given("keep") {
		cfg.Retention.Keep = s.keep
	}
	if s.given("forget-exits") {
		cfg.Retention.ForgetExits = s.forgetExits
	}
	if s.given("partitions") {
		cfg.Installation.Partitions = s.partitions
	}
	if s.given("idle") {
		cfg.Installation.Idle = audience.Millis(s.idle.Milliseconds())
	}
	cfg.Installation.NoActivity = s.noActivity
	cfg.Installation.LinkCalls = s.linkCalls
	cfg.Installation.Recreate = s.recreate
	if s.given("forget-keys") {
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
	s.tlsLog = log
	external, err := s.busConfig()
	external.Logger, external.ConnectPatience = log, s.wait
	cfg.NATS = &external
	cfg.UpgradeWait = max(s.wait, time.Nanosecond) // 0 would mean the default
	if s.hostedServer != "" {
		cfg.UpgradeWait = math.MaxInt64
	}
	return cfg, err
}

// anonymous reports whether, judging by the flags, the NATS server accepts clients without credentials.
func (s *serveFlags) anonymous() bool {
	return s.token == "" && s.user == "" && s.creds == "" && s.tlsCA == "" && !strings.Contains(s.url, "@")
}

// budgetValue is a size that may be 0, which it holds as -1, to tell it from an omitted flag.
type budgetValue struct{ sizeValue }

func (v *budgetValue) String() string { return new(max(0, v.sizeValue)).String() }

func (v *budgetValue) Set(text string) error {
	if text == "0" {
		v.sizeValue = -1
		return nil
	}
	if err := v.sizeValue.Set(text); err != nil {
		return fmt.Errorf("%w, or 0", err)
	}
	return nil
}

// destinationFlags name the secrets and private hosts that stored destinations may use on this node.
type destinationFlags struct {
	secrets, private []string
}

func (d *destinationFlags) add(f *pflag.FlagSet) {
	f.StringArrayVar(&d.secrets, "destination-secret", nil,
		"let destinations use a secret with some hosts: `NAME=HOST[,HOST]` for an environment variable, or file:PATH=HOST[,HOST]; repeat it, or separate several by semicolons")
	f.StringSliceVar(&d.private, "destination-allow-private", nil, "let destinations reach `HOST:PORT` at a loopback or private address; may be repeated")
}

// opener returns a function that opens a destination's sender with the allowed secrets.
func (d *destinationFlags) opener(term *terminal) (func(preset.Config) (preset.Sender, error), error) {
	policy := outbound.Policy{Env: term.env}
	for binding := range strings.SplitSeq(strings.Join(d.secrets, ";"), ";") {
		binding = strings.TrimSpace(binding)
		if binding == "" {
			continue
		}
		if err := policy.AllowSecret(binding); err != nil {
			return nil, usagef("--destination-secret: %w", err)
		}
	}
	for _, host := range d.private {
		if err := policy.AllowPrivateHost(host); err != nil {
			return nil, usagef("--destination-allow-private: %w", err)
		}
	}
	return func(cfg preset.Config) (preset.Sender, error) { return presets.Open(cfg, policy) }, nil
}

// syncSourceFlags name the connections and directories that stored syncs may read on this node.
type syncSourceFlags struct {
	connections, directories, private []string
}

func (s *syncSourceFlags) add(f *pflag.FlagSet) {
	f.StringSliceVar(&s.connections, "sync-connection", nil,
		"let stored syncs read a database or S3 prefix whose URL is in the environment, `NAME=VARIABLE`, or in a file, NAME=file:PATH; may be repeated")
	f.StringSliceVar(&s.directories, "sync-directory", nil, "let stored syncs read the files in a directory: `NAME=PATH`; may be repeated")
	f.StringSliceVar(&s.private, "sync-allow-private", nil, "let connections that are stored as secrets reach `HOST:PORT` at a loopback or private address; may be repeated")
}

func (s *syncSourceFlags) catalog(term *terminal) (*traitsync.Catalog, error) {
	catalog := new(traitsync.Catalog)
	for _, binding := range s.connections {
		if err := catalog.AddConnection(binding, term.env); err != nil {
			return nil, usagef("--sync-connection: %w", err)
		}
	}
	for _, binding := range s.directories {
		if err := catalog.AddDirectory(binding); err != nil {
			return nil, usagef("--sync-directory: %w", err)
		}
	}
	for _, host := range s.private {
		if err := catalog.AllowPrivateHost(host); err != nil {
			return nil, usagef("--sync-allow-private: %w", err)
		}
	}
	return catalog, nil
}
