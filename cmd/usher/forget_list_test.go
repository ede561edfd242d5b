package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// erasureTest is a connection to an installation, for tests of erasure.
type erasureTest struct {
	*testing.T
	*installation
	conn *bus.Conn
	nc   *nats.Conn
}

func connectForErasure(t *testing.T, i *installation) *erasureTest {
	t.Helper()
	conn, err := bus.Connect(t.Context(), bus.Config{URL: i.url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return &erasureTest{t, i, conn, conn.NATS()}
}

// usher runs a command on the installation, and returns its standard output.
func (e *erasureTest) usher(args ...string) string {
	e.Helper()
	out, _ := mustRun(e.T, append(args, "--nats", e.url)...)
	return out
}

func (e *erasureTest) send(subj, format string, args ...any) {
	e.Helper()
	if _, err := e.nc.Request(subj, fmt.Appendf(nil, format, args...), testutil.Timeout); err != nil {
		e.Fatal(err)
	}
}

func (e *erasureTest) until(what string, holds func() bool) {
	e.Helper()
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for end := time.Now().Add(testutil.Timeout); !holds(); <-poll.C {
		if time.Now().After(end) {
			e.Fatalf("timed out waiting until %s", what)
		}
	}
}

// inspect returns a user's state once the partition has read its whole log.
func (e *erasureTest) inspect(key string) (known *actors.Inspection) {
	e.Helper()
	e.until("the log is read", func() bool {
		token, _ := subject.Encode(key)
		log, err := e.conn.StreamState(e.Context(), subject.LogStream(subject.Partition(token, 2)))
		if err == nil {
			known, err = node.Inspect(e.Context(), e.nc, membership.UserKey(key))
		}
		if err != nil {
			e.Fatal(err)
		}
		return known.Read >= log.Last
	})
	return known
}

func (e *erasureTest) wantTraits(key string, want ...string) {
	e.Helper()
	if got := slices.Sorted(maps.Keys(e.inspect(key).Traits)); !slices.Equal(got, want) {
		e.Errorf("traits of %s: got %v, want %v", key, got, want)
	}
}

// stored counts the messages of all streams that hold a text.
func (e *erasureTest) stored(text string) (n int) {
	e.Helper()
	for _, stream := range bus.Streams(2) {
		err := e.conn.Copy(e.Context(), stream, func(m bus.Stored) error {
			if strings.Contains(m.Subject+string(m.Header)+string(m.Data), text) {
				n++
			}
			return nil
		})
		if err != nil {
			e.Fatal(err)
		}
	}
	return n
}

// forget returns whether each erased id was found.
func (e *erasureTest) forget(args ...string) map[string]bool {
	e.Helper()
	found := make(map[string]bool)
	for line := range strings.Lines(e.usher(append([]string{"forget", "--json"}, args...)...)) {
		var id erasure.Result
		if err := json.Unmarshal([]byte(line), &id); err != nil {
			e.Fatal(err)
		}
		found[string(id.Key)] = id.Found
	}
	return found
}

func minuteAgo() string { return time.Now().Add(-time.Minute).UTC().Format(time.RFC3339Nano) }

// TestErasedStaysErased resends old calls and syncs a table after an erasure, before and after
// a restart on a purged log.
func TestErasedStaysErased(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	e.usher("apply", write(t, "a.yaml", "{audience: not-pro, everyone: true, when: {trait: plan, neq: pro}}"))
	call := fmt.Sprintf(`{"type": "identify", "userId": "u3", "messageId": "m1", "timestamp": %q, "traits": {"email": "u3@example.com"}}`, minuteAgo())
	e.send("traits.u1", `{"userId": "u1", "traits": {"plan": "pro"}}`)
	e.send("events.u3", "%s", call)
	e.wantTraits("u3", "email")
	e.forget("u1", "u3")

	resend := func() {
		e.send("traits.u1", `{"userId": "u1", "traits": {"plan": null}}`)              // as sync --unset-removed does
		e.send("traits.u1", `{"userId": "u1", "traits": {"email": "u1@example.com"}}`) // as sync --again does
		e.send("events.u3", "%s", call)
		e.send("events.u3", `{"type": "unheard-of", "userId": "u3", "email": "u3@example.com"}`)
		for _, key := range []string{"u1", "u3"} {
			if known := e.inspect(key); known.Seq != 0 || !known.TraitsBlocked {
				t.Errorf("%s came back: %+v", key, known)
			}
		}
		status, err := node.Status(t.Context(), e.nc)
		if err != nil || status.Total.ErasedEvents != 2 || status.Total.ErasedTraits != 2 || status.Total.Rejected != 0 || len(status.Alarms) > 0 {
			t.Errorf("got status %+v, %v, want 2 events and 2 trait updates dropped", status, err)
		}
	}
	resend()
	interrupt(t, e.call) // before the dropped messages are deleted
	e = connectForErasure(t, serveOn(t, e.data))
	e.until("the dropped messages are deleted", func() bool { return e.stored("@example.com") == 0 })
	e.purgeLogs()
	resend()

	e.send("events.u3", `{"event": "Came Back", "userId": "u3"}`)
	e.send("traits.u3", `{"userId": "u3", "traits": {"plan": "free"}}`)
	e.send("events.u3", "%s", call)
	e.wantTraits("u3", "plan")
	if lifted, err := node.Lift(t.Context(), e.nc, "u1"); err != nil || !lifted {
		t.Errorf("lift: got %t, %v, want true", lifted, err)
	}
	e.send("traits.u1", `{"userId": "u1", "traits": {"plan": "free"}}`)
	e.wantTraits("u1", "plan")
}

// purgeLogs removes all that retention ever may, and restarts the node.
func (e *erasureTest) purgeLogs() {
	e.Helper()
	b, err := e.conn.Open(e.Context())
	if err != nil {
		e.Fatal(err)
	}
	defer b.Close()
	for p := range 2 {
		if _, err := b.PurgeLog(e.Context(), p, time.Now().Add(time.Hour)); err != nil {
			e.Fatal(err)
		}
	}
	interrupt(e.T, e.call)
	*e = *connectForErasure(e.T, serveOn(e.T, e.data))
}

// TestRenamedIDKeepsBlock: a trait update for a user's former id does not bring the user back.
func TestRenamedIDKeepsBlock(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	e.identify("old", "email")
	e.send("events.new", `{"type": "alias", "userId": "new", "previousId": "old"}`)
	e.until("the user is renamed", func() bool { return len(e.inspect("new").Traits) == 1 })
	e.forget("new")
	e.send("traits.old", `{"userId": "old", "traits": {"email": "forwarded@example.com"}}`)
	e.forget("old") // returns when all that the id has forwarded is stored
	e.wantTraits("new")
}

// TestErasedIsNotRejected: an erased user's old event is not kept in REJECTED when it arrives
// on the wrong subject.
func TestErasedIsNotRejected(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	e.forget("ann@example.com")
	for _, key := range []string{"ann@example.com", "bob@example.com"} {
		token, _ := subject.Encode(key)
		other := "a"
		for subject.Partition(subject.Token(other), 2) == subject.Partition(token, 2) {
			other += "a"
		}
		for _, subj := range []string{"events." + key, "events." + other} {
			e.send(subj, `{"event": "E", "userId": %q, "timestamp": %q}`, key, minuteAgo())
		}
	}
	var rejected []string
	e.until("the other user's events are rejected", func() bool {
		rejected = nil
		err := e.conn.Copy(t.Context(), subject.StreamRejected, func(m bus.Stored) error {
			rejected = append(rejected, string(m.Data))
			return nil
		})
		return err == nil && strings.Count(strings.Join(rejected, ""), "bob@") == 2
	})
	if len(rejected) != 2 {
		t.Errorf("got rejected %q, want only the other user's", rejected)
	}
}

// TestInvalidOfErasedIsNotRejected sends an old event for each reason of rejection: while the
// user is blocked, after new activity, and on an invalid subject.
func TestInvalidOfErasedIsNotRejected(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	faults := []string{
		`"x": "` + strings.Repeat("x", 40000) + `"`,
		`"x": ` + strings.Repeat("[", 40) + strings.Repeat("]", 40),
		`"x": NaN`,
		`"x": }{`,
		`"type": "unheard-of"`,
	}
	send := func(subj, key string) {
		for _, fault := range faults {
			e.send(subj, `{"event": "E", %s, "userId": %q, "timestamp": %q, "email": "%[2]s@example.com"}`, fault, key, minuteAgo())
		}
	}
	other := "a"
	for subject.Partition(subject.Token(other), 2) == subject.Partition("ann", 2) {
		other += "a"
	}
	e.forget("ann")
	send("events.ann", "ann")
	e.send("events.ann", `{"event": "Came Back", "userId": "ann"}`)
	send("events.ann", "ann")
	send("traits.ann", "ann")
	if e.inspect("ann").TraitsBlocked {
		t.Error("new activity did not end the block")
	}
	interrupt(t, e.call) // stores a checkpoint
	e = connectForErasure(t, serveOn(t, e.data))
	e.until("the dropped messages are deleted", func() bool { return e.stored("ann@example.com") == 0 })

	for _, key := range []string{"ann", "bob"} {
		send("events."+other, key)
		send("events.no.key", key)
	}
	var rejected string
	e.until("the other user's events are rejected", func() bool {
		rejected = ""
		err := e.conn.Copy(t.Context(), subject.StreamRejected, func(m bus.Stored) error {
			rejected += string(m.Data)
			return nil
		})
		return err == nil && strings.Count(rejected, "bob@") == 2*len(faults)
	})
	if n := strings.Count(rejected, "ann@"); n > 0 {
		t.Errorf("%d events of the erased user are rejected, want none", n)
	}
}

// TestEditSkipsDropped: a new condition does not count a dropped event that is still in the log.
// The preview agrees, also about a merged id of an erased user.
func TestEditSkipsDropped(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	e.usher("apply", write(t, "a.yaml", "{audience: known, when: {all: [{page: Pricing}, {type: identify}]}}"))
	e.send("events.a1", `{"type": "page", "name": "Pricing", "anonymousId": "a1", "timestamp": %q}`, minuteAgo())
	e.send("events.u1", `{"type": "identify", "anonymousId": "a1", "userId": "u1"}`)
	e.send("events.u2", `{"type": "page", "name": "Pricing", "userId": "u2"}`)
	e.until("u1 is a member", func() bool { return len(e.inspect("u1").Memberships) == 1 })
	e.forget("u1")
	e.send("events.u1", `{"type": "page", "name": "Pricing", "userId": "u1", "timestamp": %q}`, minuteAgo())

	enter := -1
	for line := range strings.Lines(e.usher("apply", write(t, "b.yaml", "{audience: looked, when: {page: Pricing, within: 1d}}"), "--json")) {
		var told struct {
			Audience string `json:"audience"`
			Enter    int    `json:"enter"`
		}
		if json.Unmarshal([]byte(line), &told) == nil && told.Audience == "looked" {
			enter = told.Enter
		}
	}
	if enter != 1 {
		t.Errorf("the preview announced %d entries, want 1", enter)
	}
	for key, want := range map[string]int{"a1": 0, "u1": 0, "u2": 1} {
		if got := e.inspect(key).Memberships; len(got) != want {
			t.Errorf("%s is in %v, want %d audiences", key, got, want)
		}
	}
}

// TestWebhookAfterErasure erases one user whose delivery is being retried, and one whose
// delivery is dead-lettered. Later deliveries of the same users show that neither was sent.
func TestWebhookAfterErasure(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	e.usher("apply", write(t, "a.yaml", "{audience: cart, when: {event: Added}}"))
	var healthy atomic.Bool
	calls := newTranscript()
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body map[string]any
		_ = json.NewDecoder(r.Body).Decode(&body) // else the awaited line does not come
		status := http.StatusServiceUnavailable
		if healthy.Load() {
			status = http.StatusOK
		} else if body["key"] == "parked" {
			status = http.StatusGone
		}
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(calls, "%d %v %v\n", status, body["key"], body)
	}))
	defer receiver.Close()
	hooks := write(t, "hooks.yaml", fmt.Sprintf("crm: {url: '%s', secret: whsec_%s}", receiver.URL, strings.Repeat("A", 32)))
	begin(t, "", nil, "webhooks", hooks, "--allow-private", "--nats", e.url)
	e.until("the consumer exists", func() bool {
		m, err := e.nc.Request("$JS.API.CONSUMER.NAMES."+subject.StreamTransitions, nil, testutil.Timeout)
		return err == nil && strings.Contains(string(m.Data), "crm")
	})
	for _, key := range []string{"pending", "parked"} {
		e.send("events."+key, `{"event": "Added", "userId": %q, "messageId": "before"}`, key)
	}
	calls.await(t, "503 pending ")
	e.until("one delivery is dead-lettered", func() bool {
		parked, err := e.conn.StreamState(t.Context(), subject.StreamParked)
		return err == nil && parked.Messages == 1
	})
	e.forget("pending", "parked")
	healthy.Store(true)
	e.usher("webhooks", hooks, "--allow-private", "--parked")
	e.send("events.pending", `{"event": "Added", "userId": "pending", "messageId": "after"}`)
	calls.await(t, "200 pending .*after") // it waits for the user's earlier delivery
	if got := calls.String(); strings.Count(got, "\n200 p") != 1 {
		t.Errorf("an erased user was delivered:\n%s", got)
	}
}

