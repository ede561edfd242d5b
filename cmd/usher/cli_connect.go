package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/node/nodeconfig"
	"github.com/usher-audiences/usher/internal/base/keypair"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source"
)

const defaultURL = "nats://127.0.0.1:4222"

// nameTimeout bounds the check of --installation.
const nameTimeout = 15 * time.Second

// connFlags hold the address of a NATS server and the credentials for it.
type connFlags struct {
	url      string
	token    string
	user     string
	password string
	creds    string
	tlsCA    string
	tlsCert  string
	tlsKey   string

	installation string       // the expected name, if any
	tlsLog       *slog.Logger // for renewals of the client certificate; may be nil
}

// addClientFlags adds the flags of a command that needs a running
// installation.
func (a *connFlags) addClientFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&a.url, "nats", defaultURL, "`URL` of the NATS server")
	f.StringVar(&a.installation, "installation", "", "refuse an installation without this `NAME`; needs operator permissions")
	f.StringVar(&a.token, "token", "", "token to authenticate with")
	f.StringVar(&a.user, "user", "", "user to authenticate as")
	f.StringVar(&a.password, "password", "", "password of the user")
	f.StringVar(&a.creds, "creds", "", "NATS credentials `FILE` (user JWT and key)")
	f.StringVar(&a.tlsCA, "tls-ca", "", "CA certificate `FILE` for verifying the server")
	f.StringVar(&a.tlsCert, "tls-cert", "", "client certificate `FILE`")
	f.StringVar(&a.tlsKey, "tls-key", "", "private key `FILE` of the client certificate")
	markAlternatives(f, []string{"token"}, []string{"user", "password", "creds"})
	markAlternatives(f, []string{"creds"}, []string{"user", "password"})
}

// addConnectionHelp adds the help topic that lists the connection flags, and makes the help of each command
// refer to it. A flag to which a command gives another meaning or default stays in that command's help.
func addConnectionHelp(root *cobra.Command) {
	var shared cobra.Command
	new(connFlags).addClientFlags(&shared)
	overNATS, overHTTP := shared.Flags().FlagUsages(), new(pflag.FlagSet)
	new(targetFlags).addAPIFlags(overHTTP)
	shared.Flags().AddFlagSet(overHTTP)
	root.AddCommand(&cobra.Command{
		Use:   "connection",
		Short: "Flags for connecting to an installation",
		Long: "Commands that use a running installation connect to NATS:\n\n" + overNATS + `
apply, diff, get, delete and members also work over HTTP, with a token from
"usher tokens create". The --tls flags then apply to HTTPS.

` + overHTTP.FlagUsages(),
	})
	standardUsage := shared.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		hidden := false
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if same := shared.Flags().Lookup(f.Name); same != nil && same.Usage == f.Usage && same.DefValue == f.DefValue {
				f.Hidden, hidden = true, true
			}
		})
		err := standardUsage(cmd)
		if cmd == root {
			cmd.Println(olderSpellings)
		}
		if hidden {
			cmd.Println("\nConnection flags: see \"usher help connection\".")
		}
		return err
	})
}

// client connects the SDK.
func (a *connFlags) client(more ...usher.Option) (*usher.Client, error) {
	options, err := a.natsOptions()
	if err != nil {
		return nil, err
	}
	more = append(more, usher.WithNATS(options...))
	c, err := usher.Connect(a.url, more...)
	if err == nil && natsconf.HasOnlyNodeInbox(c.Conn()) {
		c.Close()
		c, err = usher.Connect(a.url, append(more, usher.WithNATS(nodeInbox()))...)
	}
	if err != nil {
		return nil, a.withRemedy(err)
	}
	return c, nil
}

// conn connects without the SDK, for queries to the nodes.
func (a *connFlags) conn() (*nats.Conn, error) {
	nc, err := a.dial()
	if err == nil {
		natslink.LeaveMinority(context.Background(), nc)
	}
	return nc, err
}

