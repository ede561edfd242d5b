package node

import (
	"context"
	"flag"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

type findTest struct {
	*testing.T
	n  *Node
	nc *nats.Conn
}

func (f *findTest) send(subj, body string) {
	f.Helper()
	if _, err := f.nc.Request(subj, []byte(body), testutil.Timeout); err != nil {
		f.Fatal(err)
	}
}

func (f *findTest) set(key, traits string) {
	f.Helper()
	f.send("traits."+key, fmt.Sprintf(`{"userId": %q, "traits": %s}`, key, traits))
}

func (f *findTest) index(traits ...string) {
	f.Helper()
	if _, err := f.n.Control().SetAddressIndex(f.Context(), control.Actor{}, traits); err != nil {
		f.Fatal(err)
	}
}

// found lists the keys that have an address, with a question mark after the untrusted ones.
func (f *findTest) found(address string) string {
	f.Helper()
	results, err := Find(f.Context(), f.nc, []string{address}, true)
	if err != nil {
		f.Fatal(err)
	}
	var keys []string
	for _, m := range results[0].Users {
		keys = append(keys, string(m.Key)+map[bool]string{false: "?"}[m.Trusted])
	}
	return strings.Join(keys, " ")
}

func (f *findTest) want(address, want string) {
	f.Helper()
	if got := f.found(address); got != want {
		f.Errorf("%s: got %q, want %q", address, got, want)
	}
}

// await is want for a result that needs an identity merge, which crosses logs.
func (f *findTest) await(address, want string) {
	f.Helper()
	for end := time.Now().Add(testutil.Timeout); f.found(address) != want && time.Now().Before(end); {
		runtime.Gosched()
	}
	f.want(address, want)
}

func (f *findTest) entries(address string) (n int) {
	f.Helper()
	for p := range f.n.installation.Partitions {
		found, err := f.n.term.Load().actors.Candidates(f.Context(), p, []string{address}, 1)
		if err != nil {
			f.Fatal(err)
		}
		n += len(found)
	}
	return n
}

func startFindTest(t *testing.T, change func(*Config)) *findTest {
	t.Helper()
	n := startForTest(t, change)
	return &findTest{t, n, connect(t, n)}
}

// TestFindExisting finds users who were stored, or only in memory, when the index began, also after a restart
// and a rebalance.
func TestFindExisting(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	restart := func(f *findTest) *findTest {
		if f != nil {
			if err := f.n.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		return startFindTest(t, func(c *Config) { c.Server.Data, c.CheckpointEvery = data, time.Hour })
	}
	token, _ := subject.Encode("Cy@example.com")
	f := restart(nil)
	f.set("ann", `{"email": " Ann@Example.com", "contact": {"phone": "+1 (415) 555-0100"}}`)
	f.set("bob", `{"email": "old@example.com", "contact.phone": 4155550100}`)
	f.send(subject.Events(token), `{"event": "Email Opened", "userId": "Cy@example.com"}`)
	f = restart(f)
	if _, err := Find(t.Context(), f.nc, []string{"ann@example.com"}, false); ErrorCode(err) != ErrorNotIndexed {
		t.Errorf("without an index: %v", err)
	}
	f.send("events.bob", `{"type": "identify", "userId": "bob", "traits": {"email": "bob@example.com"}}`)
	testutil.Eventually(t, func() error {
		bob, err := Inspect(t.Context(), f.nc, "bob")
		testutil.Must(t, err)
		if bob.Traits["email"] != "bob@example.com" {
			return fmt.Errorf("got the traits %v, want bob's email", bob.Traits)
		}
		return nil
	})
	f.index("email", "contact.phone")
	check := func() {
		t.Helper()
		f.want("ann@EXAMPLE.com ", "ann")
		f.want("bob@example.com", "bob")
		f.want("old@example.com", "")
		f.want("cy@example.com", "Cy@example.com?")
		f.want("+1 415 555 0100", "ann")
		f.want("415-555-0100", "bob")
		f.want("14155550100", "")
	}
	check()
	f = restart(f)
	check()
	second := startForTest(t, func(c *Config) { c.NATS = &bus.Config{URL: f.n.URL()} })
	for end := time.Now().Add(testutil.Timeout); !slices.Contains(f.n.term.Load().member.Owners(), second.config.Name); runtime.Gosched() {
		if time.Now().After(end) {
			t.Fatal("the second node got no partition")
		}
	}
	check()
	f.index("contact.phone")
	f.want("ann@example.com", "")
}

func TestFindFollowsChanges(t *testing.T) {
	t.Parallel()
	f := startFindTest(t, func(c *Config) {
		var err error
		c.Documents, err = control.Kinds{}.Parse(map[string][]byte{"a": []byte("entity: account\nid: properties.account\nevents: [Paid]\ngroups: true\n")})
		if err != nil {
			t.Fatal(err)
		}
	})
	f.index("email")
	f.want("ann@example.com", "")
	f.set("ann", `{"email": "old@example.com"}`)
	f.set("ann", `{"email": "ann@example.com"}`)
	f.send("events.ann", `{"type": "group", "userId": "ann", "groupId": "acme", "traits": {"email": "ann@example.com"}}`)
	f.want("ann@example.com", "ann")
	f.want("old@example.com", "")

	f.send("events.eve", `{"type": "identify", "userId": "eve", "origin": "public", "traits": {"email": "ann@example.com"}}`)
	f.send("events.ann", `{"type": "identify", "userId": "ann", "origin": "public", "traits": {"email": "eve@example.com"}}`)
	f.want("ann@example.com", "ann eve?")
	f.want("eve@example.com", "")

	f.send("events.tab", `{"type": "identify", "anonymousId": "tab", "traits": {"email": "cy@example.com"}}`)
	f.want("cy@example.com", "tab")
	f.send("events.cy", `{"type": "identify", "userId": "cy", "anonymousId": "tab"}`)
	f.await("cy@example.com", "cy")
	f.send("events.pad", `{"type": "identify", "anonymousId": "pad", "traits": {"email": "dee@example.com"}}`)
	f.want("dee@example.com", "pad")
	f.send("events.cy", `{"type": "identify", "userId": "cy", "anonymousId": "pad", "origin": "public"}`)
	f.await("dee@example.com", "cy?") // a guest's address is set aside, and does not replace the customer's
	f.want("cy@example.com", "cy")

	if err := Forget(t.Context(), f.nc, "cy"); err != nil {
		t.Fatal(err)
	}
	if n := f.entries("cy@example.com") + f.entries("dee@example.com") + f.entries("old@example.com"); n != 0 {
		t.Errorf("the index has %d erased or replaced addresses", n)
	}

	for i := range 2 * MatchesMax {
		f.send(fmt.Sprint("events.a", i), fmt.Sprintf(`{"type": "identify", "anonymousId": "a%d", "origin": "public", "traits": {"email": "ann@example.com"}}`, i))
	}
	results, err := Find(t.Context(), f.nc, []string{"ann", "ann@example.com"}, true)
	if err != nil {
		t.Fatal(err)
	}
	if r := results[1]; results[0].Problem == "" || r.Users[0].Key != "ann" || len(r.Users) != 1+MatchesMax || r.More || !r.MoreUntrusted {
		t.Errorf("among many visitors: %+v", results)
	}
}

var customersFlag = flag.Int("customers", 5000, "stored customers of BenchmarkFind")

// BenchmarkFind searches for stored customers by one of two indexed traits, through NATS. It also reports the
// time to build the index and its size.
func BenchmarkFind(b *testing.B) {
	customers := *customersFlag
	ctx := b.Context()
	n, err := Start(ctx, Config{Server: embedded.Config{Data: b.TempDir(), Listen: "127.0.0.1:0"}})
	testutil.Must(b, err)
	defer func() { testutil.Must(b, n.Stop(context.WithoutCancel(ctx))) }()
	testutil.Must(b, n.AwaitReady(ctx))
	nc, err := nats.Connect(n.URL())
	testutil.Must(b, err)
	defer nc.Close()
	client, err := usher.FromConn(nc, usher.WithPacing())
	testutil.Must(b, err)
	defer client.Close()
	key := func(i int) membership.UserKey { return membership.UserKey(fmt.Sprintf("customer-%07d", i)) }
	email := func(i int) string { return fmt.Sprintf("person%d@example.com", i) }
	for i := range customers {
		update := fmt.Appendf(nil, `{"userId": %q, "traits": {"email": %q, "phone": "+1415%07d", "plan": "pro"}}`, key(i), email(i), i)
		testutil.Must(b, client.UpdateTraitsRawAsync(ctx, key(i), update))
	}
	testutil.Must(b, client.Flush(ctx))
	index := func(traits ...string) {
		_, err := n.Control().SetAddressIndex(ctx, control.Actor{}, traits)
		testutil.Must(b, err)
		_, err = Ask[findResponse](ctx, nc, findSubject, findRequest{[]string{email(0)}, true}, 10*time.Minute)
		testutil.Must(b, err)
	}
	index("none") // waits for the logs
	began := time.Now()
	index("email", "phone")
	built := time.Since(began)
	var took []time.Duration
	for b.Loop() {
		i, began := len(took)*7919%customers, time.Now()
		results, err := Find(ctx, nc, []string{email(i)}, false)
		took = append(took, time.Since(began))
		if testutil.Must(b, err); len(results[0].Users) != 1 || results[0].Users[0].Key != key(i) {
			b.Fatalf("got %+v, want %s", results, key(i))
		}
	}
	slices.Sort(took)
	b.ReportMetric(took[len(took)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms")
	b.ReportMetric(built.Seconds(), "build-s")
	b.ReportMetric(addressIndexBytes()/float64(2*customers), "B/address")
}

// addressIndexBytes estimates the live memory that address indexes allocated, from the heap profile. The size of the
// heap itself varies by more, with the server's caches.
func addressIndexBytes() (bytes float64) {
	runtime.GC()
	runtime.GC()
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, 2*n)
	n, _ = runtime.MemProfile(records, false)
	for i := range records[:n] {
		r := &records[i]
		frames := runtime.CallersFrames(r.Stack())
		for frame, more := frames.Next(); more && r.InUseObjects() > 0; frame, more = frames.Next() {
			if strings.Contains(frame.Function, "addressIndex") {
				size := float64(r.InUseBytes() / r.InUseObjects())
				bytes += float64(r.InUseBytes()) / (1 - math.Exp(-size/float64(runtime.MemProfileRate))) // the chance of a sample
				break
			}
		}
	}
	return bytes
}
