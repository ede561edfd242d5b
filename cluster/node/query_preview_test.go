package node

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	natstest "github.com/nats-io/nats-server/v2/test"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestPreviewBesideFrozen: an impact preview finishes although a frozen node receives some of its requests.
func TestPreviewBesideFrozen(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, buyersText) })
	nc := connect(t, n)
	for i := range 9 {
		if _, err := nc.Request(fmt.Sprintf("events.u%d", i), fmt.Appendf(nil, `{"userId": "u%d", "event": "Product Added"}`, i), testutil.Timeout); err != nil {
			t.Fatal(err)
		}
	}
	var silent atomic.Int32
	if _, err := connect(t, n).QueueSubscribe(subject.RequestPreview, subject.Queue, func(*nats.Msg) { silent.Add(1) }); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, func() error {
		var all *recorded.Forecast
		err := Preview(t.Context(), nc, Draft{Definitions: carts}, func(f *recorded.Forecast) { all = f })
		if err != nil || all.Done != all.Of || all.Moves("carts") != (recorded.Moves{Enter: 9}) {
			t.Fatalf("got %+v, %v; want that 9 enter", all, err)
		}
		if silent.Load() == 0 {
			return errors.New("no request has reached the silent subscriber")
		}
		return nil
	})
	if err := Preview(t.Context(), nc, Draft{Definitions: "audience: carts\nwhen: {evnt: x}"}, func(*recorded.Forecast) {}); err == nil {
		t.Error("definitions that are wrong can be counted")
	}
}

// TestPreviewSurvivesARunOfLostPolls: the server picks a node at random for each request, so it can pick a frozen
// one many times in a row.
func TestPreviewSurvivesARunOfLostPolls(t *testing.T) {
	t.Parallel()
	const lost = 12
	srv := natstest.RunRandClientPortServer()
	t.Cleanup(srv.Shutdown)
	nc, err := nats.Connect(srv.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	answerInTurn(t, nc, subject.RequestPreview, append(make([]string, lost), `{"done":2,"of":2}`))
	done := 0
	err = Preview(t.Context(), nc, Draft{Definitions: carts}, func(f *recorded.Forecast) { done = f.Done })
	if err != nil || done != 2 {
		t.Errorf("after %d lost polls: got %d partitions, %v; want 2", lost, done, err)
	}
}

// TestJobOwner: all nodes choose the same owner, another when that one is gone, and never one that is
// leaving.
func TestJobOwner(t *testing.T) {
	t.Parallel()
	peers := []cluster.Peer{{ID: "a"}, {ID: "b"}, {ID: "c", Leaving: true}}
	found := make(map[string]int)
	for i := range 100 {
		name := fmt.Sprint(i)
		by := jobOwner(peers, name)
		found[by.ID]++
		if again := jobOwner([]cluster.Peer{peers[2], peers[1], peers[0]}, name); again.ID != by.ID {
			t.Errorf("%s: %s and %s", name, by.ID, again.ID)
		}
	}
	if found["a"] < 20 || found["b"] < 20 || len(found) != 2 {
		t.Errorf("got %v, want a and b about as often", found)
	}
	if by := jobOwner(nil, "x"); by.ID != "" {
		t.Errorf("got %v of nobody", by)
	}
}

// TestFinishedPreviewsMakeRoom runs more previews in a row than a node holds at a time.
func TestFinishedPreviewsMakeRoom(t *testing.T) {
	t.Parallel()
	n := startForTest(t, nil)
	nc := connect(t, n)
	for i := range 2*previewJobsMax + 1 {
		if err := Preview(t.Context(), nc, Draft{Definitions: carts}, func(*recorded.Forecast) {}); err != nil {
			t.Fatalf("preview %d: %v", i+1, err)
		}
	}
	n.services.stopping.Lock()
	defer n.services.stopping.Unlock()
	if got := len(n.services.previewJobs); got > previewJobsMax {
		t.Errorf("the node holds %d previews, want at most %d", got, previewJobsMax)
	}
}

// TestBacktestHoldout checks that a backtest holds out the same users as the impact preview.
func TestBacktestHoldout(t *testing.T) {
	t.Parallel()
	const (
		users = 60
		plain = "audience: carts\nwhen: {event: Product Added, within: 1d}\n"
		live  = plain + "holdout: {percent: 50}\n"
	)
	n := startForTest(t, func(c *Config) {
		c.Audiences, c.Installation = definitions(t, live), bus.Installation{Partitions: 1}
	})
	nc := connect(t, n)
	since := time.Now().UnixMilli() - 1000
	for i := range users {
		if _, err := nc.Request(fmt.Sprintf("events.u%d", i), fmt.Appendf(nil, `{"userId": "u%d", "event": "Product Added"}`, i), testutil.Timeout); err != nil {
			t.Fatal(err)
		}
	}
	until := time.Now().UnixMilli() + 1
	for _, draft := range []string{live, plain, strings.Replace(live, "50", "50, salt: again", 1), strings.Replace(live, "1d", "2d", 1)} {
		request := previewRequest{Draft: Draft{Definitions: draft}}
		preview, err := Ask[recorded.Forecast](t.Context(), nc, "usher.preview", request, testutil.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		want := preview.Audiences["carts"]
		if want.Members == 0 || want.Members == users {
			t.Fatalf("%d of %d users are treated", want.Members, users)
		}
		request.Since, request.Until = since, until
		backtest, err := Ask[recorded.Forecast](t.Context(), nc, "usher.preview", request, testutil.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		people := recorded.Pair{Without: want.Members, With: want.Members + want.Enter - want.Leave}
		if got := backtest.Past; got.People != people || got.Entered != want.Enter || got.LeftOut != want.Leave {
			t.Errorf("%sbacktest: %+v, %d enter, %d leave; preview: %+v", draft, got.People, got.Entered, got.LeftOut, want)
		}
	}
}
