package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/replay/logsample"
)

// Severity is how bad a finding is.
type Severity string

// The severities.
const (
	Fine    Severity = "ok"
	Note    Severity = "note"    // no action needed, or the check could not run
	Warning Severity = "warning" // it works now, but may soon fail
	Failure Severity = "error"   // something is broken or misconfigured
)

// Finding is the result of one check.
type Finding struct {
	Severity Severity `json:"severity" enum:"ok,note,warning,error"`
	Check    string   `json:"check"`            // the check's name, a word or two
	About    string   `json:"about,omitempty"`  // a server, stream, subject ...
	Found    string   `json:"found"`            // a sentence
	Remedy   string   `json:"remedy,omitempty"` // how to fix it; empty if it is fine
	Detail   string   `json:"detail,omitempty"` // lines that are shown on request
}

// The checks, as findings name them.
const (
	checkReach       = "reachability"
	checkVersion     = "version"
	checkJetStream   = "jetstream"
	checkStorage     = "storage"
	checkClock       = "clock"
	checkInstalled   = "installation"
	checkMapping     = "mapping"
	checkPermissions = "permissions"
	checkStreams     = "streams"
	checkReplicas    = "replicas"
	checkConsumers   = "consumers"
	checkMembers     = "members"
	checkRejected    = "rejected"
)

// examineMax is the timeout of each request. Exceeding it is itself a finding.
const examineMax = 5 * time.Second

// denialPoll is how often the connection is polled for a permission violation.
const denialPoll = 20 * time.Millisecond

// Examine checks the servers that cfg names, and the installation on them, with the credentials of cfg. It
// returns both good and bad findings, and changes nothing.
func Examine(ctx context.Context, cfg Config) []Finding { return ExamineWith(ctx, cfg, nil) }

// ExamineWith is [Examine] for Usher's own further checks, which observe its sample of the logs.
func ExamineWith(ctx context.Context, cfg Config, observer logsample.Observer) []Finding {
	e := &examination{cfg: cfg, observer: observer, network: newNetwork()}
	if err := e.cfg.validate(); err != nil {
		e.add(Failure, checkReach, "", err.Error(), "")
		return e.findings
	}
	if !e.reach(ctx) {
		return e.findings
	}
	defer e.nc.Close()
	reportPings := e.observePings(ctx)
	e.examine(ctx)
	reportPings()
	return e.findings
}

// examine runs the checks that need a connection. It stops after a fault that would make the rest fail.
func (e *examination) examine(ctx context.Context) {
	e.asNode = natsconf.HasOnlyNodeInbox(e.nc) && e.canCreateConsumers()
	e.servers()
	statistics := e.allStatistics()
	e.uncheckedServers(statistics)
	e.patches()
	e.clocks(ctx)
	if !e.jetStream(ctx) {
		return
	}
	e.access()
	if !e.installation(ctx) {
		return
	}
	e.mapping(ctx)
	streams := e.streams(ctx)
	status := e.nodes(ctx)
	for _, stream := range streams {
		e.consumers(ctx, stream)
	}
	e.balance(streams)
	if status != nil {
		e.alarms(status.Alarms)
		e.rejected(ctx, status.RejectedBy)
	}
	if !e.failed(checkPermissions) {
		e.audienceStreams(ctx)
		e.identities(ctx)
		e.memory(ctx, streams, statistics)
		e.logGrowth(ctx, streams, statistics)
		e.level(ctx)
		e.cleanings(ctx)
		e.authMode(ctx)
	}
}

// Health runs those checks of [Examine] that describe a present fault, on this connection. It leaves out
// advice and past events, and reads no event or snapshot.
func (c *Conn) Health(ctx context.Context) []Finding {
	e := &examination{cfg: c.cfg, nc: c.nc, js: c.js, network: newNetwork()}
	if err := c.Connected(); err != nil {
		e.unreachable("", err, 1)
		return e.findings
	}
	e.servers()
	if e.jetStream(ctx) && e.installation(ctx) {
		e.mapping(ctx)
		e.streams(ctx)
		e.nodes(ctx)
		e.levelOn(ctx, c)
	}
	return e.findings
}

