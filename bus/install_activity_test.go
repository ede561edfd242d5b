package bus_test

import (
	"context"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/activity"
)

func TestChangeNoActivity(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	ahead := time.Now().Add(time.Hour).UnixMilli()
	tick := func(now int64) {
		_, err := s.js.Publish(t.Context(), subject.Log(1, subject.KindTick), partition.EncodeTick(partition.AppendTick{Now: now}))
		testutil.Must(t, err)
	}
	wantLists := func(t *testing.T, current []string, earlier ...activity.Period) {
		t.Helper()
		got, err := s.conn.Install(t.Context(), bus.Installation{})
		testutil.Must(t, err)
		if !reflect.DeepEqual(got.NoActivity, current) || !reflect.DeepEqual(got.NoActivityBefore, earlier) {
			t.Errorf("got %q after %+v, want %q after %+v", got.NoActivity, got.NoActivityBefore, current, earlier)
		}
	}
	names := []string{"Heartbeat", "Tab *"}

	t.Run("the old list lasts to the logs' ingestion time, and a repetition changes nothing", func(t *testing.T) {
		tick(ahead)
		tick(0)
		for range 2 {
			testutil.Must(t, s.conn.ChangeNoActivity(t.Context(), []string{"Tab *", "Heartbeat", "Tab *"}, 0))
		}
		wantLists(t, names, activity.Period{Until: ahead})
	})
	t.Run("the list can be emptied", func(t *testing.T) {
		tick(ahead + 1)
		testutil.Must(t, s.conn.ChangeNoActivity(t.Context(), nil, 0))
		wantLists(t, nil, activity.Period{Until: ahead}, activity.Period{Until: ahead + 1, Names: names})
	})
	t.Run("a pattern for all events is refused", func(t *testing.T) {
		if err := s.conn.ChangeNoActivity(t.Context(), []string{"*"}, 0); err == nil {
			t.Error("got no error")
		}
	})
	t.Run("a node that serves no requests yet prevents it", func(t *testing.T) {
		var node sync.WaitGroup
		defer node.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		node.Go(func() {
			for range retry.Ticks(ctx, 10*time.Millisecond) {
				_ = s.conn.NATS().Publish("$KV."+subject.BucketMembers+".a", []byte("{}")) // the change then succeeds
			}
		})
		if err := s.conn.ChangeNoActivity(ctx, names, time.Second); err == nil || !strings.Contains(err.Error(), "stop all nodes") {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}
