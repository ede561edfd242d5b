package bench_test

import (
	_ "embed"
	"runtime"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

//go:embed attributes.yaml
var attributes []byte

// withAttributes runs a benchmark on the usual audiences, alone and with ten attributes.
func withAttributes(b *testing.B, run func(*testing.B, []*audience.Definition)) {
	b.Helper()
	ten, err := rules.Parse("attributes.yaml", attributes)
	testutil.Must(b, err)
	b.Run("attributes=0", func(b *testing.B) { run(b, benchmarkSet(b)) })
	b.Run("attributes=10", func(b *testing.B) { run(b, append(benchmarkSet(b), ten...)) })
}

// BenchmarkAttributeThroughput publishes at full speed with and without attributes, whose
// updates are published. Compare cpu-us/event.
func BenchmarkAttributeThroughput(b *testing.B) { withAttributes(b, throughput) }

// BenchmarkAttributeMemory evaluates ten events for each of b.N users, and reports their
// heap and the size of their snapshots.
func BenchmarkAttributeMemory(b *testing.B) { withAttributes(b, attributeMemory) }

func attributeMemory(b *testing.B, defs []*audience.Definition) {
	versioned := make([]audience.Versioned, len(defs))
	for i, d := range defs {
		versioned[i] = audience.Versioned{Definition: d, Version: 1}
	}
	set, err := rules.Compile(1, versioned)
	testutil.Must(b, err)
	load, evaluator := workload.NewLoad(1, 1), rules.NewEvaluator()
	var sessions []*session.Session
	before := liveHeap()
	for b.Loop() {
		s := session.New("visitor-000000", set, session.Config{})
		for seq := range uint64(10) {
			payload := load.Next().Payload
			event, err := set.DecodeEvent(payload, membership.JSON)
			testutil.Must(b, err)
			_, err = s.Step(evaluator, rules.Input{Kind: rules.EventInput, At: 1_767_225_600_000 + int64(seq)*1000, Seq: seq + 1, Event: event})
			testutil.Must(b, err)
		}
		sessions = append(sessions, s)
	}
	b.ReportMetric((liveHeap()-before)/float64(len(sessions)), "B/user")
	stored := 0
	for _, s := range sessions {
		stored += len(s.Encode(nil))
	}
	b.ReportMetric(float64(stored)/float64(len(sessions)), "B/snapshot")
	if values := sessions[0].Profile(evaluator, 0, false).Values; len(set.Attributes()) > 0 && values["recent_products"] == nil {
		b.Errorf("got attributes %v", values)
	}
}

func liveHeap() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}
