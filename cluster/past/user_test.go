package past_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestKnownUsersOutliveTheLog(t *testing.T) {
	t.Parallel()
	const definition = `{audience: known, when: {user: known}}`
	n := start(t)
	send(t, n, "ann", `"event":"Viewed"`)
	send(t, n, "device-1", `"event":"Viewed"`)
	send(t, n, "device-2", `"event":"Viewed"`)
	send(t, n, "ben", `"type":"identify","anonymousId":"device-2"`)
	n.Age()
	send(t, n, "device-2", `"event":"Viewed"`)
	now := send(t, n, "cat", `"event":"Viewed"`)
	want := map[membership.UserKey]bool{"ann": true, "ben": true, "cat": true}

	if got := backtest(t, n, definition); !maps.Equal(got, want) {
		t.Errorf("backtest: got the members %v, want %v", got, want)
	}
	check := func(what string, q past.Question) error {
		for _, q.Key = range []membership.UserKey{"ann", "ben", "cat", "device-1", "device-2"} {
			x, err := node.ExplainMore(t.Context(), n.Conn().NATS(), q)
			if err != nil {
				return err
			}
			if x.Member != want[q.Key] || len(x.Unknown) > 0 {
				return fmt.Errorf("%s, %s: got member %t and unknown %q, want %t", what, q.Key, x.Member, x.Unknown, want[q.Key])
			}
		}
		return nil
	}
	testutil.Must(t, check("a draft", past.Question{Draft: definition, At: now}))
	n.Apply(definition)
	testutil.Eventually(t, func() error { return check("applied", past.Question{Audience: "known"}) })
	viewed := json.RawMessage(`{"event":"Viewed"}`)
	testutil.Must(t, check("after another event", past.Question{Audience: "known", Then: viewed}))
}

// backtest returns the members of a draft at the end of the log.
func backtest(t *testing.T, n *testnode.Node, draft string) map[membership.UserKey]bool {
	t.Helper()
	drafts, err := rules.Parse("draft", []byte(draft))
	testutil.Must(t, err)
	installation, err := recorded.Of(t.Context(), n.Conn())
	testutil.Must(t, err)
	set, err := installation.Alone(t.Context(), drafts[0])
	testutil.Must(t, err)
	replayed, err := installation.Replay(t.Context(), set, 0)
	testutil.Must(t, err)
	members := map[membership.UserKey]bool{}
	note := func(p *membership.Published) { members[p.Key] = p.Kind == membership.Entered }
	for p := range installation.Settings.Partitions {
		_, err := replayed.Play(t.Context(), p, replay.Observer{Transition: note, Member: note})
		testutil.Must(t, err)
	}
	return members
}
