package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// wantNearMiss waits until a query's near miss has a text, or is absent if that is empty.
func wantNearMiss(t *testing.T, n *Node, q past.Question, want string) (miss *membership.NearMiss) {
	t.Helper()
	q.Audience = "dear"
	testutil.Eventually(t, func() error {
		x, err := ExplainWithNearMisses(t.Context(), n.conn.NATS(), q)
		if err != nil {
			return err
		}
		if why := x.UnknownFields["nearMiss"]; why != "" {
			return errors.New(why)
		}
		miss = x.When.NearMiss
		if (miss == nil) != (want == "") || !strings.Contains(fmt.Sprint(miss), want) {
			return fmt.Errorf("got the near miss %+v, want %q", miss, want)
		}
		return nil
	})
	return miss
}

func TestNearMissIsReadFromTheLog(t *testing.T) {
	t.Parallel()
	const dear = "{audience: dear, when: {event: A, where: {price: {gte: 10}}}}"
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, dear) })
	nc := connect(t, n)
	for _, m := range [][2]string{
		{"a_1", `{"anonymousId": "a_1", "event": "A", "price": 120}`},
		{"ann", `{"type": "identify", "anonymousId": "a_1", "userId": "ann"}`},
		{"ben", `{"userId": "ben", "event": "A", "properties": {"price": 3}}`},
	} {
		_, err := nc.Request("events."+m[0], []byte(m[1]), testutil.Timeout)
		testutil.Must(t, err)
	}
	bens := wantNearMiss(t, n, past.Question{Key: "ben"}, "price is 3").Event
	t.Run("after a sign-in", func(t *testing.T) {
		wantNearMiss(t, n, past.Question{Key: "ann"}, "price is 120 outside properties")
	})
	t.Run("of the past, a draft and a hypothetical event", func(t *testing.T) {
		draft := strings.Replace(dear, "10", "20", 1)
		wantNearMiss(t, n, past.Question{Key: "ben", At: bens.At, Draft: draft}, "price >= 20")
		wantNearMiss(t, n, past.Question{Key: "ben", At: bens.At - 1, Draft: draft}, "")
		wantNearMiss(t, n, past.Question{Key: "ben", Then: []byte(`{"event": "A"}`)}, "price is missing")
	})
	t.Run("over HTTP", func(t *testing.T) {
		w := httptest.NewRecorder()
		body := strings.NewReader(`{"key": "ben", "audience": "dear"}`)
		n.Operators().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/explain", body))
		if !strings.Contains(w.Body.String(), "price is 3") {
			t.Errorf("got %s, want the near miss", w.Body)
		}
	})
	t.Run("not for subscribers, and a failed read is only noted", func(t *testing.T) {
		x, err := Explain(t.Context(), nc, "ben", "dear")
		testutil.Must(t, err)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		n.services.addNearMisses(ended, &past.Question{Key: "ben"}, x)
		if x.When.NearMiss != nil || x.UnknownFields["nearMiss"] == "" {
			t.Errorf("got %+v and the notes %v, want only a note", x.When.NearMiss, x.UnknownFields)
		}
	})
	t.Run("not after an erasure", func(t *testing.T) {
		testutil.Must(t, Forget(t.Context(), nc, "ann"))
		wantNearMiss(t, n, past.Question{Key: "ann"}, "")
	})
	t.Run("not after a purge", func(t *testing.T) {
		js, err := jetstream.New(nc)
		testutil.Must(t, err)
		log, err := js.Stream(t.Context(), subject.LogStream(bens.Partition))
		testutil.Must(t, err)
		testutil.Must(t, log.Purge(t.Context(), jetstream.WithPurgeSequence(bens.Sequence+1)))
		wantNearMiss(t, n, past.Question{Key: "ben"}, "")
	})
}