// TestForgetAllLinked erases more merged ids than a user's state names, and one that was merged
// through another. A user whom a public call named as an earlier id stays.
func TestForgetAllLinked(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	want := map[string]bool{"u1": true, "old-u1": true, "device-first": true}
	e.send("events.old-u1", `{"type": "identify", "userId": "old-u1", "anonymousId": "device-first"}`)
	e.send("events.u1", `{"type": "alias", "userId": "u1", "previousId": "old-u1"}`)
	e.send("events.victim", `{"type": "identify", "userId": "victim", "traits": {"plan": "pro"}}`)
	e.wantTraits("victim", "plan")
	for n := range 40 {
		if n == 20 { // the earlier merges are then in snapshots only
			e.until("the merges are applied", func() bool { return len(e.inspect("u1").Linked) >= 20 })
			interrupt(t, e.call)
			e = connectForErasure(t, serveOn(t, e.data))
			e.purgeLogs()
		}
		id := fmt.Sprint("device-", n)
		e.send("events."+id, `{"event": "Viewed", "anonymousId": %q}`, id)
		e.send("events.u1", `{"type": "identify", "userId": "u1", "anonymousId": %q}`, id)
		want[id] = true
	}
	e.send("events.u1", `{"type": "identify", "userId": "u1", "anonymousId": "victim", "origin": "public"}`)
	if got := e.forget("u1", "--linked"); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	e.until("no stream names a device", func() bool { return e.stored("device-") == 0 })
	e.wantTraits("victim", "plan")
}

// TestForgetFile erases the ids of a file, and tells which were unknown.
func TestForgetFile(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	want, file := make(map[string]bool), "\ufeff"
	for n := range 2*node.EraseBatchMax + 20 { // more than one batch in some partition
		id := fmt.Sprint("u", n)
		if want[id], file = n%100 == 0, file+id+"\r\n"; want[id] {
			e.send("events."+id, `{"event": "E", "userId": %q}`, id)
		}
	}
	if got := e.forget("--ids", write(t, "ids.txt", file+"\r\n u0 \r\n")); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestEraseReportsProgress holds an erasure up with a full log. The client is told of it for as
// long as that lasts, and then gets the result.
func TestEraseReportsProgress(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	e.identify("u1", "email")
	limit := limitLog(t, e.url, e.inspect("u1").Partition)
	limit(1)
	reports := 0
	result, err := node.Erase(t.Context(), e.nc, []membership.UserKey{"u1"}, func(node.ErasureProgress) {
		if reports++; reports == 2 {
			limit(-1)
		}
	})
	if err != nil || reports < 2 || result.Deleted != 1 || len(result.Unknown) > 0 {
		t.Errorf("got %+v, %v after %d reports, want one message deleted after two or more", result, err, reports)
	}
}