// examination is one run of Examine.
type examination struct {
	cfg      Config
	observer logsample.Observer // may be nil
	findings []Finding

	nc         *nats.Conn
	js         jetstream.JetStream
	asNode     bool // the credentials are those of deploy/nats/nodes.conf
	inst       Installation
	statistics []serverStatistics // empty without permission to read them
	network    network
	account    jetstream.Tier            // the limits that apply to the installation
	tiers      map[string]jetstream.Tier // empty if the account has one set of limits
	disks      []logStore                // of embedded servers

	indexBudget  int64  // the least --index-memory of the nodes; positive if they keep indexes
	indexBlocker string // a node that does not report its own, so that none are kept
}

func (e *examination) add(s Severity, check, about, found, remedy string) {
	if s == Fine {
		remedy = ""
	}
	e.findings = append(e.findings, Finding{Severity: s, Check: check, About: about, Found: found, Remedy: remedy})
}

// failed reports whether a check has found an error.
func (e *examination) failed(check string) bool {
	return slices.ContainsFunc(e.findings, func(f Finding) bool { return f.Severity == Failure && f.Check == check })
}

// options returns the options of a connection that neither reconnects nor logs.
func (e *examination) options() []nats.Option {
	c := Conn{cfg: e.cfg, log: e.cfg.Logger}
	return append(c.options(), nats.NoReconnect(), nats.Timeout(examineMax),
		nats.DisconnectErrHandler(nil), nats.ReconnectHandler(nil),
		// A permission violation becomes a finding rather than a log line.
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
}

// reach connects to each configured server, and keeps one connection.
func (e *examination) reach(ctx context.Context) bool {
	urls := strings.Split(e.cfg.URL, ",")
	var conns []*nats.Conn
	for _, url := range urls {
		url = strings.TrimSpace(url)
		begun := time.Now()
		nc, err := nats.Connect(url, natslink.Options(e.options()...)...)
		if err != nil {
			e.network.unreachable = append(e.network.unreachable, len(e.findings))
			e.unreachable(url, err, len(urls))
			continue
		}
		tls := "without TLS"
		if state, err := nc.TLSConnectionState(); err == nil {
			tls = "with TLS"
			e.certificates(nc.ConnectedServerName(), state.PeerCertificates, time.Now())
		}
		e.add(Fine, checkReach, nc.ConnectedServerName(), fmt.Sprintf("%s: connected in %v, %s",
			nc.ConnectedUrlRedacted(), time.Since(begun).Round(100*time.Microsecond), tls), "")
		e.natsFiles(ctx, nc)
		e.network.connected[nc.ConnectedServerName()] = url
		conns = append(conns, nc)
	}
	if len(conns) == 0 {
		return false
	}
	e.keepWidest(conns)
	e.cfg.URL = cmp.Or(e.network.connected[e.nc.ConnectedServerName()], e.cfg.URL) // for the checks that connect again
	var err error
	if e.js, err = jetstream.New(e.nc, jetstream.WithDefaultTimeout(examineMax)); err != nil {
		e.add(Failure, checkJetStream, "", err.Error(), "")
		return false
	}
	if cluster := e.nc.ConnectedClusterName(); cluster != "" && len(urls) == 1 {
		e.add(Note, checkReach, cluster, "only one server of the cluster was named and checked",
			"list all servers in --nats, separated by commas, for nodes too: they do not discover others")
	}
	return true
}

func (e *examination) unreachable(url string, err error, named int) {
	remedy := "check that nats-server is running there and that no firewall blocks this machine"
	switch {
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrAuthExpired):
		remedy = "authentication failed: compare the credentials with the server's configuration (deploy/nats/users.conf)"
	case errors.Is(err, nats.ErrSecureConnWanted):
		remedy = "the server does not use TLS: use a nats:// URL without --tls-ca, --tls-cert and --tls-key, or enable TLS as in deploy/nats/cluster-tls.conf"
	case errors.Is(err, nats.ErrSecureConnRequired), strings.Contains(err.Error(), "tls:"), strings.Contains(err.Error(), "tls error:"), strings.Contains(err.Error(), "x509:"):
		remedy = "the server requires TLS: use a tls:// URL, --tls-ca with its CA, and --tls-cert and --tls-key if it verifies clients"
	case named > 1:
		remedy += ". The cluster keeps working while a majority of its servers is up"
	}
	e.add(Failure, checkReach, url, err.Error(), remedy)
}

