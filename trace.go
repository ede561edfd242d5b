package usher

import (
	"context"

	"github.com/nats-io/nats.go"
	"go.opentelemetry.io/otel/propagation"
)

// WithPropagator enables trace propagation. Nodes understand the format of [propagation.TraceContext]. By
// default no trace headers are written or read.
//
// The methods that publish events and trait updates then send the trace of their context with the message. If
// tracing is enabled on the nodes (see `usher serve --help`) and the trace is sampled, they continue it, and
// [Transition.Context] restores it for the resulting transitions.
func WithPropagator(p propagation.TextMapPropagator) Option {
	return func(s *settings) { s.propagator = p }
}

// trace returns the headers that carry the trace of ctx, or nil.
func (c *Client) trace(ctx context.Context) nats.Header {
	if c.propagator == nil {
		return nil
	}
	h := nats.Header{}
	c.propagator.Inject(ctx, carrier(h))
	if len(h) == 0 {
		return nil
	}
	return h
}

// Context returns a copy of ctx that carries the transition's trace, so that the handler's spans join the
// trace of the causing event. It returns ctx unchanged if the client has no propagator ([WithPropagator]) or
// the transition is not traced.
func (t Transition) Context(ctx context.Context) context.Context {
	if t.propagator == nil || len(t.header) == 0 {
		return ctx
	}
	return t.propagator.Extract(ctx, carrier(t.header))
}

// carrier adapts NATS headers to a propagator. Unlike propagation.HeaderCarrier, it does not canonicalize
// their names, which NATS treats as case-sensitive.
type carrier nats.Header

func (c carrier) Get(key string) string { return nats.Header(c).Get(key) }

func (c carrier) Set(key, value string) { nats.Header(c).Set(key, value) }

func (c carrier) Keys() []string {
	keys := make([]string, 0, len(c))
	for k := range c {
		keys = append(keys, k)
	}
	return keys
}
