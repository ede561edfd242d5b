package importer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

// orders returns a batch with some orders of 1 for each user, placed in the last days.
func orders(t testing.TB, in *ushertest.Installation, now time.Time, users, each int) *Batch {
	t.Helper()
	h, err := history.Load(t.Context(), in.Node.Conn())
	testutil.Must(t, err)
	b, err := NewBatch(h, time.Now(), Options{CoversFrom: history.Always})
	testutil.Must(t, err)
	t.Cleanup(b.Close)
	for i := range users * each {
		at := now.Add(-time.Duration(1+i/users) * time.Hour).Format(time.RFC3339)
		testutil.Must(t, b.Add(fmt.Appendf(nil, `{"messageId":"%d","userId":"u%d","event":"Order","timestamp":%q,"properties":{"total":1}}`, i, i%users, at)))
	}
	testutil.Must(t, b.plan())
	return b
}

func TestResumeAndErasure(t *testing.T) {
	t.Parallel()
	const users = 60
	in, now := ushertest.Start(t), time.Now()
	in.Apply("audience: five\nwhen: {sum: total, of: Order, within: lifetime, eq: 5}")
	conn := in.Node.Conn()
	testutil.Must(t, node.Forget(t.Context(), conn.NATS(), "u7"))
	gaps := func() int {
		h, err := history.Load(t.Context(), conn)
		testutil.Must(t, err)
		return len(h.Gaps(time.Now(), "five"))
	}

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	cfg := &Config{Progress: func(_ Stage, events, _ int) {
		if events >= 150 {
			interrupt()
		}
	}}
	if _, err := (&sending{Config: cfg, conn: conn}).run(ctx, orders(t, in, now, users, 5)); !errors.Is(err, context.Canceled) || gaps() != 1 {
		t.Fatalf("interrupted: got %v and %d gaps", err, gaps())
	}
	cfg.Progress = nil
	for _, resumes := range []bool{true, false} {
		result, err := (&sending{Config: cfg, conn: conn}).run(t.Context(), orders(t, in, now, users, 5))
		testutil.Must(t, err)
		if (result.Resumed > 0) != resumes || gaps() != 0 {
			t.Errorf("got %+v and %d gaps", result, gaps())
		}
	}
	for i := range users {
		key := usher.UserKey(fmt.Sprint("u", i))
		p, err := in.Client.Profile(t.Context(), key)
		testutil.Must(t, err)
		if (len(p.Memberships) == 0) != (key == "u7") {
			t.Errorf("%s is in %v", key, p.Memberships)
		} else if key != "u7" {
			if entry := in.Await(usher.Entered, "five", key); entry.Cause != usher.CauseImport || !entry.Imported || entry.N != 1 {
				t.Errorf("got %+v", entry)
			}
		}
	}
}

// A replay and an import of the same orders count once, also with other ids and times.
func TestReplayThenImport(t *testing.T) {
	t.Parallel()
	// A source whose times are all whole minutes would be taken to have that resolution.
	in, now := ushertest.Start(t), time.Now().Truncate(time.Minute).Add(-29750*time.Millisecond)
	in.Apply("audience: all\nwhen: {sum: total, of: Order, within: lifetime, eq: 300}")
	rows := "id,user_id,event,timestamp,total\n"
	for i := range 300 {
		at := now.Add(-time.Duration(1+i) * time.Hour)
		rows += fmt.Sprintf("%d,u,Order,%s,1\n", i, at.UTC().Format(time.DateTime))
		if i < 200 {
			testutil.Must(t, in.Client.PublishAsync(t.Context(), usher.Event{UserID: "u", Event: "Order", Timestamp: at, Properties: map[string]any{"total": 1}}))
		}
	}
	testutil.Must(t, in.Client.Flush(t.Context()))
	report, err := Run(t.Context(), control.New(in.Node.Conn(), control.Config{}), &Config{Source: source.Table{From: "-", Stdin: strings.NewReader(rows)}})
	testutil.Must(t, err)
	if report.Live != 200 || report.Usable != 100 || len(report.Warnings) > 0 {
		t.Errorf("got %+v", report)
	}
	in.Await(usher.Entered, "all", "u")
	nc, err := nats.Connect(in.URL)
	testutil.Must(t, err)
	defer nc.Close()
	if from, until := Period(t.Context(), nc); from != now.Add(-300*time.Hour).Unix()*second || until != now.Add(-time.Hour).Unix()*second+999 {
		t.Errorf("the imported period is %d to %d", from, until)
	}
}

func TestThrottledImportPausesForSlowNodes(t *testing.T) {
	t.Parallel()
	throttled, unthrottled := &sending{Config: &Config{Rate: 1}}, &sending{Config: &Config{}}
	const distant = 80 * time.Millisecond
	for i, c := range []struct {
		backlog uint64
		took    time.Duration
		want    bool
	}{{0, distant, false}, {0, distant + delayMax, false}, {0, distant + 2*delayMax, true}, {backlogMax + 1, distant, true}} {
		if throttled.busy(c.backlog, c.took) != c.want || unthrottled.busy(c.backlog, c.took) {
			t.Errorf("check %d: want busy %t, and only if throttled", i, c.want)
		}
	}
}

func TestCopiesDuringAnImportAreReported(t *testing.T) {
	t.Parallel()
	in, at := ushertest.Start(t), time.Now().Add(-time.Hour).Truncate(time.Second)
	in.Apply("audience: buyer\nwhen: {event: Order, within: 30d}")
	rows := "id,user_id,event,timestamp\n"
	for _, id := range []string{"moved", "same", "absent"} {
		rows += fmt.Sprintf("%s,%[1]s,Order,%s\n", id, at.UTC().Format(time.DateTime))
	}
	cfg := &Config{Source: source.Table{From: "-", Stdin: strings.NewReader(rows)}}
	cfg.Progress = func(stage Stage, done, _ int) {
		if stage != Sending || done != 1 {
			return
		}
		for id, at := range map[string]time.Time{"moved": at.Add(time.Minute), "same": at, "new": at} {
			testutil.Must(t, in.Client.Publish(t.Context(), usher.Event{UserID: id, MessageID: id, Event: "Order", Timestamp: at}))
		}
	}
	report, err := Run(t.Context(), control.New(in.Node.Conn(), control.Config{}), cfg)
	testutil.Must(t, err)
	if w := report.Warnings; len(w) != 1 || w[0].Code != "concurrent_copies" || !strings.HasPrefix(w[0].Message, "1 event ") {
		t.Errorf("got %+v", w)
	}
}
