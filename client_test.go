package usher

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

// traced returns a context with the trace of traceparent.
func traced(t *testing.T) context.Context {
	t.Helper()
	ctx := propagation.TraceContext{}.Extract(t.Context(), propagation.MapCarrier{"traceparent": traceparent})
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		t.Fatal("the context of the test has no trace")
	}
	return ctx
}

func TestTraceGoesWithTheEvent(t *testing.T) {
	c := &Client{propagator: propagation.TraceContext{}}
	// The name must keep its W3C spelling, because NATS headers are case-sensitive.
	if got := c.trace(traced(t))["traceparent"]; len(got) != 1 || got[0] != traceparent {
		t.Errorf("headers: got %v, want traceparent %s", c.trace(traced(t)), traceparent)
	}
	if got := c.trace(t.Context()); got != nil {
		t.Errorf("without a trace: got headers %v, want none", got)
	}
	if got := (&Client{}).trace(traced(t)); got != nil {
		t.Errorf("without a propagator: got headers %v, want none", got)
	}
}

func TestTraceOfATransition(t *testing.T) {
	c := &Client{propagator: propagation.TraceContext{}}
	header := nats.Header{"traceparent": {traceparent}, "Usher-Position": {"1-2-3"}}
	got, err := c.decode("audiences.high-intent.u_42", []byte(onTheWire), header)
	if err != nil {
		t.Fatal(err)
	}
	span := trace.SpanContextFromContext(got.Context(t.Context()))
	if span.SpanID().String() != "00f067aa0ba902b7" || !span.IsRemote() || !span.IsSampled() {
		t.Errorf("the transition continues %v, want the span of %s", span, traceparent)
	}
	for _, tt := range []struct {
		name   string
		client *Client
		header nats.Header
	}{
		{"without a trace", c, nats.Header{"Usher-Position": {"1-2-3"}}},
		{"without headers", c, nil},
		{"without a propagator", &Client{}, header},
	} {
		got, err := tt.client.decode("audiences.high-intent.u_42", []byte(onTheWire), tt.header)
		if err != nil {
			t.Fatal(err)
		}
		if span := trace.SpanContextFromContext(got.Context(t.Context())); span.IsValid() {
			t.Errorf("%s: the transition continues %v, want nothing", tt.name, span)
		}
	}
}

// TestNoTraceNoCost checks that a client without a propagator pays nothing for tracing.
func TestNoTraceNoCost(t *testing.T) {
	c := &Client{}
	ctx := t.Context()
	if n := testing.AllocsPerRun(100, func() { c.trace(ctx) }); n != 0 {
		t.Errorf("publishing allocates %v times more, want 0", n)
	}
	var tr Transition
	if n := testing.AllocsPerRun(100, func() { _ = tr.Context(ctx) }); n != 0 {
		t.Errorf("asking a transition for its context allocates %v times, want 0", n)
	}
}
