package delivery

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/work"
)

// startGroup returns a group on a new installation. Its first node is g.node, and join starts another.
func startGroup(t *testing.T, fields string) (g *group, join func() *node.Node) {
	t.Helper()
	url, _ := startServers(&site{TB: t})
	first := joinNode(t, url, "first", open)
	client, err := usher.Connect(url, usher.WithUser("operator", "operator"))
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	g = &group{site: siteOf(t, first, client), name: "mailer", subscriber: client}
	g.applyFirst(groupDocuments(g.name, fields))
	return g, func() *node.Node {
		second := joinNode(t, url, "second", open)
		g.until("the nodes know each other", func() bool { return len(first.Peers()) == 2 && len(second.Peers()) == 2 })
		return second
	}
}

// nodeOf returns the part of an acknowledgement's subject that names its node.
func nodeOf(ack string) string { return ack[:strings.LastIndexByte(ack, '.')] }

// unpin takes the pin from its node, as a change of the consumer's leader does.
func (g *group) unpin() {
	g.Helper()
	consumers, err := g.node.Conn().Durables(g.Context(), "TRANSITIONS")
	testutil.Must(g, err)
	g.request("$JS.API.CONSUMER.UNPIN.TRANSITIONS."+consumers[0].Name, `{"group":"replicas"}`)
}

// pass has a new user's entry handled, which must be the next transition. It returns the node that handed it out.
func (g *group) pass(user string) string {
	g.Helper()
	g.track(g.name, user)
	ack := g.take(user + " entered")
	g.expect(ack, work.Ack, "")
	return nodeOf(ack)
}

func TestRunningJobsSurviveAMoveOfThePin(t *testing.T) {
	t.Parallel()
	g, join := startGroup(t, "ack_wait: 1h")
	join()
	acks := map[string]string{}
	for _, user := range []string{"done", "failed", "dead"} {
		g.track(g.name, user)
		acks[user] = g.take(user + " entered")
		g.pay(user)
	}
	moved := slices.IndexFunc(names("other", 30), func(user string) bool {
		g.unpin()
		return g.pass(user) != nodeOf(acks["done"])
	})
	if moved < 0 {
		t.Fatal("the pin never moved to the other node")
	}

	g.expect(acks["done"], work.InProgress, "")
	g.expect(acks["done"], work.Ack, "")
	g.expect(g.take("done exited"), work.Ack, "")
	g.expect(acks["failed"], work.Nak, "")
	g.expect(g.take("failed entered"), work.Ack, "")
	g.expect(g.take("failed exited"), work.Ack, "")
	g.expect(acks["dead"], work.Term, "")
	g.expect(g.take("dead exited"), work.Ack, "")
	g.await(g.name, func(s *destination.Status) bool {
		return s.Pending == 0 && int(s.Delivered) == 5+moved+1 && s.DeadLettered == 1 && s.DeadLetters == 1
	})
}

func TestRunningJobSurvivesAnEdit(t *testing.T) {
	t.Parallel()
	g, _ := startGroup(t, "ack_wait: 1h")
	g.track(g.name, "ann")
	ack := g.take("ann entered")
	g.pay("ann")
	g.apply("%s", groupDocuments(g.name, "ack_wait: 30m"))
	others := names("other", 1000)
	g.until("the edit is active", func() bool {
		user := others[0]
		others = others[1:]
		g.track(g.name, user)
		m := g.takeMessage(user + " entered")
		g.expect(m.Header.Get(work.HeaderAck), work.Ack, "")
		return m.Header.Get(work.HeaderAckWait) == "1800000"
	})
	g.expect(ack, work.Ack, "")
	g.take("ann exited")
}

