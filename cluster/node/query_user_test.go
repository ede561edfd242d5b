package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

const keenText = `audience: keen
when:
  all:
    - {event: Viewed, count: {gte: 2}, within: 6s}
    - {trait: plan, in: [free, trial]}
---
audience: hesitating
when: {sequence: [{event: Viewed}, {absent: Bought, for: 5s}]}
`

// TestPast: explaining a past time from the log gives the explanation that was current then, and projected
// transitions happen at the projected millisecond.
func TestPast(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, keenText) })
	nc := connect(t, n)
	client, err := usher.FromConn(connect(t, n))
	if err != nil {
		t.Fatal(err)
	}
	watcher, err := client.Watch(t.Context(), "keen")
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now().UnixMilli()
	var said []*membership.Explanation
	tell := func() {
		for _, audience := range []membership.AudienceKey{"keen", "hesitating"} {
			x, err := ExplainMore(t.Context(), nc, past.Question{Key: "ann", Audience: audience, Ahead: true})
			if err != nil {
				t.Fatal(err)
			}
			said = append(said, x)
		}
		for now := time.Now().UnixMilli(); time.Now().UnixMilli() == now; { // so that the next event has a later time
			runtime.Gosched()
		}
	}
	read := uint64(0)
	do := func(err error) {
		t.Helper()
		testutil.Must(t, err)
		testutil.Eventually(t, func() error { // it is stored, and read a moment later
			known, err := Inspect(t.Context(), nc, "ann")
			testutil.Must(t, err)
			if known.Seq == read {
				return fmt.Errorf("got the sequence %d, want a later one", read)
			}
			read = known.Seq
			return nil
		})
		tell()
	}
	tell()
	do(client.UpdateTraits(t.Context(), "ann", map[string]any{"plan": "trial"}))
	do(client.Publish(t.Context(), usher.Event{Event: "Viewed", UserID: "ann"}))
	do(client.Publish(t.Context(), usher.Event{Event: "Viewed", UserID: "ann"}))
	foretold := said[len(said)-2].Ahead
	testThen(t, nc)
	for _, want := range []usher.TransitionType{usher.Entered, usher.Exited} {
		got, err := watcher.Next(t.Context())
		if err != nil || got.Type != want {
			t.Fatalf("got %+v, %v; want %s", got, err, want)
		}
		if want == usher.Exited && (len(foretold) != 3 || foretold[0].Audience != "hesitating" || foretold[1].Type != "exited" || foretold[1].At != got.At.UnixMilli()) {
			t.Errorf("foretold %+v, and it came at %d", foretold, got.At.UnixMilli())
		}
	}
	tell()
	awaitTimed(t, nc, "keen")
	wantAgain(t, nc, said)
	x, err := ExplainMore(t.Context(), nc, past.Question{Key: "ann", Audience: "keen", From: began})
	if err != nil {
		t.Fatal(err)
	}
	counted, entered := x.When.Of[0].Spans, said[len(said)-4].Since
	if len(counted) != 1 || entered == nil || counted[0][0] != *entered || counted[0][1] != foretold[1].At {
		t.Errorf("the count was true in %v, want from %v to %d", counted, entered, foretold[1].At)
	}
	testDraft(t, nc, *entered)
	wantAgain(t, nc, said)
}

// testDraft asks why a user with two views would not have been in a draft audience.
func testDraft(t *testing.T, nc *nats.Conn, at int64) {
	t.Helper()
	thrice := past.Question{Key: "ann", Audience: "keen", At: at, Draft: "audience: keen\nwhen: {event: Viewed, count: {gte: 3}}"}
	if x, err := ExplainMore(t.Context(), nc, thrice); err != nil || x.Member || x.When.Missing != "1 more" {
		t.Errorf("ann is %+v, %v", x, err)
	}
}

// awaitTimed waits until the owner has counted one timed exit, which lags the transition.
func awaitTimed(t *testing.T, nc *nats.Conn, audience membership.AudienceKey) {
	t.Helper()
	testutil.Eventually(t, func() error {
		counts, err := Counts(t.Context(), nc)
		testutil.Must(t, err)
		if got := counts.Audiences[audience]; got.Timed != 1 || got.Exited != 1 {
			return fmt.Errorf("got %+v, want one timed exit", got)
		}
		return nil
	})
}

