package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// TestTimeline: a user's events are in order, each followed by its transitions.
func TestTimeline(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--audiences", write(t, "buyers.yaml", buyersText))
	for _, ev := range []string{`{"type": "page", "name": "Home"}`, `{"event": "Order Completed", "properties": {"total": 7}}`} {
		mustRun(t, "publish", "ann", ev, "--nats", i.url)
		mustRun(t, "publish", "bob", ev, "--nats", i.url)
	}
	watch := begin(t, "", nil, "watch", "buyers", "--members", "--nats", i.url)
	watch.out.await(t, `entered buyers +ann`)
	out, _ := mustRun(t, "timeline", "ann", "--nats", i.url)
	if want := `^\S+ \S+  page Home +\n\S+ \S+  Order Completed +{"total":7}\n\S+ \S+    entered buyers: event Order Completed .*\n$`; !regexp.MustCompile(want).MatchString(out) {
		t.Errorf("got:\n%s\nwant %s", out, want)
	}
}

func TestTimelineMarksWhatTheNodeDropped(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	for _, ids := range []string{
		`"messageId": "a"`, `"messageId": "a", "dedupId": "x"`, `"dedupId": "x"`, `"dedupId": "x"`, `"dedupId": "a"`,
		`"messageId": ""`, `"messageId": ""`,
	} {
		mustRun(t, "publish", "ann", `{"event": "Paid", `+ids+`}`, "--nats", i.url)
	}
	testutil.Eventually(t, func() error {
		out, _ := mustRun(t, "timeline", "ann", "--nats", i.url)
		var got []bool
		for line := range strings.Lines(out) {
			got = append(got, strings.Contains(line, "duplicate"))
		}
		if want := []bool{false, true, false, true, false, false, false}; !slices.Equal(got, want) {
			return fmt.Errorf("got the marks %v, want %v", got, want)
		}
		if status, _ := mustRun(t, "status", "--nats", i.url); !strings.Contains(status, "2 duplicates dropped") {
			return fmt.Errorf("got %s, want 2 duplicates", status)
		}
		return nil
	})
}

// TestEvents: the latest events are printed, and then new ones.
func TestEvents(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "publish", "ann", `{"event": "Viewed it"}`, "--nats", i.url)
	mustRun(t, "publish", "ann", `{"event": "Bought it"}`, "--nats", i.url)
	begin(t, "", nil, "events", "--key", "nobody", "--nats", i.url).err.await(t, `none of the latest events matches`)
	tail := begin(t, "", nil, "events", "Viewed *", "--nats", i.url)
	tail.out.await(t, `Viewed it +ann`)
	mustRun(t, "publish", "bob", `{"event": "Viewed more", "properties": {"price": 7}}`, "--nats", i.url)
	tail.out.await(t, `(?s)^[^\n]*Viewed it[^\n]*\n[^\n]*Viewed more +bob +{"price":7}\n$`)
}