// request sends m and waits for the response. It returns a permission violation at once.
func (e *examination) request(m *nats.Msg) (*nats.Msg, error) {
	m.Reply = e.nc.NewInbox()
	var sub *nats.Subscription
	err := e.checkPermitted(func() (err error) {
		if sub, err = e.nc.SubscribeSync(m.Reply); err == nil {
			err = e.nc.PublishMsg(m)
		}
		return err
	})
	defer func() { _ = sub.Unsubscribe() }() // it fails only without a subscription or a connection
	if err != nil {
		return nil, err
	}
	return sub.NextMsg(examineMax)
}

// checkPermitted calls do and returns any permission violation that it caused. The server reports a violation
// before it answers the following ping.
func (e *examination) checkPermitted(do func() error) error {
	before := e.nc.LastError()
	if err := do(); err != nil {
		return err
	}
	if err := e.nc.FlushTimeout(examineMax); err != nil {
		return err
	}
	if after := e.nc.LastError(); after != before && errors.Is(after, nats.ErrPermissionViolation) { //nolint:errorlint // whether it is another one
		return after
	}
	return nil
}

// withTimeout calls do with a timeout of examineMax. A permission violation cancels it at once, and becomes
// the error.
func withTimeout[T any](ctx context.Context, e *examination, do func(context.Context) (T, error)) (T, error) {
	ctx, refuse := context.WithCancelCause(ctx)
	defer refuse(nil)
	ctx, cancel := context.WithTimeout(ctx, examineMax)
	defer cancel()
	before := e.nc.LastError()
	stop := retry.Every(denialPoll, func(time.Time) {
		if after := e.nc.LastError(); after != before && errors.Is(after, nats.ErrPermissionViolation) { //nolint:errorlint // whether it is another one
			refuse(after)
		}
	})
	result, err := do(ctx)
	cancel()
	stop()
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, nats.ErrPermissionViolation) {
		return result, cause
	}
	return result, err
}

func (e *examination) stream(ctx context.Context, name string) (jetstream.Stream, error) {
	return withTimeout(ctx, e, func(ctx context.Context) (jetstream.Stream, error) { return e.js.Stream(ctx, name) })
}

// enableJetStream is the remedy for a server without JetStream. A client cannot tell the two causes apart.
const enableJetStream = "a server turns JetStream off when its disk is full: see its log, free space and restart it (docs/operations.md#a-full-disk). " +
	"A new server needs `jetstream {}` in its configuration, and `jetstream: enabled` in the account's"

// jetStream checks the account's JetStream limits.
func (e *examination) jetStream(ctx context.Context) bool {
	info, err := withTimeout(ctx, e, e.js.AccountInfo)
	if errors.Is(err, nats.ErrPermissionViolation) {
		e.add(Failure, checkPermissions, "", "these credentials cannot use JetStream: "+err.Error(),
			"use operator credentials (deploy/nats/users.conf)")
		return false
	}
	if err != nil {
		remedy := "a majority of the servers must be up, reach each other and have free disk space (docs/operations.md#a-lost-server)"
		if wrapped := jetStreamError(&e.cfg, err); errors.Is(wrapped, ErrNoJetStream) {
			err, remedy = ErrNoJetStream, enableJetStream
		}
		e.add(Failure, checkJetStream, "", err.Error(), remedy)
		return false
	}
	e.tiers = info.Tiers
	if len(e.tiers) == 0 {
		e.accountLimits("account", info.Tier)
		e.accountStorage(info.Tier)
	}
	for _, name := range slices.Sorted(maps.Keys(e.tiers)) {
		e.accountLimits("account, tier "+name, withAllReplicas(name, e.tiers[name]))
	}
	if m := e.nc.MaxPayload(); m < payloadNeeded {
		e.add(Warning, checkJetStream, "max_payload", fmt.Sprintf("max_payload is %s, but a busy user's snapshot can reach %s", formatBytes(m), formatBytes(int64(payloadNeeded))),
			"set max_payload: 1MB in every server's configuration")
	}
	return true
}

