package export

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	users      = 2600 // more than the scan reads ahead of its first write
	longNumber = "9007199254740993"
)

// installation has the audience "pro", whose members all have current snapshots at first.
// It exports with the operator's permissions.
type installation struct {
	node     *testnode.Node
	operator *bus.Conn
	client   *usher.Client
	emails   map[string]string // of the members, by key
}

func start(t *testing.T) *installation {
	t.Helper()
	definitions, err := rules.Parse("", []byte("audience: pro\nwhen: {trait: plan, eq: pro}\n---\naudience: vip\nwhen: {trait: vip, eq: true}\n"+
		"---\naudience: draft\nstatus: shadow\nwhen: {trait: plan, eq: pro}\n"))
	testutil.Must(t, err)
	in := &installation{emails: make(map[string]string)}
	in.run(t, t.TempDir(), definitions...)
	for i := range users {
		in.set(t, fmt.Sprintf("user %04d", i), "pro", fmt.Sprintf("%d@example.com", i))
	}
	in.set(t, "never", "free", "never@example.com")
	in.await(t)
	in.restart(t) // saves all users
	return in
}

func (in *installation) run(t *testing.T, data string, definitions ...*audience.Definition) {
	t.Helper()
	in.node = testnode.Start(t, node.Config{
		Server:    embedded.Config{Data: data, User: "operator", Password: "secret", ProducerPassword: "other"},
		Audiences: definitions,
	})
	in.connect(t)
}

func (in *installation) restart(t *testing.T) {
	t.Helper()
	in.operator.NATS().Close()
	in.node.Restart()
	in.connect(t)
}

func (in *installation) connect(t *testing.T) {
	t.Helper()
	var err error
	in.operator, err = bus.Connect(t.Context(), bus.Config{URL: in.node.URL(), User: "operator", Password: "secret"})
	testutil.Must(t, err)
	t.Cleanup(in.operator.Close)
	in.client, err = usher.FromConn(in.operator.NATS())
	testutil.Must(t, err)
	t.Cleanup(in.client.Close)
}

func (in *installation) set(t *testing.T, key, plan, email string) {
	t.Helper()
	body := fmt.Sprintf(`{"userId": %q, "traits": {"plan": %q, "email": %q, "id": %s, "vip": %t}}`, key, plan, email, longNumber, key == "user 0007")
	token, err := subject.Encode(key)
	if err == nil {
		_, err = in.operator.NATS().Request(subject.Traits(token), []byte(body), testutil.Timeout)
	}
	if err != nil {
		t.Error(err)
	}
	if in.emails[key] = email; plan != "pro" {
		delete(in.emails, key)
	}
}

// await waits until the node has read everything, and has stored the expected members.
func (in *installation) await(t *testing.T) {
	t.Helper()
	testutil.Eventually(t, func() error {
		counts, err := node.Counts(t.Context(), in.operator.NATS())
		testutil.Must(t, err)
		members, pending := counts.Audiences["pro"].Members, in.node.Status().Total.Unacknowledged
		if members != len(in.emails) || pending != 0 {
			return fmt.Errorf("got %d members and %d unacknowledged transitions, want %d and 0", members, pending, len(in.emails))
		}
		return nil
	})
}

// awaitEmail waits until the node has applied a user's latest update.
func (in *installation) awaitEmail(t *testing.T, key, email string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		state, err := node.Inspect(t.Context(), in.operator.NATS(), membership.UserKey(key))
		testutil.Must(t, err)
		if got := state.Traits["email"]; got != email {
			return fmt.Errorf("email of %s: got %v, want %s", key, got, email)
		}
		return nil
	})
}

// export returns the exported emails by key, and how many users the owners were asked for.
func (in *installation) export(t *testing.T, audience membership.AudienceKey, onWrite func()) (emails map[string]string, asked int) {
	t.Helper()
	queries, err := in.node.Conn().NATS().SubscribeSync(subject.RequestSession)
	testutil.Must(t, err)
	defer func() { _ = queries.Unsubscribe() }()
	var out strings.Builder
	e, err := Prepare(t.Context(), in.operator, Request{Audience: audience, Traits: []string{"email", "id", "typo"}, Format: CSV})
	if err := errors.Join(err, in.node.Conn().NATS().Flush()); err != nil {
		t.Fatal(err)
	}
	summary, err := e.Write(t.Context(), hookWriter{&out, onWrite})
	testutil.Must(t, err)
	rows, err := csv.NewReader(strings.NewReader(out.String())).ReadAll()
	if err != nil || summary.Rows != len(rows)-1 || !slices.Equal(summary.Empty, []string{"typo"}) {
		t.Fatalf("%d lines, %+v, %v", len(rows), summary, err)
	}
	emails = make(map[string]string)
	for _, r := range rows[1:] {
		if _, twice := emails[r[0]]; twice || r[3] != longNumber {
			t.Errorf("a second row, or a changed number: %q", r)
		}
		emails[r[0]] = r[2]
	}
	asked, _, _ = queries.Pending()
	return emails, asked
}

