package sizes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules/membership"
)

// fixture is an installation without nodes. The test publishes transitions and sets the sizes.
type fixture struct {
	*testing.T
	conn    *bus.Conn
	streams jetstream.JetStream
	started time.Time
	ahead   time.Duration // of the recorders' clock
	members map[membership.AudienceKey]int
	users   int
}

func connect(t *testing.T) *bus.Conn {
	t.Helper()
	return testserver.Start(t, embedded.Config{Partitions: 1}).Connect()
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	conn := connect(t)
	_, err := conn.Install(t.Context(), bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	streams, err := jetstream.New(conn.NATS())
	testutil.Must(t, err)
	return &fixture{T: t, conn: conn, streams: streams, started: time.Now(), members: map[membership.AudienceKey]int{"a": 0}}
}

func (f *fixture) now() time.Time { return time.Now().Add(f.ahead) }

func (f *fixture) publish(n int, kind membership.TransitionKind, cause membership.Cause) {
	for range n {
		f.users++
		body, err := (&membership.Published{Transition: membership.Transition{Kind: kind, Audience: "a", Cause: cause}, N: 1}).MarshalJSON()
		testutil.Must(f.T, err)
		_, err = f.streams.Publish(f.Context(), fmt.Sprintf("transitions.a.u%d", f.users), body)
		testutil.Must(f.T, err)
	}
}

// record runs three new recorders at once, as during a failover, until each has caught up.
func (f *fixture) record() {
	var running sync.WaitGroup
	for range 3 {
		r := NewRecorder(f.conn, Config{
			Started: f.started, Logger: slog.New(slog.DiscardHandler),
			Members: func(context.Context) (map[membership.AudienceKey]int, error) { return f.members, nil },
		})
		r.now = f.now
		running.Go(func() {
			for more := true; more; {
				var err error
				if _, more, err = r.step(f.Context()); errors.Is(err, bus.ErrRecordChanged) {
					more = true
				} else if err != nil {
					f.Error(err)
				}
			}
		})
	}
	running.Wait()
}

func (f *fixture) want(days int, size uint64, total Moves) {
	f.Helper()
	got, err := Read(f.Context(), f.conn, "a", days, f.now())
	testutil.Must(f.T, err)
	if last := got.Points[len(got.Points)-1]; last.Size != size || got.Total != total || got.Partial {
		f.Fatalf("%d days: size %d, total %+v, partial %v; want %d, %+v", days, last.Size, got.Total, got.Partial, size, total)
	}
}

// restore continues with a restored backup of the installation.
func (f *fixture) restore() {
	path := filepath.Join(f.TempDir(), "backup.zip")
	out, err := os.Create(path)
	testutil.Must(f.T, err)
	_, err = backup.Write(f.Context(), f.conn, out, func(backup.Progress) {})
	testutil.Must(f.T, errors.Join(err, out.Close()))
	file, err := backup.Open(path)
	testutil.Must(f.T, err)
	f.conn = connect(f.T)
	testutil.Must(f.T, errors.Join(file.Restore(f.Context(), f.conn, func(backup.Progress) {}), file.Close()))
	f.streams, err = jetstream.New(f.conn.NATS())
	testutil.Must(f.T, err)
}

func TestEachTransitionCountsOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.want(90, 0, Moves{})
	f.publish(600, membership.Entered, membership.CauseEvent)
	f.members["a"] = 600
	f.record()
	f.want(1, 600, Moves{Entered: 600})

	f.ahead = 3 * time.Hour
	f.publish(7, membership.Exited, membership.CauseWindow)
	f.publish(3, membership.Exited, membership.CauseEvent)
	f.members["a"] = 589 // one was erased
	f.record()
	f.want(1, 589, Moves{600, 10, 7})

	f.restore()
	f.ahead = 30 * 24 * time.Hour
	f.record()
	f.publish(5, membership.Entered, membership.CauseEvent)
	f.members["a"] = 594
	f.record()
	f.want(7, 594, Moves{Entered: 5})
	f.want(90, 594, Moves{605, 10, 7})

	f.ahead = 100 * 24 * time.Hour
	f.record()
	f.want(90, 594, Moves{Entered: 5})
	totals, err := Totals(t.Context(), f.conn)
	if testutil.Must(t, err); totals["a"] != (Moves{605, 10, 7}) {
		t.Errorf("totals %+v", totals)
	}

	delete(f.members, "a")
	f.record()
	f.want(90, 0, Moves{})
}

