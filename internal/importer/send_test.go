package importer

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/history"
	"github.com/usher-audiences/usher/ushertest"
)

// orders returns a batch with some orders of 1 for each user, placed in the last days.
func orders(t testing.TB, in *ushertest.Installation, now time.Time, users, each int) *Batch {
	t.Helper()
	h, err := history.Load(t.Context(), in.Node.Conn())
	must(t, err)
	b, err := NewBatch(h, time.Now(), Options{CoversFrom: history.Always, TempDir: t.TempDir()})
	must(t, err)
	t.Cleanup(func() { _ = b.Close() })
	var mapping Mapping
	for i := range users * each {
		at := now.Add(-time.Duration(1+i/users) * time.Hour).Format(time.RFC3339)
		line, err := mapping.Line(fmt.Appendf(nil, `{"id":%d,"user_id":"u%d","event":"Order","timestamp":%q,"total":1}`, i, i%users, at))
		must(t, err)
		must(t, b.Add(line))
	}
	return b
}

func TestResumeAndErasure(t *testing.T) {
	t.Parallel()
	const users = 60
	in, now := ushertest.Start(t), time.Now()
	in.Apply("audience: five\nwhen: {sum: total, of: Order, within: lifetime, eq: 5}")
	conn := in.Node.Conn()
	must(t, node.Forget(t.Context(), conn.NATS(), "u7"))
	gaps := func() int {
		h, err := history.Load(t.Context(), conn)
		must(t, err)
		return len(h.Gaps(time.Now(), "five"))
	}

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	sender := &Sender{Conn: conn, Progress: func(events int) {
		if events >= 150 {
			interrupt()
		}
	}}
	if _, err := sender.Send(ctx, orders(t, in, now, users, 5)); !errors.Is(err, context.Canceled) || gaps() != 1 {
		t.Fatalf("interrupted: got %v and %d gaps", err, gaps())
	}
	sender.Progress = nil
	for _, resumes := range []bool{true, false} {
		result, err := sender.Send(t.Context(), orders(t, in, now, users, 5))
		must(t, err)
		if (result.Resumed > 0) != resumes || gaps() != 0 {
			t.Errorf("got %+v and %d gaps", result, gaps())
		}
	}
	for i := range users {
		key := usher.UserKey(fmt.Sprint("u", i))
		p, err := in.Client.Profile(t.Context(), key)
		must(t, err)
		if (len(p.Memberships) == 0) != (key == "u7") {
			t.Errorf("%s is in %v", key, p.Memberships)
		} else if key != "u7" {
			if entry := in.Await(usher.Entered, "five", key); entry.Cause != usher.CauseImport || !entry.Imported || entry.N != 1 {
				t.Errorf("got %+v", entry)
			}
		}
	}
}

func TestMapping(t *testing.T) {
	t.Parallel()
	const call = `{"userId":"u","event":"A","timestamp":1,"properties":{"a":1}}`
	for row, want := range map[string]string{
		call: call,
		`{"userId":"u","event":"A","timestamp":1,"properties":{"a":1},"total":5}`:                              `{"context":null,"event":"A","properties":{"a":1,"total":5},"timestamp":1,"type":"track","userId":"u"}`,
		`{"user_id":"\\N","anonymous_id":"a","event":"A","timestamp":1}`:                                       `{"anonymousId":"a","context":null,"event":"A","properties":{},"timestamp":1,"type":"track"}`,
		`{"USER_ID":12345678901234567890,"EVENT_TEXT":"A","event":"a","TIMESTAMP":1,"properties":"{\"a\":1}"}`: `{"context":null,"event":"A","properties":{"a":1,"event":"a"},"timestamp":1,"type":"track","userId":12345678901234567890}`,
		`{"userId":"u","event":"A","timestamp":1,"total":5}`:                                                   `{"context":null,"event":"A","properties":{"total":5},"timestamp":1,"type":"track","userId":"u"}`,
	} {
		if got, err := new(Mapping).Line([]byte(row)); err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v", row, got, err)
		}
	}
	if _, err := (&Mapping{UserID: "customer"}).Line([]byte(call)); err == nil {
		t.Error("a missing column was accepted")
	}
}

var benchUsers = flag.Int("import-users", 200, "users in the import benchmarks, with 10 events each")

const benchAudiences = `audience: vip
when: {sum: total, of: Order, within: lifetime, gte: 10}
---
audience: recent
when: {event: Order, count: 3, within: 30d}
---
audience: pinged
when: {event: Ping}
`

// benchImport reports the rate from the first row read to the last event evaluated.
func benchImport(b *testing.B, in *ushertest.Installation, rate int) {
	b.Helper()
	events, start := 0, time.Now()
	for b.Loop() {
		batch := orders(b, in, start.Add(-time.Duration(events)*time.Second), *benchUsers, 10)
		_, err := (&Sender{Conn: in.Node.Conn(), Rate: rate, CheckpointEvery: time.Second}).Send(b.Context(), batch)
		must(b, err)
		events += batch.Counts.Usable
	}
	b.ReportMetric(float64(events)/time.Since(start).Seconds(), "events/s")
}

func BenchmarkImportAlone(b *testing.B) {
	in := ushertest.Start(b)
	in.Apply(benchAudiences)
	benchImport(b, in, 0)
}

// The live events arrive at 1,000/s and each causes an entry, whose latency is measured from
// when the event was due.
func BenchmarkImportBesideLive(b *testing.B) {
	in := ushertest.Start(b)
	in.Apply(benchAudiences)
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	watcher, err := in.Client.Watch(ctx, "pinged")
	must(b, err)
	var live sync.WaitGroup
	var latencies []time.Duration
	start := time.Now()
	due := func(i int) time.Time { return start.Add(time.Duration(i) * time.Millisecond) }
	live.Go(func() {
		for i := 0; pause(ctx, time.Until(due(i))) == nil && ctx.Err() == nil; i++ {
			key := fmt.Sprint("live", i)
			_ = in.Client.PublishRawAsync(ctx, usher.UserKey(key), fmt.Appendf(nil, `{"userId":%q,"event":"Ping"}`, key)) // fails only at the end
		}
	})
	live.Go(func() {
		for entry := range watcher.All() {
			if ctx.Err() != nil {
				return
			}
			var i int
			if _, err := fmt.Sscanf(string(entry.Key), "live%d", &i); err == nil {
				latencies = append(latencies, time.Since(due(i)))
			}
		}
	})
	benchImport(b, in, 5000)
	stop()
	live.Wait()
	if len(latencies) == 0 {
		b.Fatal("no live event was evaluated")
	}
	slices.Sort(latencies)
	b.ReportMetric(float64(latencies[len(latencies)*99/100].Microseconds())/1000, "live-p99-ms")
}
