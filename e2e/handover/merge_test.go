package handover

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestSignInElsewhere merges ids that are on different nodes, on one node, and in one partition, and again
// right after a node was killed. Each id's history must reach its user.
func TestSignInElsewhere(t *testing.T) {
	s := newSite(t)
	s.start("a")
	b := s.start("b")
	owners := s.await(func(owners []string) bool { return strings.Count(strings.Join(owners, " "), "a") == *partitions/2 })
	as, bs := slices.Index(owners, "a"), slices.Index(owners, "b")
	nc := s.servers.Connect(t, "usher")
	heard := make(chan *nats.Msg, 1000)
	if _, err := nc.ChanSubscribe("audiences.lit.*", heard); err != nil {
		t.Fatal(err)
	}
	publish := func(key, format string, args ...any) {
		t.Helper()
		if _, err := nc.Request("events."+key, fmt.Appendf(nil, format, args...), testutil.Timeout); err != nil {
			t.Fatal(err)
		}
	}
	await := func(what ...string) {
		t.Helper()
		for what = slices.Clone(what); len(what) > 0; {
			select {
			case m := <-heard:
				var c struct{ Type, Key, MergedWith string }
				if err := json.Unmarshal(m.Data, &c); err != nil {
					t.Fatal(err)
				}
				said := strings.TrimSpace(c.Type + " " + c.Key + " " + c.MergedWith)
				what = slices.DeleteFunc(what, func(want string) bool { return want == said })
			case <-time.After(testutil.Timeout):
				t.Fatalf("never said: %q", what)
			}
		}
	}
	places := [][2]int{{as, bs}, {bs, as}, {as, as}, {bs, bs}, {bs, slices.Index(owners[bs+1:], "b") + bs + 1}}
	for _, when := range []string{"before", "after"} {
		var lit, merged []string
		for i, at := range places {
			lit = append(lit, "entered "+keyIn(t, fmt.Sprintf("%s-%d-browser", when, i), at[0]))
		}
		for _, entered := range lit {
			browser := strings.TrimPrefix(entered, "entered ")
			publish(browser, `{"type":"identify","anonymousId":%q,"traits":{"lamp":true}}`, browser)
		}
		await(lit...)
		if when == "after" {
			b.Kill(t)
		}
		for i, at := range places {
			browser, user := strings.TrimPrefix(lit[i], "entered "), keyIn(t, fmt.Sprintf("%s-%d-user", when, i), at[1])
			publish(user, `{"type":"identify","userId":%q,"anonymousId":%q}`, user, browser)
			merged = append(merged, "exited "+browser+" "+user, "entered "+user+" "+browser)
		}
		await(merged...)
	}
}

// keyIn is a key of a partition.
func keyIn(t *testing.T, name string, p int) string {
	t.Helper()
	for i := 0; ; i++ {
		key := fmt.Sprintf("%s-%d", name, i)
		token, err := subject.Encode(key)
		if err != nil {
			t.Fatal(err)
		}
		if subject.Partition(token, *partitions) == p {
			return key
		}
	}
}
