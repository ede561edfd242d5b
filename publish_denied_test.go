package usher

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
)

func TestDenies(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		`Publish to "events.u"`:           true,
		`Publish to "usher.log.3.events"`: true,
		`Publish to "usher.log.3.traits"`: false,
		`Publish to "events.u2"`:          false,
		`Subscription to "events.u"`:      false,
	} {
		err := fmt.Errorf("%w: Permissions Violation for %s", nats.ErrPermissionViolation, text)
		if got := denies(err, "events.u"); got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

// TestPipelineStopsAfterDenials: a bulk publish that is not permitted ends early. The
// client has no connection, so any attempt to send would panic.
func TestPipelineStopsAfterDenials(t *testing.T) {
	t.Parallel()
	p := newPipeline(&Client{})
	defer p.close()
	p.underway = 1 // finished last
	finish := func(times int, err error) {
		for range times {
			p.underway++
			p.finish(err)
		}
	}
	finish(denialsMax-1, nats.ErrPermissionViolation)
	finish(1, nil)
	finish(denialsMax-1, nats.ErrPermissionViolation)
	if err := p.denied(denialsMax); err != nil {
		t.Errorf("after a stored message in between: got %v, want nil", err)
	}
	finish(1, nats.ErrPermissionViolation)
	for call, err := range map[string]error{"send": p.send(t.Context(), nats.Msg{}), "await": p.await(pending{})} {
		if !errors.Is(err, nats.ErrPermissionViolation) {
			t.Errorf("%s: got %v, want a permission violation", call, err)
		}
	}
	p.finish(nats.ErrPermissionViolation)
	if err := p.denied(denialsMax); err != nil {
		t.Errorf("with nothing under way: got %v, want nil", err)
	}
}
