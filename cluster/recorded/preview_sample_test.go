package recorded_test

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const people = 300

// TestSample: a sample of all users equals the exact count, and a smaller one approximates it.
func TestSample(t *testing.T) {
	data := t.TempDir()
	n := start(t, data)
	view(t, n, 0, people)
	if err := n.Stop(t.Context()); err != nil { // so that every user has a snapshot
		t.Fatal(err)
	}
	n = start(t, data)
	defer stop(t, n)
	view(t, n, people-50, people+20) // some go on, and some are new
	r, err := recorded.Of(t.Context(), n.Conn())
	if err != nil {
		t.Fatal(err)
	}
	preview, err := r.Preview(t.Context(), parsed(t, "audience: viewers\nwhen: {event: Viewed, count: {gte: 3}, within: lifetime}\n"), false)
	if err != nil {
		t.Fatal(err)
	}
	exact, err := preview.Count(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	all, err := preview.Sample(t.Context(), 0, 2*people)
	if err != nil {
		t.Fatal(err)
	}
	// Some of the new users may already have a snapshot.
	if !all.Rough || all.Sampled < people || all.Sampled > people+20 || !reflect.DeepEqual(all.Audiences, exact.Audiences) || !reflect.DeepEqual(all.Conditions, exact.Conditions) {
		t.Errorf("by all %d people: got %+v %v, want %+v %v", all.Sampled, all.Moves("viewers"), all.Conditions, exact.Moves("viewers"), exact.Conditions)
	}
	few, err := preview.Sample(t.Context(), 0, people/3)
	if err != nil {
		t.Fatal(err)
	}
	got, want := few.Moves("viewers"), exact.Moves("viewers")
	if few.Sampled > people/3 || few.Sampled < people/4 || want.Leave == 0 || 3*max(got.Leave-want.Leave, want.Leave-got.Leave) > want.Leave {
		t.Errorf("by %d people: got %+v, want about %+v", few.Sampled, got, want)
	}
}

// TestPreviewOfSkippedUsers: users whom an edit has skipped count their later events under the edited rules.
func TestPreviewOfSkippedUsers(t *testing.T) {
	data := t.TempDir()
	n := start(t, data)
	view(t, n, 0, 30)
	stop(t, n)
	const fans = "---\naudience: fans\nwhen: {event: Liked, within: lifetime}\n"
	n = start(t, data, fans)
	if _, err := node.AwaitApplied(t.Context(), n.Conn().NATS(), 2); err != nil {
		t.Fatal(err)
	}
	stop(t, n) // the checkpoint passes the edit
	n = start(t, data, fans)
	defer stop(t, n)
	for person := range 7 {
		key := fmt.Sprintf("u_%d", person)
		if _, err := n.Conn().NATS().RequestWithContext(t.Context(), "events."+key, fmt.Appendf(nil, `{"userId":%q,"event":"Liked"}`, key)); err != nil {
			t.Fatal(err)
		}
	}
	r, err := recorded.Of(t.Context(), n.Conn())
	if err != nil {
		t.Fatal(err)
	}
	preview, err := r.Preview(t.Context(), parsed(t, "audience: fans\nwhen: {event: Liked, count: {gte: 2}, within: lifetime}\n"), false)
	if err != nil {
		t.Fatal(err)
	}
	got, err := preview.Count(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	if moves := got.Moves("fans"); moves != (recorded.Moves{Members: 7, Leave: 7}) {
		t.Errorf("got %+v, want that all 7 members leave", moves)
	}
}

func TestReadsLeaveNoConsumer(t *testing.T) {
	n := start(t, t.TempDir())
	defer stop(t, n)
	r, err := recorded.Of(t.Context(), n.Conn())
	for i := 0; i < 20 && err == nil; i++ {
		err = r.LogFrom(t.Context(), 0, int64(i%2)<<42, func(*recorded.Message) error { return nil }) // all messages, or none
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // they would expire after five
	defer cancel()
	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		info, err := n.Conn().NATS().RequestWithContext(ctx, "$JS.API.STREAM.INFO.LOG_0", nil)
		if err != nil {
			t.Fatalf("the log has more consumers than its owner's: %v", err)
		}
		if strings.Contains(string(info.Data), `"consumer_count":1}`) {
			return
		}
	}
}

func start(t *testing.T, data string, more ...string) *node.Node {
	t.Helper()
	n, err := node.Start(t.Context(), node.Config{
		Server: embedded.Config{Data: data, Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 1},
		Audiences: parsed(t, "audience: viewers\nwhen: {event: Viewed, within: lifetime}\n"+strings.Join(more, "")),
	})
	if err == nil {
		err = n.AwaitReady(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func stop(t *testing.T, n *node.Node) {
	t.Helper()
	if err := n.Stop(context.Background()); err != nil {
		t.Error(err)
	}
}

func parsed(t *testing.T, text string) []*audience.Definition {
	t.Helper()
	definitions, err := rules.Parse("", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return definitions
}

// view publishes one, two or three views for each of some users.
func view(t *testing.T, n *node.Node, from, to int) {
	t.Helper()
	client, err := usher.Connect(n.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for person := from; person < to; person++ {
		for range person%3 + 1 {
			if err := client.Publish(t.Context(), usher.Event{Event: "Viewed", UserID: fmt.Sprintf("u_%d", person)}); err != nil {
				t.Fatal(err)
			}
		}
	}
}
