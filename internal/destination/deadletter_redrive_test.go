package destination

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/work"
)

// Rule 39a.
func TestRedriveSendsNothingSupersededOrErased(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.deadLetter("erased-user", "leaves", "stays")
		c.toggle("leaves")
		c.reply(c.take("leaves exited"), work.Ack)
		transitions, err := c.js.Stream(c.Context(), subject.StreamTransitions)
		testutil.Must(c, err)
		testutil.Must(c, transitions.DeleteMsg(c.Context(), c.first))

		letters, err := c.js.Stream(c.Context(), subject.StreamParked)
		testutil.Must(c, err)
		letter, err := letters.GetMsg(c.Context(), letters.CachedInfo().State.FirstSeq)
		testutil.Must(c, err)
		if bytes.Contains(letter.Data, []byte("erased-user")) {
			c.Errorf("got the dead letter %s, want one without the user", letter.Data)
		}

		round := c.redrive(a)
		c.reply(c.take("stays entered"), work.Ack)
		c.expectNoWork(time.Second)
		c.expectRound(round, "1 sent, 2 skipped (2 superseded)")
	})
}

// Rule 39a.
func TestTriggersRedriveWaitsForAnExitInTheBacklog(t *testing.T) {
	simulateJobs(t, jobFields+", mode: trigger", func(c *jobCluster) {
		var behind atomic.Bool
		c.playBarrier(func() CaughtUp {
			if behind.Load() {
				return CaughtUp{Behind: BehindPartition}
			}
			return CaughtUp{}
		})
		a := c.start("a")
		c.deadLetter("ann")

		behind.Store(true)
		round := c.redrive(a)
		c.expectNoWork(time.Second)
		c.toggle("ann")
		behind.Store(false)
		c.expectNoWork(time.Second)
		c.expectRound(round, "0 sent, 1 skipped (1 left)")
	})
}

// jobReceiver passes each request to a function, as "USER TYPE". An error rejects it.
type jobReceiver func(transition string) error

func (jobReceiver) Limits() preset.Limits { return preset.Limits{Items: 1} }

func (jobReceiver) Encode(id string, t *usher.Transition) (preset.Item, error) {
	return preset.Item{ID: id, Body: fmt.Appendf(nil, "%s %s", t.Key, t.Type)}, nil
}

func (receive jobReceiver) Write(_ context.Context, batch []preset.Item) preset.Result {
	if err := receive(string(batch[0].Body)); err != nil {
		return preset.Result{Outcome: preset.Rejected, Err: err}
	}
	return preset.Result{Outcome: preset.Delivered}
}

// Rule 39b.
func TestRedriveRepeatsAnExitThatItHasOverwritten(t *testing.T) {
	simulateJobs(t, `audience: cart, to: http, url: "https://receiver.invalid"`, func(c *jobCluster) {
		var requests atomic.Int32
		applied := make(chan string, 10)
		c.receiver = jobReceiver(func(transition string) error {
			switch requests.Add(1) {
			case 1:
				return errors.New("refused")
			case 2: // the redrive's
				<-time.After(3 * time.Second)
			}
			applied <- transition
			return nil
		})
		a := c.start("a")
		c.toggle("ann")
		pass(time.Second)
		round := c.redrive(a)
		pass(time.Second)
		c.toggle("ann")
		c.expectRound(round, "1 sent")

		var got []string
		for len(applied) > 0 {
			got = append(got, <-applied)
		}
		if want := []string{"ann exited", "ann entered", "ann exited"}; !slices.Equal(got, want) {
			c.Errorf("the receiver applied %q, want %q", got, want)
		}
	})
}

// Rule 39c.
func TestGroupsRedriveKeepsItsUserFromAnotherNodesTerm(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.deadLetter("ann")
		b := c.start("b")
		tenure := b.jobs.of(c.destination(b).generation()).currentTenure()
		c.redrive(a)
		ack := c.take("ann entered")
		if tenure.Err() == nil {
			c.Error("the redrive has begun a job without a claim")
		}
		c.toggle("ann", "bob")
		c.movePin(b)
		c.take("bob entered")
		c.expectNoWork(time.Second)
		c.reply(ack, work.Ack)
		c.take("ann exited")
	})
}