// awaitObserved explains the present until the condition has observed a value, because an event is evaluated
// a moment after it is stored. It also outlasts timeouts: a node has one second for such a query, which a
// starved machine can miss on every attempt of one call.
func awaitObserved(t *testing.T, nc *nats.Conn, q past.Question, want float64) *membership.Explanation {
	t.Helper()
	for deadline := time.Now().Add(testutil.Timeout); ; {
		x, err := ExplainMore(t.Context(), nc, q)
		if err == nil && x.When.Observed == want {
			return x
		}
		var response *statusError
		timedOut := errors.Is(err, ErrNoAnswer) || errors.As(err, &response) && response.status == statusUnavailable
		if err != nil && !timedOut || time.Now().After(deadline) {
			t.Fatalf("got %+v, %v; want %v observed", x, err, want)
		}
	}
}

// TestPastOfMany: for a user with many events, a recent time is explained from a saved state, even if the log
// no longer has the earlier events.
func TestPastOfMany(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) {
		c.Installation.Partitions = 1
		c.Audiences = definitions(t, "audience: faithful\nwhen: {sum: points, of: Viewed, within: lifetime, gte: 1295}\n")
	})
	nc := connect(t, n)
	var said []*membership.Explanation
	for i := range 1300 {
		if _, err := nc.Request("events.ann", []byte(`{"userId": "ann", "event": "Viewed", "properties": {"points": 1}}`), testutil.Timeout); err != nil {
			t.Fatal(err)
		}
		if i < 1200 || i%10 > 4 {
			continue
		}
		x := awaitObserved(t, nc, past.Question{Key: "ann", Audience: "faithful", Ahead: true}, float64(i+1))
		said = append(said, x)
		for time.Now().UnixMilli() <= x.At {
			runtime.Gosched()
		}
	}
	streams, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	log, err := streams.Stream(t.Context(), subject.LogStream(0))
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Purge(t.Context(), jetstream.WithPurgeSequence(500)); err != nil {
		t.Fatal(err)
	}
	wantAgain(t, nc, said)
}

// wantAgain checks that each past time is explained as it was then.
func wantAgain(t *testing.T, nc *nats.Conn, said []*membership.Explanation) {
	t.Helper()
	for _, x := range said {
		again, err := ExplainMore(t.Context(), nc, past.Question{Key: x.Key, Audience: x.Audience, At: x.At, Ahead: true})
		if err != nil || text(t, x) != text(t, again) {
			t.Errorf("%v\nsaid then  %s\nsaid later %s", err, text(t, x), text(t, again))
		}
	}
}

func text(t *testing.T, x *membership.Explanation) string {
	t.Helper()
	data, err := json.Marshal(x)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// testThen explains a hypothetical plan change and purchase of ann, and checks that the queries change
// nothing.
func testThen(t *testing.T, nc *nats.Conn) {
	t.Helper()
	ask := func(audience membership.AudienceKey, then string) (*membership.Explanation, error) {
		return ExplainMore(context.Background(), nc, past.Question{Key: "ann", Audience: audience, Ahead: true, Then: json.RawMessage(then)})
	}
	if x, err := ask("keen", `{"traits": {"plan": "pro"}}`); err != nil || x.Member || x.When.Of[1].True {
		t.Errorf("with another plan: %+v, %v", x, err)
	}
	if x, err := ask("hesitating", `{"event": "Bought"}`); err != nil || len(x.Ahead) != 1 || x.Ahead[0].Audience != "keen" {
		t.Errorf("having bought: %+v, %v", x, err)
	}
	x, err := ExplainMore(t.Context(), nc, past.Question{Key: "ann", Audience: "keen", Would: true})
	if err != nil || len(x.Would) != 2 || !x.Would[0].Member || *x.Would[0].Changes <= x.At || x.Would[1].Member || x.Would[1].Changes != nil {
		t.Errorf("viewing again, and without a plan: %+v, %v", x, err)
	}
	for _, then := range []string{`{"type": "nonsense"}`, "null"} {
		if _, err := ask("keen", then); !errors.Is(err, past.ErrThen) {
			t.Errorf("%s: got %v, want that it cannot be used", then, err)
		}
	}
	if x, err := ask("keen", ""); err != nil || !x.Member {
		t.Errorf("got %+v, %v; want that she is in it still", x, err)
	}
}
