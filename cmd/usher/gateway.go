package main

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/net/http/httpguts"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/ops/tuning"
	"github.com/usher-audiences/usher/internal/server/ingress"
	"github.com/usher-audiences/usher/internal/server/listener"
)

// gatewayFlags configure the ingestion of events over HTTP.
type gatewayFlags struct {
	anyKey    bool
	addresses bool
	notice    time.Duration
	cert, key string // files
	prefix    string // of the flags
	publicURL publicURL
	country   headerName
}

// add adds the flags. The prefix tells them apart from those of a node.
func (g *gatewayFlags) add(f *pflag.FlagSet, prefix string) {
	g.prefix = prefix
	f.StringVar(&g.cert, prefix+"https-cert", "", "TLS certificate `FILE` for accepting events over HTTPS; a renewed file is reloaded without a restart")
	f.StringVar(&g.key, prefix+"https-key", "", "private key `FILE` of that certificate")
	f.BoolVar(&g.anyKey, prefix+"any-key", false, "accept events with any write key or none, as if it were a public key; for trials only")
	f.BoolVar(&g.addresses, prefix+"addresses", false, "store visitors' IP addresses as context.ip; by default they are removed")
	f.DurationVar(&g.notice, prefix+"notice", time.Second, "how long a stopping gateway keeps serving while /readyz and /healthz fail, so that load balancers can drain it")
	f.Var(&g.publicURL, prefix+"public-url", "`URL` at which clients reach the gateway, including a reverse proxy's path prefix (default: derived from each request)")
	f.Var(&g.country, prefix+"country-header", "`HEADER` in which your proxy sends the visitor's country, such as CF-IPCountry; it fills context.location.country")
}

// headerName is a flag that holds the name of an HTTP header, or "".
type headerName string

func (h *headerName) Type() string { return "string" }

func (h *headerName) String() string { return string(*h) }

func (h *headerName) Set(text string) error {
	if text != "" && !httpguts.ValidHeaderFieldName(text) {
		return errors.New("want the name of one header, such as CF-IPCountry")
	}
	*h = headerName(text)
	return nil
}

// publicURL is a flag that holds an absolute HTTP URL, or nil.
type publicURL struct{ url *url.URL }

func (p *publicURL) Type() string { return "string" }

func (p *publicURL) String() string {
	if p.url == nil {
		return ""
	}
	return p.url.String()
}

func (p *publicURL) Set(text string) error {
	p.url = nil
	if text == "" {
		return nil
	}
	u, err := url.Parse(text)
	if err != nil || !hasHTTPScheme(u) || u.Host == "" || u.User != nil || strings.ContainsAny(text, "?#") {
		return errors.New("want an http or https URL without credentials or a query, such as https://shop.example/usher")
	}
	if strings.HasSuffix(strings.TrimRight(u.Path, "/"), "/v1") {
		return errors.New("leave out /v1: the gateway appends it")
	}
	p.url = u
	return nil
}

// certificate returns nil without one.
func (g *gatewayFlags) certificate(log *slog.Logger) (*tls.Config, error) {
	if (g.cert == "") != (g.key == "") {
		return nil, usagef("--%[1]shttps-cert and --%[1]shttps-key must be given together", g.prefix)
	}
	if g.cert == "" {
		return nil, nil
	}
	secure, err := gateway.Certificate(g.cert, g.key, log)
	if err != nil {
		return nil, usagef("--%shttps-cert: %w", g.prefix, err)
	}
	return secure, nil
}

// open starts the gateway on a listener.
func (g *gatewayFlags) open(l net.Listener, conn *bus.Conn, log *slog.Logger) (*ingress.Server, error) {
	secure, err := g.certificate(log)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return ingress.Start(l, conn, ingress.Config{
		TLS: secure, AnyKey: g.anyKey, Addresses: g.addresses, CountryHeader: string(g.country),
		PublicURL: g.publicURL.url, Notice: g.notice, Logger: log,
	})
}

// standaloneFlags are the flags of a gateway that runs without a node.
type standaloneFlags struct {
	connFlags
	events    gatewayFlags
	listen    string
	metrics   string
	logFormat string
	wait      time.Duration
}

func newGateway(term *terminal) *cobra.Command {
	var flags standaloneFlags
	cmd := &cobra.Command{
		Use:   "gateway",
		Short: "Accept events over HTTP from Segment, RudderStack, Jitsu and Snowplow SDKs",
		Long: `Run an HTTP gateway in front of an installation. It accepts events from Segment,
RudderStack, Jitsu and Snowplow SDKs and webhooks, and responds once they are
stored. A gateway is stateless, so any number can run behind a load balancer.

'usher serve --gateway ADDRESS' runs a gateway inside a node. Create the write
keys that it accepts with 'usher keys create'. A request may hold up to 4 MiB
after decompression and 10,000 events; an event may hold 32 KiB.`,
		Example: `  usher gateway --nats nats://nats.example.com:4222 --listen :8080
  usher gateway --listen :8080 --public-url https://shop.example/usher --metrics 127.0.0.1:9090`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runGateway(cmd.Context(), term, &flags) },
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	flags.events.add(f, "")
	f.StringVar(&flags.listen, "listen", "127.0.0.1:8080", "`ADDRESS` on which to accept events")
	f.StringVar(&flags.metrics, "metrics", "", "`ADDRESS` on which to serve Prometheus metrics at /metrics, without authentication")
	f.StringVar(&flags.logFormat, "log-format", "text", "text or json")
	f.DurationVar(&flags.wait, "wait", time.Minute, "how long to wait for NATS at startup")
	return cmd
}

func runGateway(ctx context.Context, term *terminal, flags *standaloneFlags) (err error) {
	defer tuning.ForProducer(os.Getenv)()
	log := newLogger(term, flags.logFormat)
	ctx, stop := asService(ctx, log)
	defer stop()
	if _, err := flags.events.certificate(log); err != nil { // fail before waiting for a server
		return err
	}
	certificates, err := newCertificateMetrics(&flags.connFlags, &flags.events)
	if err != nil {
		return err
	}
	flags.tlsLog = log
	cfg, err := flags.busConfig()
	if err != nil {
		return err
	}
	cfg.Logger = log
	cfg.ConnectPatience = flags.wait
	cfg.Name = "usher gateway"
	var metrics *listener.Listener
	if flags.metrics != "" {
		if metrics, err = listen("metrics", flags.metrics); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, metrics.Stop()) }()
	}
	l, err := listen("listen", flags.listen)
	if err != nil {
		return err
	}
	l.Limit(0, 1)
	conn, err := bus.Connect(ctx, cfg)
	if err != nil {
		return errors.Join(flags.withRemedy(err), l.Stop())
	}
	defer conn.Close()
	open, err := flags.events.open(l, conn, log)
	if err != nil {
		return err
	}
	banner := "usher gateway is ready\n  events     " + open.URL
	if metrics != nil {
		open.Metrics.MustRegister(certificates)
		metrics.Serve(open.Metrics.Handler())
		banner += "\n  metrics    " + metrics.URL() + "/metrics"
	}
	term.say("%s", banner)
	<-ctx.Done()
	return errors.Join(open.Stop(drainMax), endedBySignal(ctx))
}
