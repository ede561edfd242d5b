package embedded

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/filelock"
	"github.com/usher-audiences/usher/internal/base/keypair"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/broker/storedir"
)

var (
	// ErrInUse is returned when another process has the data directory open.
	ErrInUse = errors.New("another process uses this data directory")
	// ErrExposed is returned when the server would listen beyond this machine
	// without authentication and TLS.
	ErrExposed = errors.New("listening on a non-loopback address requires authentication and TLS")
)

const (
	// syncInterval bounds the acknowledged writes that a power loss can lose. A process crash loses none,
	// because the kernel has the written pages.
	syncInterval = time.Second
	// payloadMax is the default message size limit, which fits a very active user's snapshot. A larger one is
	// stored in parts. Package rules has a much lower limit for events.
	payloadMax = 8 << 20
	// writeDeadline is how long a client may read nothing before it is disconnected, as in deploy/nats. Until
	// then its pending data stays in memory. A client that merely reads slowly stays connected.
	writeDeadline = 2 * time.Second
	// filesPerLog and filesReserved are the file descriptors withheld from clients: a server that cannot open
	// its own files stops storing messages.
	filesPerLog   = 4
	filesReserved = 132
	// connectionsMin is the number of connections allowed however low the file limit is.
	connectionsMin = 16
	// readyMax is how long recovering the streams may take.
	readyMax  = 5 * time.Minute
	readyStep = 200 * time.Millisecond
)

// Config configures the server.
type Config struct {
	// Data is the data directory. It is created if it is missing, and refused if it has unrelated files.
	Data string
	// Listen is the address for clients: "127.0.0.1:0" takes a free port.
	// Empty means that only this process can connect.
	Listen string
	// Partitions is the installation's number of partitions. Default 16.
	Partitions int
	// PayloadMax is the largest message, in bytes. Default 8 MB.
	PayloadMax int32
	// SyncAlways waits for the disk before each acknowledgement.
	SyncAlways bool

	// User and Password, or Token, are the credentials that clients need. On a loopback address they permit
	// everything. On any other address they authenticate the operator, and producers, subscribers and
	// gateways are separate users, each enabled by its password. The accounts are those of deploy/nats.
	User, Password                                        string
	Token                                                 string
	ProducerPassword, SubscriberPassword, GatewayPassword string
	// TLSCert and TLSKey are paths of PEM files, which new connections read again. With TLSCA, clients must present a
	// certificate signed by it.
	TLSCert, TLSKey, TLSCA string
	// Open allows a non-loopback address without TLS and, if no token or user is set, without authentication.
	// Use it where something else restricts access, such as a container's network.
	Open bool
	// Elsewhere is the fraction of the process's connections ([ConnectionsMax]) that is reserved for its
	// other listeners.
	Elsewhere float64

	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Data == "" {
		return errors.New("no data directory is set")
	}
	c.Partitions = cmp.Or(c.Partitions, 16)
	if c.Partitions < 0 || c.Partitions > subject.PartitionsMax {
		return fmt.Errorf("%d partitions: expected 1 to %d", c.Partitions, subject.PartitionsMax)
	}
	c.PayloadMax = cmp.Or(c.PayloadMax, payloadMax)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if (c.TLSCert == "") != (c.TLSKey == "") {
		return errors.New("TLS needs both a certificate and its key")
	}
	if c.TLSCA != "" && c.TLSCert == "" {
		return errors.New("verifying clients requires TLS: also pass a certificate and its key")
	}
	if c.User != "" && c.Password == "" {
		return fmt.Errorf("user %q: no password given", c.User)
	}
	return nil
}

// isExposed reports whether other machines can reach the server.
func (c *Config) isExposed() bool {
	host, _, err := net.SplitHostPort(c.Listen)
	ip := net.ParseIP(host)
	return err == nil && host != "localhost" && (ip == nil || !ip.IsLoopback())
}

// hasRoles reports whether clients have separate accounts.
func (c *Config) hasRoles() bool {
	hasCredentials := c.User != "" || c.Token != ""
	hasRolePassword := c.ProducerPassword != "" || c.SubscriberPassword != "" || c.GatewayPassword != ""
	return (c.isExposed() && hasCredentials) || hasRolePassword
}

