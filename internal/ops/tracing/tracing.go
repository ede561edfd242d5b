// Package tracing continues producers' traces through a node. It turns the callbacks of bus and actors into
// OpenTelemetry spans, and exports them by OTLP over HTTP. It never starts a trace, so an event that its
// producer does not sample costs nothing.
//
//	read     from the event's storage in the log until its partition read it
//	step     the user's evaluation
//	publish  from the decision to the acknowledgement of the transition
//
// Step and publish are children of read, which is a child of the producer's span. A transition carries the
// context of its publish span, for its consumers.
package tracing

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Config sets the collector and the contents of spans. All else comes from the OTEL_* environment variables,
// as the OpenTelemetry SDK reads them: the default endpoint, headers, certificates and the sampler.
type Config struct {
	Endpoint string // base URL of the collector, such as http://127.0.0.1:4318; empty: the environment's
	Instance string // the node's name
	Version  string // of the program
	Keys     bool   // spans name the user
	Logger   *slog.Logger
}

// Tracer exports the spans of traced messages. It implements bus.Tracer and [actors.Tracer], and is safe for
// concurrent use. It queues up to 2,048 spans for the collector, and drops further ones.
type Tracer struct {
	keys     bool
	provider *sdk.TracerProvider
	tracer   trace.Tracer
	context  propagation.TraceContext
}

// Start begins to trace. It does not wait for the collector.
func Start(ctx context.Context, cfg Config) (*Tracer, error) {
	var options []otlptracehttp.Option
	if cfg.Endpoint != "" {
		options = append(options, otlptracehttp.WithEndpointURL(strings.TrimRight(cfg.Endpoint, "/")+"/v1/traces"))
	}
	exporter, err := otlptracehttp.New(ctx, options...)
	if err != nil {
		return nil, fmt.Errorf("traces: %w", err)
	}
	// Later options override earlier ones: OTEL_SERVICE_NAME is obeyed.
	origin, err := resource.New(ctx,
		resource.WithAttributes(attribute.String("service.name", "usher"), attribute.String("service.version", cfg.Version),
			attribute.String("service.instance.id", cfg.Instance)),
		resource.WithTelemetrySDK(), resource.WithHost(), resource.WithFromEnv())
	if err != nil {
		return nil, fmt.Errorf("traces: %w", err)
	}
	// Export failures go only to this handler. The default one prints them.
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { cfg.Logger.Warn("trace export failed", "err", err) }))
	provider := sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(origin))
	return &Tracer{keys: cfg.Keys, provider: provider, tracer: provider.Tracer("github.com/usher-audiences/usher")}, nil
}

// Stop exports the queued spans, until ctx ends.
func (t *Tracer) Stop(ctx context.Context) error {
	if err := t.provider.Shutdown(ctx); err != nil {
		return fmt.Errorf("send the last traces: %w", err)
	}
	return nil
}

// Read records the span of a message that was just read. It returns nil if the message is not traced.
func (t *Tracer) Read(p int, m partition.Message, producer partition.Trace) *partition.Trace {
	ctx := t.extract(&producer)
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return nil // never start a trace
	}
	stored := time.Unix(0, m.Time)
	_, span := t.tracer.Start(ctx, "usher read", trace.WithSpanKind(trace.SpanKindConsumer), trace.WithTimestamp(stored),
		trace.WithAttributes(attribute.String("messaging.system", "nats"), attribute.Int("usher.partition", p),
			attribute.Int64("usher.seq", int64(m.Seq)), attribute.String("usher.message", string(m.Kind))))
	if !span.IsRecording() {
		return nil // not sampled
	}
	// The server's clock, which stamped the message, may be ahead of ours.
	now := time.Now()
	if now.Before(stored) {
		now = stored
	}
	span.End(trace.WithTimestamp(now))
	onward := t.inject(span)
	return &onward
}

// Step records the span of a user's evaluation step.
func (t *Tracer) Step(s actors.TracedStep) {
	_, span := t.tracer.Start(t.extract(s.Trace), "usher step", trace.WithTimestamp(s.Begin),
		trace.WithAttributes(attribute.Int("usher.partition", s.Partition), attribute.Int64("usher.seq", int64(s.Seq)),
			attribute.Int("usher.transitions", s.Transitions), attribute.Bool("usher.skipped", s.Skipped)))
	t.addKey(span, s.Key)
	if s.Rejected {
		span.SetStatus(codes.Error, "the message was rejected")
	}
	span.End(trace.WithTimestamp(s.End))
}

// Publish starts the span of a transition that is about to be published.
func (t *Tracer) Publish(p int, e partition.Publish) (onward partition.Trace, end func(partition.Outcome)) {
	_, span := t.tracer.Start(t.extract(e.Trace), "usher publish", trace.WithSpanKind(trace.SpanKindProducer),
		trace.WithAttributes(attribute.String("messaging.system", "nats"), attribute.Int("usher.partition", p),
			attribute.String("usher.audience", string(e.Register.Audience)),
			attribute.String("usher.transition", e.Transition.Kind.String()), attribute.Int64("usher.n", int64(e.N)),
			attribute.String("usher.position", e.Transition.Position.String())))
	t.addKey(span, e.Register.Key)
	return t.inject(span), func(o partition.Outcome) {
		span.SetAttributes(attribute.String("usher.outcome", outcome(o)))
		if o == partition.Doubt {
			span.SetStatus(codes.Error, "not acknowledged")
		}
		span.End()
	}
}

// addKey adds the user's key to a span if Config.Keys is set. A key is usually personal data.
func (t *Tracer) addKey(span trace.Span, key membership.UserKey) {
	if t.keys {
		span.SetAttributes(attribute.String("usher.key", string(key)))
	}
}

func outcome(o partition.Outcome) string {
	switch o {
	case partition.Stored:
		return "stored"
	case partition.Refused:
		return "refused"
	default:
		return "doubt"
	}
}

func (t *Tracer) extract(from *partition.Trace) context.Context {
	return t.context.Extract(context.Background(), propagation.MapCarrier{
		subject.HeaderTraceParent: from.Parent, subject.HeaderTraceState: from.State,
	})
}

func (t *Tracer) inject(span trace.Span) partition.Trace {
	to := propagation.MapCarrier{}
	t.context.Inject(trace.ContextWithSpanContext(context.Background(), span.SpanContext()), to)
	return partition.Trace{Parent: to[subject.HeaderTraceParent], State: to[subject.HeaderTraceState]}
}