// Rule 39c.
func TestGroupsRedriveOutlastsItsCallButBeginsNoFurtherJob(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.deadLetter("ann", "bob")
		round := c.redrive(a)
		ack := c.take("ann entered")
		c.toggle("ann") // her exit waits for the job
		c.expectRound(round, "0 sent, 1 still running, 1 not tried")
		c.expectNoWork(time.Second)

		b := c.start("b")
		round = c.redrive(b) // b passes the call on to a
		c.reply(c.take("bob entered"), work.Ack)
		c.reply(ack, work.Ack)
		c.expectRound(round, "2 sent")
		c.reply(c.take("ann exited"), work.Ack)
		if got := c.status(b); got.DeadLetters != 0 || got.Pending != 0 {
			c.Errorf("got %d dead letters and %d pending, want none", got.DeadLetters, got.Pending)
		}
	})
}

// Rule 39c.
func TestGroupsRedriveLeavesOutAUserWhoseJobRunsOnAnotherNode(t *testing.T) {
	simulateJobs(t, "to: workers, ack_wait: 1h", func(c *jobCluster) {
		c.start("a")
		c.deadLetter("ann", "bob")
		c.toggleIn("vip", "ann")
		ack := c.take("ann entered")
		b := c.start("b")
		c.movePin(b)

		round := c.redrive(b)
		c.reply(c.take("bob entered"), work.Ack)
		c.expectNoWork(time.Second)
		c.expectRound(round, "1 sent, 1 not tried")
		if got := c.expectRound(c.redrive(b), "0 sent, 1 not tried"); got.LastError != busyUserAdvice {
			c.Errorf("got the reason %q, want %q", got.LastError, busyUserAdvice)
		}

		c.reply(ack, work.Ack)
		round = c.redrive(b)
		c.reply(c.take("ann entered"), work.Ack)
		c.expectRound(round, "1 sent")
	})
}

func TestGroupsRedriveSaysThatAnotherNodeHasEndedIt(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.deadLetter("ann")
		b := c.start("b")
		round := c.redrive(a)
		pass(time.Second)
		b.claimGroup(c.Context(), &c.destination(b).Config, nil, time.Now())
		if got := c.expectRound(round, "0 sent, 1 not tried"); got.LastError != interruptedAdvice {
			c.Errorf("got the reason %q, want %q", got.LastError, interruptedAdvice)
		}
	})
}

// Rule 40b.
func TestCampaignsRedriveEndsAtAnEditOfItsChannel(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		const channel = `{channel: email, to: http, url: "https://receiver.invalid", consent: none, address: {trait: %s}}`
		c.applyText(fmt.Sprintf(channel, "email"))
		c.apply("audience: cart, channel: email")
		var behind, accepting atomic.Bool
		c.playBarrier(func() CaughtUp {
			if behind.Load() {
				return CaughtUp{Behind: BehindPartition}
			}
			return CaughtUp{}
		})
		c.receiver = jobReceiver(func(string) error {
			if !accepting.Load() {
				return errors.New("refused")
			}
			return nil
		})
		a := c.start("a")
		c.toggle("ann")
		pass(time.Second)
		accepting.Store(true)

		behind.Store(true)
		round := c.redrive(a)
		pass(time.Second)
		c.applyText(fmt.Sprintf(channel, "verified_email"))
		behind.Store(false)
		c.expectRound(round, "0 sent, 1 not tried")
		c.expectRound(c.redrive(a), "1 sent")
	})
}

// Rule 39d.
func TestRoundDoesNotAttemptTheFailuresOfEarlierRounds(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		c.start("a")
		c.deadLetter("ann", "bob")
		b := c.start("b") // it passes each round on to a
		round := c.redrive(b)
		c.reply(c.take("ann entered"), work.Term)
		first := c.expectRound(round, "0 sent, 1 failed again, 1 not tried")

		round = c.redrive(b, first.Round().Tried...)
		c.reply(c.take("bob entered"), work.Ack)
		c.expectRound(round, "1 sent, 1 failed again")

		round = c.redrive(b)
		c.reply(c.take("ann entered"), work.Ack)
		c.expectRound(round, "1 sent")
	})
}

// Rule 39d.
func TestRedriveAllEndsWith50000Failures(t *testing.T) {
	t.Parallel()
	rounds := 0
	_, err := RedriveAll(func(tried []uint64) (*RedriveRound, error) {
		rounds++
		round := &RedriveRound{Redriven: Redriven{Sent: 1, Untried: 10 - rounds}}
		for i := range 25_000 {
			round.Tried = append(round.Tried, uint64(len(tried)+i))
		}
		return round, nil
	})
	if err != nil || rounds != 2 {
		t.Errorf("got %d rounds and %v, want 2", rounds, err)
	}
}
