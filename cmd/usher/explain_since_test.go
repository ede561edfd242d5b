package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestMembersAndExplainAgreeOnSinceAfterAMerge(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "a.yaml", bigCartText), "--nats", i.url)
	since := func(key string) (at int64) {
		testutil.Eventually(t, func() error {
			out, _ := mustRun(t, "members", "big-cart", "--json", "--nats", i.url)
			var member struct {
				Key   string
				Since time.Time
			}
			if err := json.Unmarshal([]byte(out), &member); err != nil || member.Key != key {
				return fmt.Errorf("got the members %q, want %s", out, key)
			}
			at = member.Since.UnixMilli()
			return nil
		})
		return at
	}
	mustRun(t, "publish", "guest-1", `{"event": "Product Added", "anonymousId": "guest-1"}`, "--nats", i.url)
	asGuest := since("guest-1")
	mustRun(t, "publish", "ann", `{"type": "identify", "userId": "ann", "anonymousId": "guest-1"}`, "--nats", i.url)
	want := since("ann")
	if want == asGuest {
		t.Fatal("got the merge at the instant of the guest's entry, want it later")
	}
	now := time.Now().Add(time.Millisecond).UTC().Format(time.RFC3339Nano)
	for _, flags := range [][]string{nil, {"--at", now}, {"--then", `{"event": "Product Added"}`}} {
		var x membership.Explanation
		out, _ := mustRun(t, append([]string{"explain", "big-cart", "ann", "--json", "--nats", i.url}, flags...)...)
		if err := json.Unmarshal([]byte(out), &x); err != nil || x.Since == nil || *x.Since != want {
			t.Errorf("explain %v: got %s, want since %d", flags, out, want)
		}
	}
	if out, _ := mustRun(t, "inspect", "ann", "--json", "--nats", i.url); !strings.Contains(out, fmt.Sprintf(`"since":%d`, want)) {
		t.Errorf("inspect: got %s, want since %d", out, want)
	}
}
