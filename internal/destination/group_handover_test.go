package destination

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/work"
)

// Rule 36a.
func TestJobOutlastsItsTerm(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.toggle("ann", "ann")
		ack := c.take("ann entered")
		c.apply(jobFields + ", attempts: 5")
		c.toggle("bob")
		c.reply(c.take("bob entered"), work.Ack)
		c.expectNoWork(stopGrace)
		c.reply(ack, work.Ack)

		ack = c.take("ann exited")
		testutil.Must(c, a.Pause(c.Context(), jobGroup))
		pass(stopGrace + time.Second)
		c.reply(ack, work.Ack)
		if got := c.status(a).Pending; got != 0 {
			c.Errorf("without a next term: got %d pending, want 0", got)
		}
	})
}

// Rule 36a.
func TestNodeKeepsAJobsResultForASuccessor(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		expectKept := func(seq uint64, period time.Duration) {
			request := &jobsRequest{Group: c.destination(a).generation(), Sequences: []uint64{seq}}
			pass(period - time.Second)
			before := a.describeJobs(request).Results[seq].Settled
			pass(3 * time.Second)
			if after := a.describeJobs(request).Results[seq].Settled; !before || after {
				c.Errorf("got a result before %v: %t, and after: %t; want it only before", period, before, after)
			}
		}
		c.toggle("ann", "bob")
		c.reply(c.take("ann entered"), work.Ack)
		expectKept(c.first, 10*time.Second)

		ack := c.take("bob entered")
		c.movePin(c.start("b"))
		c.reply(ack, work.Ack)
		expectKept(c.first+1, time.Minute)
	})
}

// Rule 36b.
func TestTermDropsWhatAnotherNodeHasSettled(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		c.playPeer(func(r *jobsRequest) (response jobsResponse) {
			if r.Claim != "" && slices.Contains(r.Sequences, c.first) {
				response.Results = map[uint64]jobResult{c.first: {Settled: true}}
			}
			return response
		})
		c.start("a")
		c.toggle("ann", "ann")
		c.take("ann exited")
	})
}

// Rule 36b.
func TestHolderOfThePinClaimsAgainAfterClaimsHaveCrossed(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		var crossed atomic.Bool
		c.playPeer(func(r *jobsRequest) jobsResponse {
			if !crossed.Swap(true) {
				a.describeJobs(&jobsRequest{Service: "peer", Group: r.Group, Claim: r.Claim})
				return jobsResponse{}
			}
			return jobsResponse{Running: []runningJob{{Seq: c.first, Key: "ann"}}}
		})
		c.toggle("ann", "bob")
		c.take("bob entered")
		c.expectNoWork(time.Second)
	})
}

// Rule 36c.
func TestNewTermHoldsBackOnlyTheUsersOfRunningJobs(t *testing.T) {
	simulateJobs(t, jobFields+", concurrency: 2", func(c *jobCluster) {
		c.start("a")
		c.toggle("ann", "ann")
		ann := c.take("ann entered")
		c.movePin(c.start("b"))

		c.toggle("bob", "cy")
		bob := c.take("bob entered")
		c.expectNoWork(time.Second) // ann and bob use up the concurrency
		c.reply(bob, work.Ack)
		c.reply(c.take("cy entered"), work.Ack)
		c.expectNoWork(2 * silenceMax)
		c.reply(ann, work.Ack)
		c.take("ann exited")
	})
}

// Rule 36c.
func TestNewTermContinuesAFailedJobsAttemptsAndBackoff(t *testing.T) {
	simulateJobs(t, jobFields+", attempts: 2", func(c *jobCluster) {
		c.start("a")
		c.toggle("ann", "ann")
		ack := c.take("ann entered")
		c.movePin(c.start("b"))

		failed := time.Now()
		c.reply(ack, work.Nak+` {"delay": 7000000000}`)
		ack = c.take("ann entered")
		c.expectElapsed(failed, 7*time.Second, 8*time.Second)
		c.reply(ack, work.Nak)
		c.take("ann exited")
	})
}

