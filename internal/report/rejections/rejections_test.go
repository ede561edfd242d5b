package rejections_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/report/rejections"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/internal/tracker/snowplow"
	"github.com/usher-audiences/usher/rules/membership"
)

// Of two partitions, ann and kim share one, and joe and dee the other.
const partitions = 2

func partitionOf(t *testing.T, key membership.UserKey) int {
	t.Helper()
	token, err := subject.Encode(string(key))
	testutil.Must(t, err)
	return subject.Partition(token, partitions)
}

// reject publishes invalid messages, and waits until the node has rejected them.
func reject(t *testing.T, nc *nats.Conn, times int, to, body string) {
	t.Helper()
	rejected := func() uint64 {
		status, err := node.Status(t.Context(), nc)
		testutil.Must(t, err)
		return status.Total.Rejected
	}
	want := rejected() + uint64(times)
	for range times {
		testutil.Must(t, nc.Publish(to, []byte(body)))
	}
	testutil.Eventually(t, func() error {
		if got := rejected(); got != want {
			return fmt.Errorf("rejected messages: got %d, want %d", got, want)
		}
		return nil
	})
}

// awaitOf waits until a key's rejections are those wanted, each written as "REASON KEY".
func awaitOf(t *testing.T, nc *nats.Conn, key membership.UserKey, want ...string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		var got []string
		for _, r := range rejections.Of(t.Context(), nc, key, partitionOf(t, key)) {
			got = append(got, r.Reason+" "+string(r.Key))
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("rejections of %s: got %q, want %q", key, got, want)
		}
		return nil
	})
}

func TestOfFindsWhatConcernsAKey(t *testing.T) {
	t.Parallel()
	nc := testnode.Start(t, node.Config{}).Conn().NATS()
	awaitOf(t, nc, "ann")

	reject(t, nc, 2, "events.ann", `{"event": "E", "userId": "ann", "timestamp": "soon"}`)
	awaitOf(t, nc, "ann", "bad_timestamp ann")
	awaitOf(t, nc, "kim")

	reject(t, nc, 1, "events.ann", `{"event": "E"}`)
	awaitOf(t, nc, "ann", "bad_timestamp ann", "no_key ")
	awaitOf(t, nc, "joe")

	reject(t, nc, 1, "events.ann", `{"event": "E", "userId": "joe"}`)
	awaitOf(t, nc, "ann", "bad_timestamp ann", "misrouted joe", "no_key ")
	awaitOf(t, nc, "joe", "misrouted joe")
	awaitOf(t, nc, "dee")
}

func TestOfFindsAnUnencodedKey(t *testing.T) {
	t.Parallel()
	nc := testnode.Start(t, node.Config{}).Conn().NATS()
	reject(t, nc, 1, "events.ann@example.com", `{"event": "E"}`)
	awaitOf(t, nc, "ann@example.com", "bad_subject ")
	awaitOf(t, nc, "ann")
	awaitOf(t, nc, "joe")
}

func TestOfOmitsTheRefusedMergesOfOthers(t *testing.T) {
	t.Parallel()
	nc := testnode.Start(t, node.Config{}).Conn().NATS()
	reject(t, nc, 1, "events.ann", `{"type": "alias", "userId": "ann", "previousId": "guest"}`)
	awaitOf(t, nc, "guest", "sign_in_refused ")
	awaitOf(t, nc, "kim")
	awaitOf(t, nc, "joe")
}

func TestOfIsBoundedButFindsThePartitionsLatest(t *testing.T) {
	t.Parallel()
	nc := testnode.Start(t, node.Config{}).Conn().NATS()
	reject(t, nc, 1, "events.ann", `{"userId": "ann"}`)
	reject(t, nc, 1, "events.ann", `{"event": "E"}`)
	awaitOf(t, nc, "ann", "unknown_type ann", "no_key ")
	reject(t, nc, 1000, "events.joe", `{"userId": "joe"}`)

	before := nc.Stats().OutMsgs
	awaitOf(t, nc, "ann", "no_key ")
	if got := nc.Stats().OutMsgs - before; got >= 1000 {
		t.Errorf("requests: got %d, want fewer than the 1,000 stored rejections", got)
	}
}

func TestRemedyFitsTheSender(t *testing.T) {
	t.Parallel()
	batch, err := snowplow.Translate([]byte(`{"schema":"iglu:com.snowplowanalytics.snowplow/payload_data/jsonschema/1-0-4","data":[{"e":"se","uid":"ann"}]}`), false)
	testutil.Must(t, err)
	nc := testnode.Start(t, node.Config{}).Conn().NATS()
	for _, c := range []struct{ body, want string }{
		{string(batch.Calls[0].JSON), "docs/reference/gateway.md#snowplow"},
		{`{"userId":"ann","type":"trak"}`, `a valid "type"`},
	} {
		reject(t, nc, 1, subject.Events("ann"), c.body)
		testutil.Eventually(t, func() error {
			found := rejections.Of(t.Context(), nc, "ann", 0)
			if len(found) != 1 || !strings.Contains(found[0].Remedy(), c.want) {
				return fmt.Errorf("%s: got %+v, want one rejection whose remedy has %q", c.body, found, c.want)
			}
			return nil
		})
	}
}
