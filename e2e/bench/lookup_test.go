package bench_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// BenchmarkConsistentLookup alternates between two ways to learn the result of a new user's event: waiting for its
// transition, and a consistent look-up after its acknowledgement. It reports the ratio of their medians.
func BenchmarkConsistentLookup(b *testing.B) {
	defs, err := rules.Parse("lookup.yaml", []byte(`
- {audience: watched, when: {event: Watched, within: 1d}}
- {audience: asked, when: {event: Asked, within: 1d}}`))
	testutil.Must(b, err)
	client, err := usher.FromConn(start(b, defs, 0, 0).client)
	testutil.Must(b, err)
	defer client.Close()
	watcher, err := client.Watch(b.Context(), "watched")
	testutil.Must(b, err)
	defer watcher.Stop()

	var transitions, lookups []time.Duration
	for i := 0; b.Loop(); i++ {
		began := time.Now()
		testutil.Must(b, client.PublishAsync(b.Context(), usher.Event{Event: "Watched", UserID: fmt.Sprint("w", i)}))
		_, err := watcher.Next(b.Context())
		transitions = append(transitions, time.Since(began))
		testutil.Must(b, err)
		testutil.Must(b, client.Flush(b.Context()))

		began = time.Now()
		profile, err := client.PublishAndProfile(b.Context(), usher.Event{Event: "Asked", UserID: fmt.Sprint("a", i)})
		lookups = append(lookups, time.Since(began))
		if err != nil || len(profile.Memberships) != 1 {
			b.Fatalf("got %+v, %v; want a member", profile, err)
		}
	}
	report(b, transitions, "transition") // it also sorts them
	report(b, lookups, "lookup")
	b.ReportMetric(float64(workload.Percentile(lookups, 50))/float64(workload.Percentile(transitions, 50)), "p50-ratio")
}