// dial is conn on any server, for an optional query. Unlike conn, it sends nothing that a producer may not.
func (a *connFlags) dial(more ...nats.Option) (*nats.Conn, error) {
	options, err := a.natsOptions()
	if err != nil {
		return nil, err
	}
	options = append(options, nats.MaxReconnects(-1),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // the failed request returns the error too
	options = append(options, more...)
	nc, err := nats.Connect(a.url, natslink.Options(options...)...)
	if err == nil && natsconf.HasOnlyNodeInbox(nc) {
		nc.Close()
		nc, err = nats.Connect(a.url, natslink.Options(append(options, nodeInbox())...)...)
	}
	if err != nil {
		return nil, a.withRemedy(fmt.Errorf("%w at %s: %w", usher.ErrConnect, a.url, err))
	}
	return nc, nil
}

// nodeInbox receives responses where a node does, for a command that has inherited a node's credentials. It is not
// the first choice, because producers and subscribers may use only the default inbox.
func nodeInbox() nats.Option { return nats.CustomInboxPrefix(subject.InboxPrefix) }

// validate rejects a malformed --nats and unreadable credentials, which would otherwise fail only after a
// timeout.
func (a *connFlags) validate() error {
	for server := range strings.SplitSeq(a.url, ",") {
		server = strings.TrimSpace(server)
		if !strings.Contains(server, "://") {
			server = "nats://" + server
		}
		u, err := url.Parse(server)
		if err != nil || u.Hostname() == "" || !slices.Contains([]string{"nats", "tls", "ws", "wss"}, u.Scheme) {
			return usagef("--nats: expected a server URL such as %s, or a comma-separated list", defaultURL)
		}
	}
	if a.creds == "" {
		return nil
	}
	if _, err := os.ReadFile(a.creds); err != nil {
		return usagef("--creds: %w", err)
	}
	return nil
}

func (a *connFlags) natsOptions() ([]nats.Option, error) {
	cfg, err := a.busConfig()
	if err != nil {
		return nil, err
	}
	options := []nats.Option{nats.Name("usher"), nats.Timeout(5 * time.Second)}
	if a.token != "" {
		options = append(options, nats.Token(a.token))
	}
	if a.user != "" {
		options = append(options, nats.UserInfo(a.user, a.password))
	}
	if a.creds != "" {
		options = append(options, nats.UserCredentials(a.creds))
	}
	if cfg.TLS != nil {
		options = append(options, nats.Secure(cfg.TLS))
	}
	return options, nil
}

// tlsConfig returns nil if no flag asks for TLS. A tls:// URL then still uses TLS, with the system's
// certificate authorities.
func (a *connFlags) tlsConfig(serverURL string) (*tls.Config, error) {
	if a.tlsCA == "" && a.tlsCert == "" && a.tlsKey == "" {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if a.tlsCA != "" {
		pem, err := os.ReadFile(a.tlsCA)
		if err != nil {
			return nil, usagef("--tls-ca: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, usagef("--tls-ca: %s contains no PEM certificate", a.tlsCA)
		}
	}
	if (a.tlsCert == "") != (a.tlsKey == "") {
		return nil, usagef("--tls-cert and --tls-key must be given together")
	}
	if a.tlsCert != "" {
		pair, err := keypair.Load(a.tlsCert, a.tlsKey, a.tlsLog)
		if err != nil {
			return nil, usagef("--tls-cert: %w", err)
		}
		pair.Present(config)
		if a.tlsCA == "" && isLoopbackURL(serverURL) {
			config.RootCAs = systemRootsWith(pair.Current().Leaf)
		}
	}
	return config, nil
}

// isLoopbackURL reports whether a text is one URL, of this machine.
func isLoopbackURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	return u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
}

// systemRootsWith returns the system's certificate authorities and a certificate whose key the command holds. A
// command in a node's container inherits USHER_TLS_CERT, which there is the embedded server's own certificate.
func systemRootsWith(own *x509.Certificate) *x509.CertPool {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AddCert(own)
	return roots
}

// withRemedy adds a remedy to a connection or permission error.
func (a *connFlags) withRemedy(err error) error {
	switch {
	case err == nil, errors.As(err, new(*remedyError)):
		return err
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrAuthExpired):
		return &remedyError{err, "authentication failed: pass --token, --user and --password, or --creds (or set USHER_TOKEN and so on)"}
	case errors.Is(err, nats.ErrPermissionViolation):
		return &remedyError{err, "publishing needs producer permissions, and administration needs operator permissions; see deploy/nats/users.conf"}
	case errors.Is(err, nats.ErrSecureConnWanted):
		return &remedyError{err, "the server does not use TLS: use a nats:// URL without --tls-ca, --tls-cert and --tls-key"}
	case errors.As(err, new(*source.ReadError)) && strings.Contains(err.Error(), "tls"):
		return err // the --tls flags are for NATS, not for a source
	case errors.As(err, new(x509.HostnameError)):
		return &remedyError{err, "the certificate is another host's: connect to a name or address that it lists; with `usher cluster`, start each host's folder on that host"}
	case strings.Contains(err.Error(), "tls: "), strings.Contains(err.Error(), "tls error: "):
		return &remedyError{err, "pass the server's CA with --tls-ca and, if the server requires a client certificate, --tls-cert and --tls-key"}
	case errors.Is(err, node.ErrNobody):
		return &remedyError{err, "is `usher serve` running? Set the server with --nats or USHER_NATS (now " + a.url + ")"}
	case errors.Is(err, node.ErrNoAnswer):
		return &remedyError{err, "a node may be starting or disconnected: check `usher status` and retry"}
	case errors.Is(err, usher.ErrNotInstalled), errors.Is(err, bus.ErrNotInstalled):
		return &remedyError{err, "set the server with --nats or USHER_NATS (now " + a.url + ")"}
	case errors.Is(err, usher.ErrConnect):
		return &remedyError{err, "is `usher serve` running? Set the server with --nats or USHER_NATS"}
	default:
		return err
	}
}

// bus connects for commands that read or write definitions.
func (a *connFlags) bus(ctx context.Context) (*bus.Conn, error) {
	cfg, err := a.busConfig()
	if err != nil {
		return nil, err
	}
	return bus.Connect(ctx, cfg)
}

// busConfig returns the settings for connecting without the SDK. Every connection begins here, so it also
// checks --installation.
func (a *connFlags) busConfig() (bus.Config, error) {
	if err := a.validate(); err != nil {
		return bus.Config{}, err
	}
	tls, err := a.tlsConfig(a.url)
	cfg := bus.Config{URL: a.url, User: a.user, Password: a.password, Token: a.token, Credentials: a.creds, TLS: tls}
	if err != nil || a.installation == "" {
		return cfg, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), nameTimeout)
	defer cancel()
	conn, err := bus.Connect(ctx, cfg)
	if err == nil {
		defer conn.Close()
		_, err = conn.CheckName(ctx, a.installation)
		err = errors.Join(err, conn.NATS().LastError()) // a denied request only times out
	}
	if err != nil && !errors.Is(err, bus.ErrNotInstalled) { // a restore needs no installation
		return cfg, a.withRemedy(fmt.Errorf("--installation: %w", err))
	}
	return cfg, nil
}

