package aged_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

func TestVisitsAreSeededAndInOrder(t *testing.T) {
	t.Parallel()
	shop := aged.Shop{Seed: 1, Events: 30_000, End: time.Unix(2e9, 0)}
	events := slices.Collect(shop.Visits())
	if len(events) != shop.Events {
		t.Fatalf("got %d events, want %d", len(events), shop.Events)
	}
	keys, last := make(map[string]bool), shop.End.Add(-bus.KeepDefault)
	for _, e := range events {
		if e.At.Before(last) || e.At.After(shop.End) || !json.Valid(e.Payload) {
			t.Fatalf("got %s at %v, want JSON between %v and %v", e.Payload, e.At, last, shop.End)
		}
		keys[e.Key] = true
		last = e.At
	}
	if len(keys) < 9500 || len(keys) > 10_500 {
		t.Errorf("got %d visitors, want about 10,000", len(keys))
	}
	for seed, want := range map[uint64]bool{1: true, 2: false} {
		shop.Seed = seed
		if got := reflect.DeepEqual(events, slices.Collect(shop.Visits())); got != want {
			t.Errorf("seed %d repeats seed 1: got %t, want %t", seed, got, want)
		}
	}
}

func TestStateIsOlderThanTheLog(t *testing.T) {
	t.Parallel()
	in := agedtest.Start(t, agedtest.Config{Definitions: `- {audience: three-views, when: {event: Product Viewed, count: 3, within: 7d}}`})
	conn := in.Node.Conn()
	if installed, err := conn.Installed(t.Context()); err != nil || time.Since(installed) < 2*bus.KeepDefault {
		t.Errorf("installed at %v (%v), want long before the log", installed, err)
	}
	for p := range in.Node.Installation().Partitions {
		periods := make(map[time.Duration]bool)
		err := conn.Copy(t.Context(), subject.LogStream(p), func(m bus.Stored) error {
			periods[(in.Shop.End.Sub(time.Unix(0, m.Time))-1)/(6*time.Hour)] = true
			if m.Subject == subject.Log(p, subject.KindTraits) || bytes.Contains(m.Data, []byte(`"userId":"`+aged.Erased)) {
				t.Errorf("log %d: got %s, want no trait update and no event of the erased customer", p, m.Data)
			}
			return nil
		})
		if err != nil || len(periods) != 12 {
			t.Errorf("log %d: got messages in %d periods of six hours (%v), want 12", p, len(periods), err)
		}
	}
	if rejected, err := conn.StreamState(t.Context(), subject.StreamRejected); err != nil || rejected.Messages > 0 {
		t.Errorf("got %d rejected messages (%v), want 0", rejected.Messages, err)
	}
	in.Await(usher.Entered, "pro-plan", usher.UserKey(workload.CustomerID(400)))
	for k := 3; k < 15; k++ { // two of the views were anonymous
		in.Await(usher.Entered, "three-views", usher.UserKey(workload.CustomerID(k)))
	}
	for key, want := range map[usher.UserKey]bool{"order:o-0": true, aged.ErasedOrder: false, "order:o-4": true} {
		if got, err := node.Explain(t.Context(), conn.NATS(), key, "ordered"); err != nil || got.Member != want {
			t.Errorf("%s: got %+v (%v), want member: %t", key, got, err, want)
		}
	}
}
