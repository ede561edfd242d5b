package gateway

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
)

func TestRetriesGetThroughNewUserAgents(t *testing.T) {
	t.Parallel()
	g, err := New(Config{})
	testutil.Must(t, err)
	var events []string
	for i := range 2 * userAgentsUntimed {
		events = append(events, fmt.Sprintf(`{"context": {"userAgent": "Firefox/%d.0"}}`, i))
	}
	for attempt, want := range []error{errUserAgents, nil} {
		batch, err := sdkevent.ParseBatch([]byte("[" + strings.Join(events, ",") + "]"))
		testutil.Must(t, err)
		in := g.newIntake(&Key{ParseUserAgent: true}, &sdkevent.Source{})
		in.agents.spent = userAgentTimeMax
		if got := in.addAll(t.Context(), &upload{Batch: *batch}); !errors.Is(got, want) {
			t.Errorf("attempt %d: got %v, want %v", attempt, got, want)
		}
	}
}