// Rule 36d.
func TestClaimWaitsFiveSecondsForASilentNode(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		c.join("silent")
		c.start("a")
		stored := time.Now()
		c.toggle("ann")
		c.take("ann entered")
		c.expectElapsed(stored, 5*time.Second, 7*time.Second)
	})
}

// Rule 36d.
func TestJobIsRepeatedFiveSecondsAfterItsNodeHasDied(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.toggle("ann", "ann")
		c.take("ann entered")
		c.movePin(c.start("b"))
		died := time.Now()
		a.die()
		pass(time.Second)
		c.take("ann entered")
		c.expectElapsed(died, 5*time.Second, 7*time.Second)
	})
}

// Rule 36d.
func TestDisconnectedTermCountsNoNodeAsDead(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		e, err := a.engine(c.destination(a))
		testutil.Must(c, err)
		a.die()

		began := time.Now()
		ctx, cancel := context.WithTimeout(c.Context(), 2*silenceMax)
		defer cancel()
		j := &earlierJob{runningJob: runningJob{Seq: c.first, Key: "ann"}, service: "peer", heard: began}
		(&subscription{Engine: e}).follow(ctx, new(term), []*earlierJob{j})
		if _, ended := j.resultIn(nil, time.Now()); ended || ctx.Err() == nil {
			c.Errorf("the job counts as ended after %v, want it still followed", time.Since(began))
		}
	})
}

// Rule 36d. The request is sent, but the connection ends before the peer's response can arrive.
func TestClaimFailsIfItsNodeIsDisconnectedMeanwhile(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.playPeer(func(*jobsRequest) jobsResponse {
			a.die()
			return jobsResponse{Running: []runningJob{{Seq: c.first, Key: "ann"}}}
		})
		firstAttempt := time.Now().Add(-silenceMax) // so this attempt would count a silent node as dead
		if got := a.claimGroup(c.Context(), &c.destination(a).Config, nil, firstAttempt); got != nil {
			c.Errorf("got a claim with the responses of %d of 2 nodes, want no claim", len(got.responses))
		}
	})
}

// Rule 36e.
func TestStoppingNodeStaysUntilItsLastResultIsRead(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.toggle("ann", "ann")
		ack := c.take("ann entered")
		c.movePin(c.start("b"))
		go func() {
			a.FinishWork(c.Context())
			a.die()
		}()

		// The job ends just after b has asked about it, so a is idle long before b asks again.
		requests, err := c.nc.SubscribeSync(subjectJobs)
		testutil.Must(c, err)
		_, err = requests.NextMsg(time.Second)
		testutil.Must(c, err)
		pass(time.Millisecond)
		c.reply(ack, work.Ack)

		pass(time.Second)
		if !a.conn.NATS().IsClosed() {
			c.Error("the node still runs a second after its last job")
		}
		c.take("ann exited")
	})
}

// Rule 36e.
func TestStoppingNodeWaitsThreeSecondsForAPeerThatNeverAsks(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.toggle("ann")
		ack := c.take("ann entered")
		c.join("silent")
		ended := time.Now().Add(time.Second)
		time.AfterFunc(time.Until(ended), func() { _ = c.nc.Publish(ack, []byte(work.Ack)) })
		c.finishWork(a, time.Minute)
		c.expectElapsed(ended, 3*time.Second, 4*time.Second)
	})
}

