package usher

import (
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
