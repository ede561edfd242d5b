// Package tracing forwards to the tracer of the usher program.
//
// Deprecated: tracing is part of the usher command. Run "usher serve --otlp-endpoint".
package tracing

import (
	"context"

	"github.com/usher-audiences/usher/internal/ops/tracing"
)

type (
	// Config sets the collector and the contents of spans.
	Config = tracing.Config
	// Tracer exports the spans of traced messages.
	Tracer = tracing.Tracer
)

// Start starts a tracer. It does not wait for the collector.
func Start(ctx context.Context, cfg Config) (*Tracer, error) { return tracing.Start(ctx, cfg) }
