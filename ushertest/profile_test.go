package ushertest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules/membership"
	"github.com/usher-audiences/usher/ushertest"
)

const profileDefinitions = `
- {attribute: recent, public: true, value: {last: id, of: Viewed, keep: 2, within: 1d}}
- {attribute: views, value: {event: Viewed, within: 1d}}
- {attribute: brief, value: {event: Viewed, within: 200ms}}
- audience: viewers
  when: {event: Viewed, within: 1d}
  carry: {seen: {attribute: recent}}
- {audience: hidden, public: false, when: {attribute: views, gte: 3}}
- {audience: trial, status: shadow, when: {event: Viewed}}
`

func view(tb testing.TB, i *ushertest.Installation, user string, id any) {
	tb.Helper()
	if err := i.Client.Publish(tb.Context(), usher.Event{Event: "Viewed", UserID: user, Properties: map[string]any{"id": id}}); err != nil {
		tb.Fatal(err)
	}
}

// awaitProfile polls until a profile has the wanted attributes.
func awaitProfile(tb testing.TB, i *ushertest.Installation, key usher.UserKey, want usher.Values) *usher.Profile {
	tb.Helper()
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(time.Minute); ; <-poll.C {
		p, err := i.Client.Profile(tb.Context(), key)
		if err == nil && reflect.DeepEqual(p.Values, want) {
			return p
		}
		if time.Now().After(deadline) {
			tb.Fatalf("got %+v, %v, want %v", p, err, want)
		}
	}
}

func TestProfile(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t, func(c *node.Config) { c.SessionsMax = 2 })
	i.Apply(profileDefinitions)
	awaitProfile(t, i, "nobody", usher.Values{"views": 0.0, "brief": 0.0})

	const long = json.Number("12345678901234567890")
	view(t, i, "u", long)
	if got := i.Await(usher.Entered, "viewers", "u").Data; !reflect.DeepEqual(got, usher.Values{"seen": []any{long}}) {
		t.Errorf("got data %v", got)
	}
	view(t, i, "u", "a")
	view(t, i, "u", "b")
	for n := range 20 { // more users than stay in memory
		view(t, i, fmt.Sprint("other", n), "x")
	}
	// No message or deadline marks the end of brief's window.
	want := usher.Values{"recent": []any{"b", "a"}, "views": 3.0, "brief": 0.0}
	p := awaitProfile(t, i, "u", want)
	if !slices.Equal(p.Memberships, []usher.AudienceKey{"hidden", "viewers"}) || p.ExpiresAt == nil || !p.ExpiresAt.After(p.At) {
		t.Errorf("got %+v", p)
	}

	response := httptest.NewRecorder()
	i.Node.Operators().ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/profiles/u", nil))
	var overHTTP usher.Profile
	if err := json.Unmarshal(response.Body.Bytes(), &overHTTP); err != nil || !reflect.DeepEqual(overHTTP.Values, want) || overHTTP.Position != p.Position {
		t.Errorf("got %d %s, %v", response.Code, response.Body, err)
	}
	inspected, err := node.Inspect(t.Context(), i.Node.Conn().NATS(), "u")
	if err != nil || !reflect.DeepEqual(inspected.Profile.Values, want) {
		t.Errorf("got %+v, %v", inspected, err)
	}

	i.Apply(`{attribute: kinds, value: {distinct: id, of: Viewed, within: 1d}}`)
	want["kinds"] = 3.0 // backfilled
	awaitProfile(t, i, "u", want)

	if err := node.Forget(t.Context(), i.Node.Conn().NATS(), "u"); err != nil {
		t.Fatal(err)
	}
	awaitProfile(t, i, "u", usher.Values{"views": 0.0, "brief": 0.0, "kinds": 0.0})
}

func TestAttributeUpdates(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(profileDefinitions)
	nc, err := nats.Connect(i.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	updates, err := nc.SubscribeSync(subject.Attributes("u"))
	if err != nil || nc.Flush() != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"a", "a", "b"} { // the second changes only private attributes
		view(t, i, "u", id)
	}
	var last membership.Position
	for _, want := range [][]any{{"a"}, {"b", "a"}} {
		m, err := updates.NextMsg(time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		var got membership.Attributes
		if err := json.Unmarshal(m.Data, &got); err != nil {
			t.Fatal(err)
		}
		position, err := membership.ParsePosition(got.Position)
		if err != nil || position.Compare(last) <= 0 || got.ExpiresAt == nil || !reflect.DeepEqual(got.Values, usher.Values{"recent": want}) {
			t.Errorf("got %s, want recent %v", m.Data, want)
		}
		last = position
	}
}

// BenchmarkProfileLookup sends 1,000 look-ups a second over 1,000 users and reports their
// latency. Use -benchtime 10000x for ten seconds.
func BenchmarkProfileLookup(b *testing.B) {
	const users = 1000
	i := ushertest.Start(b)
	i.Apply(profileDefinitions)
	plain, err := usher.FromConn(i.Client.Conn()) // the installation's own client makes consistent look-ups
	if err != nil {
		b.Fatal(err)
	}
	defer plain.Close()
	key := func(n int) usher.UserKey { return usher.UserKey(fmt.Sprint("u", n%users)) }
	for n := range users {
		view(b, i, string(key(n)), n)
	}
	for n := range users {
		i.Await(usher.Entered, "viewers", key(n))
	}
	var (
		mu      sync.Mutex
		took    []time.Duration
		pending sync.WaitGroup
	)
	pace := time.NewTicker(time.Millisecond)
	defer pace.Stop()
	for n, start := 0, time.Now(); b.Loop(); n++ {
		for time.Since(start) < time.Duration(n)*time.Millisecond {
			<-pace.C
		}
		sent := time.Now()
		pending.Go(func() {
			p, err := plain.Profile(b.Context(), key(n))
			if err != nil || p.Values["views"] != 1.0 {
				b.Errorf("got %+v, %v", p, err)
			}
			mu.Lock()
			defer mu.Unlock()
			took = append(took, time.Since(sent))
		})
	}
	pending.Wait()
	slices.Sort(took)
	b.ReportMetric(took[len(took)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms")
}
