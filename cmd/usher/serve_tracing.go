package main

import (
	"context"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/tracing"
)

// tracingFlags configure OpenTelemetry tracing, which continues the traces of producers.
type tracingFlags struct {
	endpoint string
	keys     bool
}

func (t *tracingFlags) add(f *pflag.FlagSet) {
	f.StringVar(&t.endpoint, "otlp-endpoint", "", "OpenTelemetry collector `URL`, such as http://127.0.0.1:4318 (default: OTEL_EXPORTER_OTLP_ENDPOINT)")
	f.BoolVar(&t.keys, "otlp-keys", false, "include user keys in traces")
}

// start starts tracing if a flag or a standard variable enables it, and otherwise returns nil.
func (t *tracingFlags) start(ctx context.Context, term *terminal, log *slog.Logger, name string) (*tracing.Tracer, error) {
	if err := t.check(term); err != nil || !t.wanted(term) {
		return nil, err
	}
	return tracing.Start(ctx, tracing.Config{
		Endpoint: t.endpoint, Instance: name, Version: node.ThisBuild().Version, Keys: t.keys, Logger: log,
	})
}

// wanted reads the standard variables that enable tracing. The OpenTelemetry SDK reads those that configure it.
func (t *tracingFlags) wanted(term *terminal) bool {
	disabled, _ := term.env("OTEL_SDK_DISABLED")
	if strings.EqualFold(disabled, "true") {
		return false
	}
	if t.endpoint != "" {
		return true
	}
	exporter, _ := term.env("OTEL_TRACES_EXPORTER")
	all, _ := term.env("OTEL_EXPORTER_OTLP_ENDPOINT")
	traces, _ := term.env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
	return exporter != "none" && (all != "" || traces != "")
}

// check rejects settings that would be silently ignored.
func (t *tracingFlags) check(term *terminal) error {
	if t.endpoint != "" {
		u, err := url.Parse(t.endpoint)
		if err != nil || u.Host == "" || !hasHTTPScheme(u) {
			return usagef("--otlp-endpoint %q: expected a URL such as http://127.0.0.1:4318", t.endpoint)
		}
	}
	for _, name := range []string{"OTEL_EXPORTER_OTLP_PROTOCOL", "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"} {
		if protocol, ok := term.env(name); ok && protocol != "http/protobuf" && t.wanted(term) {
			return usagef("%s=%s: only http/protobuf is supported; collectors accept it on port 4318", name, protocol)
		}
	}
	if t.keys && !t.wanted(term) {
		return usagef("--otlp-keys requires --otlp-endpoint")
	}
	return nil
}

// tracesMax bounds the wait for the collector at shutdown.
const tracesMax = 3 * time.Second

// stopTracing exports the remaining spans. An unreachable collector does not fail the command.
func (s *server) stopTracing() {
	if s.tracer == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), tracesMax)
	defer cancel()
	if err := s.tracer.Stop(ctx); err != nil {
		s.log.Warn("trace export failed", "err", err)
	}
}
