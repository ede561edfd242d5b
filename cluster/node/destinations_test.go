package node

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/wire/ingest"
)

// registryWithDestination has every metric of a node that runs a destination.
func registryWithDestination() *prometheus.Registry {
	r := registryForTest()
	r.MustRegister(newDestinationCollector(func(context.Context) []destination.Status {
		return []destination.Status{{Name: "crm", Kind: destination.KindStored, State: destination.StateRunning}}
	}), newSyncCollector(func(context.Context) []syncs.Status {
		return []syncs.Status{{Name: "crm", LastSuccess: time.Unix(1, 0), LastRun: &syncs.Run{Code: syncs.CodeFailed}}}
	}), batchedCounter(new(ingest.Receiver)))
	return r
}

func TestDestinationMetricsLint(t *testing.T) {
	t.Parallel()
	if problems, err := testutil.GatherAndLint(registryWithDestination()); err != nil || len(problems) > 0 {
		t.Errorf("%v, %v", problems, err)
	}
}
