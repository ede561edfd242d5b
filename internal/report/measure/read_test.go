package measure

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

var people = flag.Int("people", 5000, "enrolled users of BenchmarkRead; the target is 30 s for 1000000")

const stored = `
audience: checkout
when: {event: Checkout Started, within: 1d}
holdout: {percent: 10}
goal: {event: Order Completed, within: 7d, sum: total}`

// store writes snapshots straight into an installation's bucket.
type store struct {
	tb   testing.TB
	conn *bus.Conn
	js   jetstream.JetStream
	set  *rules.RuleSet
	ev   *rules.Evaluator
}

// newStore starts no node, so that no snapshot follows an edit.
func newStore(t testing.TB) *store {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server, err := embedded.Start(embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0"})
	check(err)
	t.Cleanup(func() { check(server.Shutdown()) })
	conn, err := bus.Connect(t.Context(), bus.Config{URL: server.ClientURL()})
	check(err)
	t.Cleanup(conn.Close)
	_, err = conn.Install(t.Context(), bus.Installation{Partitions: 16})
	check(err)
	_, err = conn.Definitions().Apply(t.Context(), parse(t, stored), bus.ApplyOptions{})
	check(err)
	set, _, err := conn.Definitions().Compiled(t.Context(), 1)
	check(err)
	js, err := jetstream.New(conn.NATS())
	check(err)
	return &store{t, conn, js, set, rules.NewEvaluator()}
}

// snapshot returns the record of a user who sent some events a minute apart, a month ago.
func (s *store) snapshot(key string, events ...string) []byte {
	user, at := session.New(membership.UserKey(key), s.set, session.Config{}), time.Now().UnixMilli()-30*day
	for i, name := range events {
		body := fmt.Appendf(nil, `{"userId":%q,"event":%q,"messageId":"m%d","properties":{"total":50}}`, key, name, i)
		e, err := s.set.DecodeEvent(body, membership.JSON)
		if err == nil {
			_, err = user.Step(s.ev, rules.Input{Kind: rules.EventInput, At: at + int64(i)*60_000, Seq: uint64(i + 1), Event: e})
		}
		if err != nil {
			s.tb.Error(err)
		}
	}
	return partition.EncodeSnapshot(&partition.Snapshot{
		Evaluation: rules.EvaluationVersion, Revision: 1, Next: membership.Never, Silent: membership.Never, State: user.Encode(nil),
		Registers: []partition.Register{{Audience: "checkout", N: 2, Kind: membership.Exited, Cause: membership.CauseWindow}},
	})
}

func (s *store) put(key string, data []byte) {
	prefix := subject.SnapshotLayout(1).Prefix(subject.PartitionsMax) // in shard 0, where no owner scans and repairs it
	name, err := subject.BucketKey(key)
	if err == nil {
		_, err = s.js.PublishAsync(prefix+name, data, jetstream.WithStallWait(time.Minute))
	}
	if err != nil {
		s.tb.Error(err)
	}
}

func (s *store) flush() { <-s.js.PublishAsyncComplete() }

// TestReadFollowsSaves replaces snapshots during the scan, before and after it has read them.
func TestReadFollowsSaves(t *testing.T) {
	t.Parallel()
	const users = 3000 // more than the scan reads ahead
	s := newStore(t)
	for i := range users {
		s.put(fmt.Sprint("u", i), s.snapshot(fmt.Sprint("u", i), "Checkout Started"))
	}
	s.flush()
	_, last, err := s.conn.CountSnapshots(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c, visits := newCollector(parse(t, stored)[0]), 0
	err = s.conn.FollowSnapshots(t.Context(), last, func(key membership.UserKey, data []byte) error {
		if visits++; visits == 1 {
			s.put("u0", s.snapshot("u0", "Checkout Started", "Order Completed"))
			s.put("u1", s.snapshot("u1")) // merged into another user
			s.put("u2999", s.snapshot("u2999", "Checkout Started", "Order Completed", "Order Completed"))
			s.flush()
		}
		c.addRecord(key, data)
		return nil
	})
	r := c.report(time.Now())
	if err != nil || r.Treated.Closed+r.HeldOut.Closed != users-1 || r.Treated.Converted+r.HeldOut.Converted != 2 || r.Treated.Revenue+r.HeldOut.Revenue != 150 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestReadOddSnapshots(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	whole := s.snapshot("large", "Checkout Started", "Order Completed")
	s.put("large", whole[:len(whole)-20]) // the main record of a snapshot in parts
	s.put("damaged", []byte("not a snapshot"))
	s.put("buyer", s.snapshot("buyer", "Order Completed"))
	s.flush()
	var last Progress
	r, err := readReport(t.Context(), s.conn, "checkout", func(p Progress) { last = p })
	if err != nil || r.Unreadable != 1 || r.Treated.Enrolled+r.HeldOut.Enrolled != 1 || r.Treated.Converted+r.HeldOut.Converted != 1 || last.Total < 3 {
		t.Errorf("%+v, %+v, %v", r, last, err)
	}
	if _, err := Collect(t.Context(), s.conn, parse(t, strings.Replace(stored, "7d", "8d", 1))[0], nil, nil); err == nil {
		t.Error("a measurement that has ended got a report")
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := readReport(canceled, s.conn, "checkout", nil); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// BenchmarkRead times a report. Server and reader share the process and its cores.
func BenchmarkRead(b *testing.B) {
	s := newStore(b)
	events := []string{"Product Viewed", "Product Viewed", "Product Added", "Checkout Started", "Order Completed"}
	for i := range *people {
		key := fmt.Sprintf("%08x-0000-4000-8000-000000000000", i)
		s.put(key, s.snapshot(key, events[:len(events)-min(1, i%10)]...))
	}
	s.flush()
	for b.Loop() {
		r, err := readReport(b.Context(), s.conn, "checkout", func(Progress) {})
		if err != nil {
			b.Fatal(err)
		}
		if r.Treated.Closed+r.HeldOut.Closed != *people || math.Abs(r.Treated.Rate-0.1) > 0.02 {
			b.Fatalf("%+v", r)
		}
	}
	b.ReportMetric(float64(*people*b.N)/b.Elapsed().Seconds(), "users/s")
}

// readReport reports on an audience's current measurement.
func readReport(ctx context.Context, conn *bus.Conn, key membership.AudienceKey, progress func(Progress)) (*Report, error) {
	d, err := Find(ctx, conn, key)
	if err != nil {
		return nil, err
	}
	all, err := Collect(ctx, conn, d, nil, progress)
	if err != nil {
		return nil, err
	}
	return all.Report, nil
}