func TestStoppingNodeServesWhileItWaitsForAWorker(t *testing.T) {
	t.Parallel()
	g, join := startGroup(t, "ack_wait: 1h")
	g.track(g.name, "ann")
	ack := g.take("ann entered")
	g.pay("ann")
	first := g.node
	g.site = siteOf(t, join(), g.client)
	stopped := make(chan error, 1)
	go func() { stopped <- first.Stop(t.Context()) }()
	if !slices.ContainsFunc(names("other", 100), func(user string) bool { return g.pass(user) != nodeOf(ack) }) {
		t.Fatal("the group never moved to the other node")
	}
	if len(first.Status().Partitions) == 0 {
		t.Error("the node has drained before its worker has finished")
	}
	g.expect(ack, work.Ack, "")
	testutil.Must(t, <-stopped)
	g.expect(g.take("ann exited"), work.Ack, "")

	g.pay("other0")
	g.take("other0 exited") // the second node stops without a drain, and does not wait for this
}

func TestRedriveOfSeveralRoundsTriesEachDeadLetterOnce(t *testing.T) {
	t.Parallel()
	g, join := startGroup(t, "ack_wait: 1h")
	for i, user := range []string{"ann", "bob", "cy"} {
		g.track(g.name, user)
		g.expect(g.take(user+" entered"), work.Term, "")
		g.await(g.name, func(s *destination.Status) bool { return int(s.DeadLetters) == i+1 })
	}
	round := func(ctx context.Context, tried []uint64) <-chan *destination.RedriveRound {
		done := make(chan *destination.RedriveRound, 1)
		go func() {
			result, err := g.service.Redrive(ctx, g.name, tried...)
			if err != nil {
				t.Error(err)
			}
			done <- result.Round()
		}()
		return done
	}
	ctx, endRound := context.WithCancel(t.Context())
	done := round(ctx, nil)
	g.expect(g.take("ann entered"), work.Term, "")
	endRound()
	first := <-done

	g.site = siteOf(t, join(), g.client) // this node passes the round on
	done = round(t.Context(), first.Tried)
	var attempts atomic.Int32
	g.work(1, func(_ context.Context, transition usher.Transition) error {
		if transition.Key == "ann" {
			attempts.Add(1)
		}
		return nil
	})
	if got := <-done; attempts.Load() != 0 || got.Sent != 2 || got.Failed != 1 || got.Untried != 0 {
		t.Errorf("got %+v and %d further attempts for ann, want 2 sent, 1 failed and none", got, attempts.Load())
	}
	if got := <-round(t.Context(), nil); got.Sent != 1 {
		t.Errorf("a new redrive: got %+v, want ann's sent", got)
	}
}

func TestGroupIsTestedWhileNoNodeHasThePin(t *testing.T) {
	t.Parallel()
	g, join := startGroup(t, "")
	join()
	g.work(1, func(context.Context, usher.Transition) error { return nil })
	g.until("a test is delivered", func() bool {
		result, err := g.service.Test(t.Context(), control.Actor{Name: "test"}, g.name, new(destination.TestOptions))
		return err == nil && result.Response.Error == ""
	})
}

func TestLongJobsOfAStoppingNodeAreAdopted(t *testing.T) {
	t.Parallel()
	g, join := startGroup(t, "ack_wait: 1h")
	acks := map[string]string{}
	for _, user := range []string{"ann", "bob"} {
		g.track(g.name, user)
		acks[user] = g.take(user + " entered")
		g.pay(user)
	}
	first := g.node
	g.site = siteOf(t, join(), g.client)
	testutil.Must(g, first.Stop(t.Context()))

	g.pass("cy")
	g.expect(acks["ann"], work.InProgress, "")
	g.expect(acks["ann"], work.Ack, "")
	g.expect(g.take("ann exited"), work.Ack, "")
	g.expect(acks["bob"], work.Nak, "")
	g.expect(g.take("bob entered"), work.Ack, "")
	g.expect(g.take("bob exited"), work.Ack, "")
	g.await(g.name, func(s *destination.Status) bool { return s.Pending == 0 && s.Delivered == 5 })
}
