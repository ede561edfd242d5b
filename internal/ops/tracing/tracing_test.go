package tracing

import (
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
)

const producer = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

// TestSpansNameUsersOnDemand: a user's key is in spans only if that is wanted.
func TestSpansNameUsersOnDemand(t *testing.T) {
	for _, keys := range []bool{false, true} {
		recorded := tracetest.NewSpanRecorder()
		tracer := &Tracer{keys: keys, tracer: sdk.NewTracerProvider(sdk.WithSpanProcessor(recorded)).Tracer("")}
		tracer.Step(actors.TracedStep{Key: "ada", Trace: &partition.Trace{Parent: producer}})
		named := false
		for _, a := range recorded.Ended()[0].Attributes() {
			named = named || a.Value.AsString() == "ada"
		}
		if named != keys {
			t.Errorf("keys %t: the span names the user: %t", keys, named)
		}
	}
}

// TestTracesAreNotBegun: a message that is not traced or not sampled leaves no span, and passes on no
// context.
func TestTracesAreNotBegun(t *testing.T) {
	stored := time.Now().UnixNano()
	for _, tt := range []struct {
		name    string
		parent  string
		sampler sdk.Sampler
		spans   int
	}{
		{"traced", producer, sdk.AlwaysSample(), 1},
		{"nonsense", "00-4bf9-00f0-01", sdk.AlwaysSample(), 0},
		{"not wanted", producer, sdk.NeverSample(), 0},
	} {
		recorded := tracetest.NewSpanRecorder()
		tracer := &Tracer{tracer: sdk.NewTracerProvider(sdk.WithSpanProcessor(recorded), sdk.WithSampler(tt.sampler)).Tracer("")}
		onward := tracer.Read(0, partition.Message{Seq: 1, Time: stored}, partition.Trace{Parent: tt.parent})
		if (onward != nil) != (tt.spans == 1) || len(recorded.Ended()) != tt.spans {
			t.Errorf("%s: got %d spans, going on with %v, want %d", tt.name, len(recorded.Ended()), onward, tt.spans)
		}
	}
}