// Server is a running server.
type Server struct {
	server *server.Server
	lock   *filelock.File
	node   Credentials
	broken <-chan string
	unread []string
}

// Unread returns the streams that have messages but lost their settings, as in a power loss. Creating such a
// stream recovers its messages; its durable consumers return at the server's next start.
func (s *Server) Unread() []string { return s.unread }

// Broken receives the reason, once, when the server can no longer store everything. Only a restart recovers
// from that.
func (s *Server) Broken() <-chan string { return s.broken }

// Credentials authenticate a client.
type Credentials struct{ User, Password, Token string }

// Credentials returns the credentials of the node that embeds the server.
func (s *Server) Credentials() Credentials { return s.node }

// Start runs a server and waits until it can be used.
func Start(cfg Config) (*Server, error) {
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("embedded server: %w", err)
	}
	opts, err := cfg.options()
	if err != nil {
		return nil, fmt.Errorf("embedded server: %w", err)
	}
	if err := storedir.Check(cfg.Data, lockFile); err != nil {
		return nil, fmt.Errorf("embedded server: %w", err)
	}
	if err := checkDataDir(cfg.Data); err != nil {
		return nil, fmt.Errorf("embedded server in %s: %w", cfg.Data, err)
	}
	if err := os.MkdirAll(cfg.Data, 0o750); err != nil {
		return nil, fmt.Errorf("embedded server: %w", err)
	}
	lock, err := takeLock(filepath.Join(cfg.Data, lockFile))
	if err != nil {
		return nil, fmt.Errorf("embedded server in %s: %w", cfg.Data, err)
	}
	storedir.Repair(cfg.Data, cfg.Logger)
	broken := make(chan string, 1)
	unread, err := removeBrokenSettings(cfg.Data)
	var s *server.Server
	if err == nil {
		s, err = start(&cfg, opts, broken)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("embedded server in %s: %w", cfg.Data, err), lock.Close())
	}
	node := Credentials{cfg.User, cfg.Password, cfg.Token}
	if r, ok := opts.CustomClientAuthentication.(*roles); ok {
		node = Credentials{User: nodeUser, Password: r.users[nodeUser].Password}
	}
	return &Server{server: s, lock: lock, node: node, broken: broken, unread: unread}, nil
}

func start(cfg *Config, opts *server.Options, broken chan string) (*server.Server, error) {
	s, err := server.NewServer(opts)
	if err != nil {
		return nil, err
	}
	log := &logger{log: cfg.Logger, fatal: make(chan string, 1), broken: broken, slow: rate.Sometimes{First: 10, Interval: time.Minute}}
	s.SetLoggerV2(log, false, false, false)
	for _, m := range subject.Mappings(cfg.Partitions) {
		if err := s.GlobalAccount().AddMapping(m.Source, m.Destination); err != nil {
			return nil, fmt.Errorf("map %s to %s: %w", m.Source, m.Destination, err)
		}
	}
	if r, ok := opts.CustomClientAuthentication.(*roles); ok {
		if err := r.admit(s, cfg); err != nil {
			return nil, err
		}
	}
	s.Start()
	err = ready(s, log.fatal)
	if err == nil && !cfg.hasRoles() {
		err = importStatistics(s)
	}
	if err != nil {
		s.Shutdown()
		s.WaitForShutdown()
		return nil, err
	}
	return s, nil
}

// importStatistics lets `usher doctor` see the memory limit of a server without the accounts of deploy/nats.
// Its system account exists only once it has started.
func importStatistics(s *server.Server) error {
	const statistics = "$SYS.REQ.SERVER.PING.STATSZ"
	global := s.GlobalAccount()
	if err := s.SystemAccount().AddServiceExport(statistics, []*server.Account{global}); err != nil {
		return err
	}
	return global.AddServiceImport(s.SystemAccount(), natsconf.EmbeddedStatistics, statistics)
}

// ready waits until the server is usable, or returns why it failed to start.
func ready(s *server.Server, fatal <-chan string) error {
	for end := time.Now().Add(readyMax); time.Now().Before(end); {
		if s.ReadyForConnections(readyStep) && s.JetStreamEnabled() {
			return nil
		}
		select {
		case text := <-fatal:
			return errors.New(text)
		default:
		}
	}
	return fmt.Errorf("not ready after %v: check that the directory is writable, and see the log", readyMax)
}

