package e2e_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/feed"
	"github.com/usher-audiences/usher/internal/testutil"
)

// addModel makes a stored sync load a model during the run. The file changes at a random event of each stretch.
func (k *killing) addModel() {
	k.feed = feed.New(k.t, rand.New(rand.NewPCG(k.plan.seed, 3)))
}

// deployModel applies the model, its sync and its audiences together, and waits for the first load.
func (k *killing) deployModel() {
	if k.feed != nil {
		mustRun(k.t, "apply", "--nats", k.url(), k.feed.Definitions())
		mustRun(k.t, "schedules", "run", "brands", "--nats", k.url()) // it ends when the load is complete
	}
}

// changeFeed changes the file at a random one of the events that have yet to be sent before a kill. A row goes or
// returns with every third change.
func (k *killing) changeFeed(kill int64) {
	if k.feed == nil {
		return
	}
	sent := k.load.sent.Load()
	select {
	case <-k.load.reached(sent + k.random.Int64N(max(kill-sent, 1))):
	case <-k.node.Ended: // the caller reports it
	}
	if k.kills%3 == 1 {
		k.feed.ChangeRows()
	}
	k.feed.Change()
	if k.kills == 0 { // this kill follows a load at once; after it, a short stretch may end before the sync resumes
		k.awaitFeed()
	}
}

// finishFeed waits for the pending changes, and then for one more. Those may have undone each other.
func (k *killing) finishFeed() {
	if k.feed != nil {
		k.awaitFeed()
		k.feed.Change()
		k.awaitFeed()
	}
}

// awaitFeed waits until the model has the file's rows.
func (k *killing) awaitFeed() {
	conn, err := bus.Connect(k.t.Context(), bus.Config{URL: k.url()})
	testutil.Must(k.t, err)
	defer conn.Close()
	testutil.Eventually(k.t, func() error {
		if _, err := k.feed.Loaded(k.t.Context(), conn); err != nil {
			return errors.Join(err, endRest(k.t.Context(), conn))
		}
		return nil
	})
}

// endRest lets the next load begin. The rest after a load is four times its sweep, which takes minutes on a busy
// machine. A turn that lasts no longer than a lease may still be in use, and stays.
func endRest(ctx context.Context, conn *bus.Conn) error {
	const lease = 10 * time.Second
	var turn struct{ Until time.Time }
	turns := conn.Records("model-turn")
	record, err := turns.GetJSON(ctx, "all", &turn)
	if err == nil && turn.Until.After(conn.Now().Add(lease+time.Second)) {
		_, err = turns.SwapJSON(ctx, "all", struct{}{}, record.Revision)
	}
	return err
}