// hookWriter calls a function before each write.
type hookWriter struct {
	io.Writer
	hook func()
}

func (w hookWriter) Write(p []byte) (int, error) {
	w.hook()
	return w.Writer.Write(p)
}

func TestExport(t *testing.T) {
	t.Parallel()
	in := start(t)
	nothing := func() {}
	if got, asked := in.export(t, "pro", nothing); !maps.Equal(got, in.emails) || asked != 0 {
		t.Errorf("from snapshots: %d rows, want %d; %d users were activated", len(got), len(in.emails), asked)
	}
	if got, asked := in.export(t, "vip", nothing); !maps.Equal(got, map[string]string{"user 0007": "7@example.com"}) || asked == 0 {
		t.Errorf("a small audience: got %v with %d queries", got, asked)
	}

	if err := node.Forget(t.Context(), in.operator.NATS(), "user 0003"); err != nil {
		t.Fatal(err)
	}
	delete(in.emails, "user 0003")
	for key, plan := range map[string]string{"user 0001": "pro", "user 0002": "free", "newcomer": "pro", "never": "pro"} {
		in.set(t, key, plan, "changed@example.com")
		in.awaitEmail(t, key, "changed@example.com")
	}
	in.await(t)
	if got, asked := in.export(t, "pro", nothing); !maps.Equal(got, in.emails) || asked > users/10 {
		t.Errorf("with unsaved changes: %d rows, want %d; %d queries; user 0001 has %s", len(got), len(in.emails), asked, got["user 0001"])
	}
	wantSortedKeys(t, in)
	wantFailures(t, in)
}

// A snapshot can still hold the shadow membership of an audience that has members now.
func TestShadowMembersAreNotExported(t *testing.T) {
	t.Parallel()
	in := start(t)
	_, last, err := in.operator.CountSnapshots(t.Context())
	testutil.Must(t, err)
	rows := map[membership.AudienceKey]int{}
	err = in.operator.EachSnapshot(t.Context(), last, func(key membership.UserKey, data []byte) error {
		for _, audience := range []membership.AudienceKey{"pro", "draft"} {
			if _, ok := (&Export{request: Request{Audience: audience}}).decode(key, data); ok {
				rows[audience]++
			}
		}
		return nil
	})
	if err != nil || rows["pro"] != users || rows["draft"] != 0 {
		t.Errorf("got %v, %v, want %d rows of pro alone", rows, err, users)
	}
}

func wantSortedKeys(t *testing.T, in *installation) {
	t.Helper()
	var out strings.Builder
	e, err := Prepare(t.Context(), in.operator, Request{Audience: "pro", Format: CSV})
	if err == nil {
		_, err = e.Write(t.Context(), &out)
	}
	var keys []string
	for line := range strings.Lines(out.String()) {
		key, _, _ := strings.Cut(line, ",")
		keys = append(keys, key)
	}
	if err != nil || !slices.Equal(keys[1:], slices.Sorted(maps.Keys(in.emails))) {
		t.Errorf("without traits: %d lines, %v", len(keys), err)
	}
}

func wantFailures(t *testing.T, in *installation) {
	t.Helper()
	if _, err := Prepare(t.Context(), in.operator, Request{Audience: "none", Format: CSV}); node.ErrorCode(err) != "audience_not_found" {
		t.Errorf("an unknown audience: %v", err)
	}
	e, err := Prepare(t.Context(), in.operator, Request{Audience: "pro", Format: CSV})
	testutil.Must(t, err)
	in.operator.NATS().Close() // after the first page
	var out strings.Builder
	summary, err := e.Write(t.Context(), &out)
	_, parseErr := csv.NewReader(strings.NewReader(out.String())).ReadAll()
	if !errors.Is(err, nats.ErrConnectionClosed) || summary.Rows == 0 || parseErr == nil {
		t.Errorf("a lost connection: %v after %d rows, and the output gives %v", err, summary.Rows, parseErr)
	}
}

// TestSnapshotsReplacedDuringExport moves every snapshot to the end of the stream while the
// scan is under way: those already written, and those not yet read.
func TestSnapshotsReplacedDuringExport(t *testing.T) {
	t.Parallel()
	in := start(t)
	var moved atomic.Bool
	got, _ := in.export(t, "pro", func() {
		if moved.Swap(true) {
			return
		}
		_, last, err := in.operator.CountSnapshots(t.Context())
		if err == nil {
			err = in.operator.EachSnapshot(t.Context(), last, func(key membership.UserKey, data []byte) error {
				token, _ := subject.Encode(string(key))
				name, _ := subject.BucketKey(string(key))
				to := subject.SnapshotLayout(2).Prefix(subject.Partition(token, 2)) + name
				_, err := in.node.Conn().NATS().Request(to, data, testutil.Timeout)
				return err
			})
		}
		if err != nil {
			t.Error(err)
		}
	})
	if !maps.Equal(got, in.emails) {
		t.Errorf("%d rows, want %d", len(got), len(in.emails))
	}
}
