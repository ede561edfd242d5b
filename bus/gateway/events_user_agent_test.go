package gateway

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/time/rate"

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
		in := g.newIntake(&Key{DropCrawlers: true}, &sdkevent.Source{})
		in.agents.spent = userAgentTimeMax
		if got := in.addAll(t.Context(), &upload{Batch: *batch}); !errors.Is(got, want) {
			t.Errorf("attempt %d: got %v, want %v", attempt, got, want)
		}
	}
}

func TestOverloadedParserLeavesOutOnlyNewUserAgents(t *testing.T) {
	t.Parallel()
	g, err := New(Config{})
	testutil.Must(t, err)
	g.parseBudget = rate.NewLimiter(1e-3, int(parseTimeMax.Microseconds()))
	isDescribed := func(version int) bool {
		batch, err := sdkevent.ParseBatch(fmt.Appendf(nil, `{"event": "E", "userId": "u", "context": {"userAgent": "Firefox/%d.0"}}`, version))
		testutil.Must(t, err)
		in := g.newIntake(&Key{ParseUserAgent: true}, &sdkevent.Source{})
		testutil.Must(t, in.addAll(t.Context(), &upload{Batch: *batch}))
		return strings.Contains(string(in.events[0].Payload), `"browser"`)
	}
	for version := 0; isDescribed(version); version++ {
		if version > g.parseBudget.Burst() {
			t.Fatalf("got %d new user agents parsed, want the budget to end", version)
		}
	}
	if !isDescribed(0) {
		t.Error("a known user agent: got no browser, want one")
	}
}