// ClientURL returns the URL for clients. It is meaningless if Listen was empty.
func (s *Server) ClientURL() string { return s.server.ClientURL() }

// ID returns the ID that the server gives its clients. It is new at each start.
func (s *Server) ID() string { return s.server.ID() }

// InProcess returns a provider of connections that bypass the network.
func (s *Server) InProcess() nats.InProcessConnProvider { return s.server }

// Shutdown stops the server and waits until everything is on disk.
func (s *Server) Shutdown() error {
	s.server.Shutdown()
	s.server.WaitForShutdown()
	return s.lock.Close()
}

// consumersMax replaces the server's default of 1,000 consumers per stream, which destinations
// alone may use up.
const consumersMax = 10_000

func (c *Config) options() (*server.Options, error) {
	opts := &server.Options{
		ServerName: "usher", NoSigs: true, NoLog: true, NoSystemAccount: false,
		JetStream: true, StoreDir: c.Data, MaxPayload: c.PayloadMax, MaxConn: connectionsMax(filesMax(), c.Partitions, c.Elsewhere),
		JetStreamLimits: server.JSLimitOpts{DefaultMaxConsumers: consumersMax},
		SyncInterval:    syncInterval, SyncAlways: c.SyncAlways,
		WriteDeadline: writeDeadline, WriteTimeout: server.WriteTimeoutPolicyRetry,
		// Most subjects name a user or a request, and are matched once. Each connection has its own cache for the others.
		NoSublistCache: true,
		Username:       c.User, Password: c.Password, Authorization: c.Token,
	}
	if c.hasRoles() {
		if err := c.addAccounts(opts); err != nil {
			return nil, err
		}
	}
	if c.Listen == "" {
		opts.DontListen = true
		return opts, nil
	}
	if err := c.listen(opts); err != nil {
		return nil, err
	}
	if c.TLSCert != "" {
		conf, err := server.GenTLSConfig(&server.TLSConfigOpts{CertFile: c.TLSCert, KeyFile: c.TLSKey, CaFile: c.TLSCA, Verify: c.TLSCA != ""})
		if err != nil {
			return nil, fmt.Errorf("TLS certificate %s with key %s: %w", c.TLSCert, c.TLSKey, err)
		}
		pair, err := keypair.Load(c.TLSCert, c.TLSKey, c.Logger)
		if err != nil {
			return nil, fmt.Errorf("TLS certificate: %w", err)
		}
		pair.Present(conf)
		opts.TLS = true
		opts.TLSConfig = conf
		opts.TLSVerify = c.TLSCA != ""
	}
	return opts, nil
}

// ConnectionsMax returns how many connections the process may have on all its listeners, while leaving enough
// file descriptors for a server with that many partitions. 0 means unknown.
func ConnectionsMax(partitions int) int { return connectionsMax(filesMax(), partitions, 0) }

// connectionsMax returns the server's connection limit, given the file limit and the fraction reserved for
// other listeners. 0 selects the server's default.
func connectionsMax(files, partitions int, elsewhere float64) int {
	if files == 0 {
		return 0
	}
	left := files - filesPerLog*partitions - filesReserved
	if elsewhere > 0 {
		left -= int(elsewhere * float64(connectionsMax(files, partitions, 0)))
	}
	return min(max(left, connectionsMin), server.DEFAULT_MAX_CONNECTIONS)
}

func (c *Config) listen(opts *server.Options) error {
	host, port, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return fmt.Errorf("listen address %q: expected host:port, such as 127.0.0.1:4222", c.Listen)
	}
	protected := (c.User != "" || c.Token != "") && c.TLSCert != ""
	if c.isExposed() && !protected && !c.Open {
		return fmt.Errorf("%w: %q is reachable from other machines; set a token or a user and password, and a TLS certificate and key, or listen on 127.0.0.1", ErrExposed, c.Listen)
	}
	n, err := strconv.Atoi(port)
	if err != nil || n < 0 || n > 65535 {
		return fmt.Errorf("listen address %q: %q is not a port", c.Listen, port)
	}
	if n == 0 {
		n = server.RANDOM_PORT
	}
	if host == "" {
		host = server.DEFAULT_HOST
	}
	opts.Host, opts.Port = host, n
	return nil
}