// Rule 36e.
func TestStoppingNodesJobsAreAdopted(t *testing.T) {
	offers := map[time.Duration]time.Duration{time.Hour: 10 * time.Second, 15 * time.Second: 5 * time.Second}
	for timeout, offer := range offers {
		simulateJobs(t, "audience: cart, to: workers, ack_wait: 15s", func(c *jobCluster) {
			a := c.start("a")
			c.toggle("ann", "bob", "ann")
			ann, bob := c.take("ann entered"), c.take("bob entered")
			c.start("b")
			stopped := time.Now()
			c.finishWork(a, timeout)
			c.expectElapsed(stopped, offer, offer+lingerMax+time.Second)
			a.die()

			pass(time.Until(stopped.Add(offer + 14*time.Second))) // ack_wait has begun again
			c.reply(ann, work.InProgress)
			c.reply(bob, work.Nak)
			c.take("bob entered")
			c.reply(ann, work.Ack)
			c.take("ann exited")
		})
	}
}

// Rule 36e.
func TestStoppingNodeLetsGoOnlyOfAdoptedJobs(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.toggle("ann")
		ack := c.take("ann entered")
		go a.FinishWork(c.Context())
		pass(offerAfter)

		request := &jobsRequest{Service: "peer", Group: c.destination(a).generation(), Name: jobGroup}
		if got := a.describeJobs(request).Offers[c.first]; got != ack {
			c.Fatalf("got the offer %q, want %q", got, ack)
		}
		c.reply(ack, work.InProgress)
		request.Adopted = []string{ack}
		for range 2 { // the first response may be lost
			if got := a.describeJobs(request).Transferred; !slices.Equal(got, []string{ack}) {
				c.Errorf("got %q transferred, want %q", got, ack)
			}
		}
	})
}

// Rule 36e.
func TestAcknowledgementDuringAnAdoptionIsNotLost(t *testing.T) {
	ack := work.AckSubject(jobGroup, "peer", "attempt-1")
	for name, adopted := range map[string]func(*jobCluster) jobsResponse{
		"just after the node has let go": func(c *jobCluster) jobsResponse {
			_ = c.nc.Publish(ack, []byte(work.Ack))
			return jobsResponse{Transferred: []string{ack}}
		},
		"just before the successor has subscribed": func(c *jobCluster) jobsResponse {
			return jobsResponse{Results: map[uint64]jobResult{c.first: {Settled: true}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateJobs(t, jobFields, func(c *jobCluster) {
				c.playPeer(func(r *jobsRequest) jobsResponse {
					if slices.Contains(r.Adopted, ack) {
						return adopted(c)
					}
					return jobsResponse{
						Running: []runningJob{{Seq: c.first, Key: "ann"}},
						Offers:  map[uint64]string{c.first: ack},
					}
				})
				c.start("a")
				c.toggle("ann", "ann")
				c.take("ann exited")
			})
		})
	}
}

// Rule 36e.
func TestStoppingNodeTakesBackARedrivesJobAfter30Seconds(t *testing.T) {
	simulateJobs(t, jobFields, func(c *jobCluster) {
		a := c.start("a")
		c.deadLetter("ann")
		c.redrive(a)
		ack := c.take("ann entered")
		c.toggle("ann") // so that the next term begins
		c.start("b")
		stopped := time.Now()
		c.finishWork(a, time.Minute)
		c.expectElapsed(stopped, 30*time.Second, 31*time.Second)
		c.expectTakenBack(ack)
		c.take("ann exited")
	})
}

// Rule 40d.
func TestPauseAndDeletionTakeJobsBackAfter30Seconds(t *testing.T) {
	for name, end := range map[string]func(*jobCluster, *jobNode){
		"pause": func(c *jobCluster, n *jobNode) { testutil.Must(c, n.Pause(c.Context(), jobGroup)) },
		"deletion": func(c *jobCluster, _ *jobNode) {
			c.change(&control.Request{Delete: []control.Ref{{Kind: catalog.Kind, Name: jobGroup}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateJobs(t, jobFields, func(c *jobCluster) {
				a := c.start("a")
				c.toggle("ann")
				ack := c.take("ann entered")
				ended := time.Now()
				end(c, a)
				pass(time.Until(ended.Add(29 * time.Second)))
				c.reply(ack, work.InProgress)
				pass(3 * time.Second)
				c.expectTakenBack(ack)
			})
		})
	}
}