// accountLimits reports the use and the limits of the account, or of one of its tiers.
func (e *examination) accountLimits(about string, t jetstream.Tier) {
	storage := formatLimit(t.Limits.MaxStore, formatBytes[int64])
	streams := formatLimit(int64(t.Limits.MaxStreams), formatCount)
	consumers := formatLimit(int64(t.Limits.MaxConsumers), formatCount)
	e.add(Fine, checkJetStream, about, fmt.Sprintf("%d streams, %s stored; limits: storage %s, streams %s, consumers %s",
		t.Streams, formatBytes(t.Store), storage, streams, consumers), "")
}

// accountStorage checks the storage limit that applies to the installation.
func (e *examination) accountStorage(t jetstream.Tier) {
	e.account = t
	e.storageUsage(Fine, "account", t.Store, t.Limits.MaxStore, "raise the account's storage limit, or lower --retention")
}

// tierName returns the tier of an account that holds the streams with this many replicas.
func tierName(replicas int) string { return "R" + strconv.Itoa(replicas) }

// withAllReplicas makes a tier's storage limit comparable to its use: the server counts one replica in the limit, and
// all of them in the use.
func withAllReplicas(name string, t jetstream.Tier) jetstream.Tier {
	if replicas, err := strconv.Atoi(strings.TrimPrefix(name, "R")); err == nil && t.Limits.MaxStore > 0 {
		t.Limits.MaxStore *= int64(replicas)
	}
	return t
}

// payloadNeeded is the max_payload that an installation of ordinary size needs.
const payloadNeeded = 1 << 20

// readInstallation reads the installation's settings.
func (e *examination) readInstallation(ctx context.Context) (Installation, error) {
	bucket, err := e.js.KeyValue(ctx, subject.BucketInstallation)
	if err != nil {
		return Installation{}, err
	}
	entry, err := bucket.Get(ctx, installationKey)
	if err != nil {
		return Installation{}, err
	}
	return decodeInstallation(entry.Value())
}

// installation reports the installation's settings.
func (e *examination) installation(ctx context.Context) bool {
	var err error
	e.inst, err = withTimeout(ctx, e, func(ctx context.Context) (Installation, error) {
		for {
			inst, err := e.readInstallation(ctx)
			// The bucket may have no leader for a moment.
			if !errors.Is(err, nats.ErrNoResponders) || retry.Sleep(ctx, denialPoll) != nil {
				return inst, err
			}
		}
	})
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		e.add(Failure, checkInstalled, "", "no installation exists on these servers, or in this account", "start a node: `usher serve --nats ...` creates one")
		return false
	}
	if err != nil {
		e.add(Failure, checkInstalled, subject.BucketInstallation, "cannot read the installation record: "+err.Error(), natsconf.ReadRemedy(err))
		return false
	}
	e.add(Fine, checkInstalled, "", fmt.Sprintf("%d partitions, %d replicas, session timeout %v",
		e.inst.Partitions, e.inst.Replicas, time.Duration(e.inst.Idle)*time.Millisecond), "")
	name := tierName(e.inst.Replicas)
	if tier, ok := e.tiers[name]; ok {
		e.accountStorage(withAllReplicas(name, tier))
	}
	return true
}

// storageUsage reports how full a store is, with the given severity while it has room. A limit of 0 or less
// means no limit.
func (e *examination) storageUsage(severity Severity, about string, used uint64, limit int64, remedy string) {
	if limit <= 0 {
		return
	}
	const warnPercent, failPercent = 80, 95
	percent := float64(used) / float64(limit) * 100
	switch {
	case percent >= failPercent:
		severity = Failure
	case percent >= warnPercent:
		severity = Warning
	}
	e.add(severity, checkStorage, about, fmt.Sprintf("%s of %s used or reserved, %.0f %%", formatBytes(used), formatBytes(limit), percent), remedy)
}

func formatBytes[N int64 | uint64](n N) string {
	const step = 1024
	value, unit := float64(n), "B"
	for _, larger := range []string{"KB", "MB", "GB", "TB", "PB"} {
		if value < step {
			break
		}
		value, unit = value/step, larger
	}
	if unit == "B" {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", value, unit)
}

func formatCount(n int64) string { return fmt.Sprint(n) }

func formatLimit(n int64, words func(int64) string) string {
	if n <= 0 {
		return "none"
	}
	return words(n)
}
