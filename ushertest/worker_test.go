package ushertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

// Each kind of worker gets a transition that is caused right after its start, also behind one on which it panics.
func TestWorkersMissNothingAndSurvivePanics(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(inAndOut + "---\n{destination: mailer, to: workers, audience: carts}")
	got := newTold()
	do := func(_ context.Context, tr usher.Transition) error {
		if tr.Type == usher.Entered && tr.Key == "bad" {
			panic("no such template")
		}
		got.add(tr)
		return nil
	}
	watcher, err := i.Client.Watch(t.Context(), "carts")
	testutil.Must(t, err)
	defer watcher.Stop()
	i.Work("mailer", do)
	i.Consume("crm", "carts", do, usher.WithAttempts(1))
	publish(t, i, "Added", "bad")
	if first, err := watcher.Next(t.Context()); err != nil || first.Key != "bad" {
		t.Errorf("the watcher got %+v, %v, want the entry of bad", first, err)
	}
	publish(t, i, "Added", "ann")
	got.await(t, 2)
	if want := []uint64{1, 1}; !slices.Equal(got.ns["ann"], want) {
		t.Errorf("got the transitions %v, want %v of ann", got.ns, want)
	}
	testutil.Eventually(t, func() error {
		var reason string
		_, err := i.Client.ConsumeParked(t.Context(), "crm", "carts", func(ctx context.Context, p usher.Parked) error {
			reason = p.Reason
			return do(ctx, p.Transition)
		})
		if err == nil || !strings.Contains(reason, "no such template") {
			return errors.Join(fmt.Errorf("got the reason %q, want the panic, and another in the redrive", reason), err)
		}
		return nil
	})
}