// resourceKinds are the kinds of stored resource that definition files may hold.
func resourceKinds() control.Kinds { return nodeconfig.Kinds() }

// withControl connects, and passes the installation's write path to do.
func (a *connFlags) withControl(ctx context.Context, term *terminal, do func(*control.Service) error) error {
	return a.withBus(ctx, func(conn *bus.Conn) error { return asFlagError(do(control.New(conn, controlConfig(term)))) })
}

// withBus connects for the duration of do.
func (a *connFlags) withBus(ctx context.Context, do func(*bus.Conn) error) error {
	conn, err := a.bus(ctx)
	if err != nil {
		return a.withRemedy(err)
	}
	defer conn.Close()
	return a.withRemedy(do(conn))
}

func controlConfig(term *terminal) control.Config {
	warnings := slog.NewTextHandler(term.err, &slog.HandlerOptions{Level: slog.LevelWarn})
	return control.Config{Kinds: resourceKinds(), Logger: slog.New(warnings)}
}

// cliActor is the operating system's user. NATS credentials are shared per role, so they
// do not identify a person.
func cliActor() control.Actor {
	actor := control.Actor{Name: "uid " + strconv.Itoa(os.Getuid()), Kind: "user", Via: control.ViaCLI}
	if who, err := user.Current(); err == nil {
		actor.Name = who.Username
	}
	return actor
}

// asFlagError turns an invalid request into a usage error that names the flag.
func asFlagError(err error) error {
	var field *control.FieldError
	switch {
	case errors.As(err, &field):
		flag := map[string]string{
			"name": "NAME", "origins": "--origin", "serverOnly": "--server-only", "serverOnlyTraits": "--server-only-traits",
			"consent": "--require-consent", "deduplicateBy": "--deduplicate-by",
		}[field.Field]
		return usagef("%s%s", cmp.Or(flag, "--"+field.Field), field.Problem)
	case control.CodeOf(err) == control.CodeInvalid && !errors.As(err, new(*usageError)):
		return &usageError{err: err}
	default:
		return err
	}
}