// The numbers are at the limits of one direct read, of several, and of a consumer.
func TestBacklogsOfEverySize(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, n := range []int{1, 2, backlogMin, 1 + backlogMin} {
		f.publish(n, membership.Entered, membership.CauseEvent)
		f.record()
		f.want(1, 0, Moves{Entered: uint64(f.users)})
	}
}

// The recorder corrects only the current size from the member count. Earlier hours rely on this.
func TestTransitionsMoveTheSize(t *testing.T) {
	t.Parallel()
	h := &head{Audiences: map[membership.AudienceKey]*tally{}}
	room := h.room()
	for i, step := range []struct {
		kind membership.TransitionKind
		size uint64
	}{{membership.Entered, 1}, {membership.Entered, 2}, {membership.Exited, 1}, {membership.Exited, 0}, {membership.Exited, 0}} {
		body, err := (&membership.Published{Transition: membership.Transition{Kind: step.kind, Audience: "a", Cause: membership.CauseEvent}, N: 1}).MarshalJSON()
		testutil.Must(t, err)
		if !h.count(bus.Stored{Subject: "transitions.a.u", Data: body}, &room) || h.Audiences["a"].size != step.size {
			t.Fatalf("transition %d: size %d, want %d", i, h.Audiences["a"].size, step.size)
		}
	}
}

// A restored or recreated stream reuses sequences that the head has passed.
func TestShorterStream(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.publish(20, membership.Entered, membership.CauseEvent)
	f.record()
	stream, err := f.streams.Stream(t.Context(), subject.StreamTransitions)
	testutil.Must(t, err)
	testutil.Must(t, f.streams.DeleteStream(t.Context(), subject.StreamTransitions))
	_, err = f.streams.CreateStream(t.Context(), stream.CachedInfo().Config)
	testutil.Must(t, err)
	f.publish(4, membership.Entered, membership.CauseReconciled)
	f.record()
	f.record()
	f.want(1, 0, Moves{Entered: 24})
}

func TestArchiveKeepsNinetyDays(t *testing.T) {
	t.Parallel()
	var a archive
	start := 1000 * day
	now := start + 120*day - hour
	for at, size := start, uint64(1); at <= now; at, size = at+hour, size+1 {
		if p := (Point{at, size, Moves{3, 2, 1}}); !a.add(p) || a.add(p) {
			t.Fatalf("the hour %d was not added exactly once", at)
		}
	}
	if len(a.Points) > 8*24+90 {
		t.Errorf("%d points are stored", len(a.Points))
	}
	daily := a.history(start, now, keptFor)
	if first := (Point{start + 30*day, 31 * 24, Moves{72, 48, 24}}); len(daily.Points) != 90 || daily.Points[0] != first || daily.Before != 30*24 || daily.Total.Entered != 90*72 {
		t.Errorf("90 days: %d points from %+v, before %d, total %+v", len(daily.Points), daily.Points[0], daily.Before, daily.Total)
	}
	hourly := a.history(start, now, hourlyFor)
	if len(hourly.Points) != 168 || hourly.Total != (Moves{3 * 168, 2 * 168, 168}) || hourly.Points[0].Size != hourly.Before+1 {
		t.Errorf("7 days: %d points from %+v, before %d, total %+v", len(hourly.Points), hourly.Points[0], hourly.Before, hourly.Total)
	}
}

func TestHeadFitsOneMessage(t *testing.T) {
	t.Parallel()
	for _, keyBytes := range []int{20, 128} {
		h := head{Audiences: map[membership.AudienceKey]*tally{}}
		room := h.room()
		for i := range AudiencesMax + 1 {
			key := membership.AudienceKey(fmt.Sprintf("%s%05d", strings.Repeat("k", keyBytes-5), i))
			*h.tally(key, &room) = tally{9e6, 8e6, Moves{7e6, 6e6, 5e6}, Moves{4e9, 3e9, 2e9}, true}
		}
		data, err := json.Marshal(h)
		testutil.Must(t, err)
		var again head
		testutil.Must(t, json.Unmarshal(data, &again))
		if len(data) > 1000<<10 || !h.Overflow || !reflect.DeepEqual(h, again) || keyBytes == 20 && len(h.Audiences) != AudiencesMax {
			t.Errorf("keys of %d bytes: %d audiences in %d bytes, overflow %v", keyBytes, len(h.Audiences), len(data), h.Overflow)
		}
	}
}
