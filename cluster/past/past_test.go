package past_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const definitions = `
- {audience: viewers, when: {event: Viewed, within: 1h}}
- {audience: twice, when: {event: Viewed, count: {gte: 2}, within: 1h}}
- {audience: german, when: {context: locale, eq: de}}
- {audience: pro, when: {trait: plan, eq: pro}}
`

func start(t *testing.T) *testnode.Node {
	t.Helper()
	n := testnode.Start(t, node.Config{Installation: bus.Installation{Partitions: 1}})
	n.Apply(definitions)
	return n
}

// send publishes an event with some JSON fields, and returns a later time than its evaluation.
func send(t *testing.T, n *testnode.Node, key, fields string) int64 {
	t.Helper()
	id := "userId"
	if strings.HasPrefix(key, "device") {
		id = "anonymousId"
	}
	_, err := n.Conn().NATS().Request("events."+key, fmt.Appendf(nil, `{%q:%q,%s}`, id, key, fields), testutil.Timeout)
	testutil.Must(t, err)
	testutil.Eventually(t, func() error { return aged.Evaluated(t.Context(), n.Conn().NATS()) })
	evaluated := time.Now().UnixMilli()
	testutil.Eventually(t, func() error {
		if time.Now().UnixMilli() <= evaluated+1 {
			return errors.New("the next event could have the same time")
		}
		return nil
	})
	return evaluated + 1
}

func TestPurgedHistoryIsUnknown(t *testing.T) {
	t.Parallel()
	const view = `"event":"Viewed","context":{"locale":"de"}`
	n := start(t)
	early := send(t, n, "ann", view)
	send(t, n, "ben", view)
	send(t, n, "device-1", view)
	send(t, n, "device-2", `"type":"identify","traits":{"plan":"pro"}`)
	send(t, n, "cat", `"type":"identify","anonymousId":"device-1"`)
	send(t, n, "last", view)
	n.Age()
	anonymous := send(t, n, "ann", view)
	send(t, n, "device-1", view+`,"timestamp":"`+membership.FormatTime(early)+`"`)
	send(t, n, "dan", `"type":"identify","anonymousId":"device-2"`)
	now := send(t, n, "new", view)
	const draft = `{audience: draft, when: {event: "View*", within: 2h}}`
	for _, c := range []struct {
		q               past.Question
		unknown, fields string
	}{
		{past.Question{Key: "new", Audience: "viewers"}, "", ""},
		{past.Question{Key: "ann", Audience: "viewers"}, "", "session"},
		{past.Question{Key: "ann", Audience: "german"}, "", "session"},
		{past.Question{Key: "ann", Audience: "twice"}, "its window", "changes session"},
		{past.Question{Key: "ann", Draft: draft}, "", "session since"},
		{past.Question{Key: "dan", Draft: draft}, "its window", "changes session"},
		{past.Question{Key: "ben", Audience: "german"}, "the latest event", "changes session"},
		{past.Question{Key: "device-1", Audience: "viewers"}, "a merge", "changes session since"},
		{past.Question{Key: "device-2", Audience: "pro", At: anonymous}, "the trait", "changes session"},
	} {
		q := c.q
		q.At = cmp.Or(q.At, now)
		got, err := node.ExplainMore(t.Context(), n.Conn().NATS(), q)
		testutil.Must(t, err)
		unknown, fields := strings.Join(got.Unknown, "; "), strings.Join(slices.Sorted(maps.Keys(got.UnknownFields)), " ")
		if !strings.Contains(unknown, c.unknown) || c.unknown == "" && unknown != "" || fields != c.fields {
			t.Errorf("%s in %s: got unknown %q and fields %q, want %q and %q", q.Key, got.Audience, unknown, fields, c.unknown, c.fields)
		}
		if unknown != "" || q.Draft != "" {
			continue
		}
		live, err := node.ExplainMore(t.Context(), n.Conn().NATS(), c.q)
		testutil.Must(t, err)
		facts := func(x *membership.Explanation) string {
			text, err := json.Marshal([]any{x.Member, x.Since, x.Changes})
			testutil.Must(t, err)
			return string(text)
		}
		if facts(got) != facts(live) {
			t.Errorf("%s in %s: got member, since and changes %s, want %s", q.Key, q.Audience, facts(got), facts(live))
		}
	}
}

func TestShortTrailScansOnlyAShortLog(t *testing.T) {
	t.Parallel()
	n := start(t)
	send(t, n, "ann", `"event":"Viewed"`)
	at := send(t, n, "ann", `"event":"Viewed"`)
	now, err := node.Inspect(t.Context(), n.Conn().NATS(), "ann")
	testutil.Must(t, err)
	now.RecentSince, now.Recent = now.Recent[1], now.Recent[1:]
	now.Baseline = &rules.Baseline{Known: true, Heard: now.At}
	logs, err := journal.New(n.Conn().NATS(), 1)
	testutil.Must(t, err)
	reader := past.New(n.Conn().Definitions(), func(uint64) *rules.RuleSet { return nil }, logs, session.Config{})
	for length, scans := range map[uint64]bool{now.Read: true, 1_000_000: false} {
		now.Read = length
		x, err := reader.Then(t.Context(), &past.Question{Key: "ann", Audience: "twice", At: at}, now)
		testutil.Must(t, err)
		if known := len(x.Unknown) == 0; x.Member != scans || known != scans {
			t.Errorf("%d messages: got member %v and known %v, want both %v", length, x.Member, known, scans)
		}
	}
}
