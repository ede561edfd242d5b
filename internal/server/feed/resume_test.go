package feed_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/internal/wire/notice"
	"github.com/usher-audiences/usher/internal/wire/records"
)

const viewer = "audience: viewer\nwhen: {event: Product Viewed, within: 1d}\n"

// bothWays returns two gateways of one installation: one that only asks actors, and one that only reads the stream.
func bothWays(t *testing.T) (actor, stream *site) {
	t.Helper()
	actor = startWith(t, serveHTTP2) // a closed page then stops counting toward its visitor's limit at once
	actor.feed.BlockSearches()
	actor.Apply(viewer + "---\n" + risk + hidden)
	stream = serveFeed(t, actor.Installation, actor.Node.Conn().NATS(), serveHTTP2)
	stream.feed.SkipActors()
	return actor, stream
}

// first returns a new page's first event, without the times of storage.
func (s *site) first(token string) message {
	s.t.Helper()
	p := s.listen(token, "", http.StatusOK)
	defer p.close()
	m := p.next()
	m.data = regexp.MustCompile(`"stored":"20[^"]+"`).ReplaceAllString(m.data, "")
	return m
}

func TestActorAgreesWithStream(t *testing.T) {
	t.Parallel()
	s, stream := bothWays(t)
	tokens := []string{s.token(somebody, http.StatusOK), s.token(ann, http.StatusOK), s.sign(ann), s.sign("bob"), s.sign("cy")}
	compare := func(after string, wantMemberships int) {
		t.Helper()
		testutil.Eventually(t, func() error {
			memberships := 0
			for _, token := range tokens {
				got, want := s.first(token), stream.first(token)
				if got != want {
					return fmt.Errorf("after %s: the actor gives %+v, the stream %+v", after, got, want)
				}
				memberships += strings.Count(got.data, `"entered"`)
			}
			if memberships != wantMemberships {
				return fmt.Errorf("after %s: got %d memberships, want %d", after, memberships, wantMemberships)
			}
			return nil
		})
	}
	for _, event := range []string{"Product Viewed", "Product Added", "Declined"} {
		s.track(event, "", somebody)
		s.track(event, "bob", "")
		s.track(event, "cy", "")
	}
	compare("the events", 6)

	testutil.Must(t, s.Client.PublishRaw(t.Context(), ann, fmt.Appendf(nil, `{"type":"identify","userId":%q,"anonymousId":%q}`, ann, somebody)))
	s.Await(usher.Entered, "viewer", ann)
	compare("a merge", 6)

	s.Apply(risk + "---\n" + cart + "status: shadow\n---\n{audience: new, when: {audience: viewer}}")
	compare("an edit", 9)

	second := testnode.Start(t, node.Config{Name: "second", NATS: &bus.Config{URL: s.URL}})
	testutil.Eventually(t, func() error {
		if n := len(second.Status().Partitions); n != 1 {
			return fmt.Errorf("the second node has %d partitions, want 1", n)
		}
		return nil
	})
	compare("a node has joined", 9)
	second.Stop()
	compare("a node has left", 9)

	testutil.Must(t, node.Forget(t.Context(), s.Node.Conn().NATS(), "bob"))
	compare("an erasure", 6)
}

// A page reconnects again and again, to either kind of gateway, while its visitor's transitions are being stored.
func TestReconnectingPageHasNoGapOrDuplicate(t *testing.T) {
	t.Parallel()
	s, stream := bothWays(t)
	token := s.token(somebody, http.StatusOK)
	steady := s.listen(token, "", http.StatusOK)
	last := steady.wantMemberships()
	for i := range 40 {
		s.track([]string{"Product Added", "Order Completed"}[i%2], "", somebody)
		if i == 5 { // from now on the page is one behind
			s.track("Declined", "", somebody)
			s.track("Product Viewed", "", somebody)
		}
		p := []*site{s, s, stream}[i%3].listen(token, last.id, http.StatusOK)
		last = p.next()
		if want := steady.next(); last != want {
			t.Fatalf("connection %d: got %+v, want %+v", i, last, want)
		}
		p.close()
	}
}

func TestPageReadsOnlyMissedTransitions(t *testing.T) {
	t.Parallel()
	s, _ := bothWays(t)
	token := s.sign(ann)
	s.track("Product Viewed", ann, "")
	s.track("Declined", ann, "")
	s.Await(usher.Entered, "risk", ann)
	s.first(token) // it waits for the node's first reconciliation
	nc := s.Node.Conn().NATS()
	reads, err := nc.SubscribeSync(leader.Prefix + subject.StreamTransitions)
	testutil.Must(t, err)
	wantReads := func(want int) {
		t.Helper()
		testutil.Must(t, nc.Flush())
		if got, _, err := reads.Pending(); err != nil || got != want {
			t.Errorf("got %d reads (%v), want %d", got, err, want)
		}
	}
	wantReads(0)

	id := s.listen(token, "", http.StatusOK).wantMemberships("viewer").id
	resumed := s.listen(token, id, http.StatusOK)
	s.track("Product Added", ann, "")
	resumed.want("entered", "cart")
	wantReads(0)
	s.listen(token, id, http.StatusOK).want("entered", "cart")
	wantReads(1)

	response, err := nc.RequestWithContext(t.Context(), records.Subject, fmt.Appendf(nil, `{"key":%q}`, ann))
	testutil.Must(t, err)
	if text := string(response.Data); strings.Contains(text, "risk") || !strings.Contains(text, "viewer") {
		t.Errorf("got the public records %s, want viewer and not risk", text)
	}
}

func TestMembershipsHaveReasons(t *testing.T) {
	t.Parallel()
	s, _ := bothWays(t)
	s.feed.SendReasons()
	s.track("Product Added", ann, "")
	s.Await(usher.Entered, "cart", ann)
	if m := s.first(s.sign(ann)); !strings.Contains(m.data, `"because":[{`) {
		t.Errorf("got %+v, want the reasons", m)
	}
}

func TestPageStartsAfreshIfAMissedExitHasExpired(t *testing.T) {
	t.Parallel()
	s, stream := bothWays(t)
	token := s.sign(ann)
	s.track("Product Added", ann, "")
	s.track("Product Viewed", ann, "")
	s.Await(usher.Entered, "viewer", ann)
	id := s.first(token).id
	s.track("Order Completed", ann, "")
	s.Await(usher.Exited, "cart", ann)

	js, err := jetstream.New(s.Node.Conn().NATS())
	testutil.Must(t, err)
	transitions, err := js.Stream(t.Context(), subject.StreamTransitions)
	testutil.Must(t, err)
	testutil.Must(t, transitions.Purge(t.Context(), jetstream.WithPurgeSubject(subject.Transition("cart", "*"))))
	s.listen(token, id, http.StatusOK).wantMemberships("viewer")
	stream.listen(token, id, http.StatusOK).wantMemberships("viewer")
}

func TestPageOpensWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, cart)
	s.track("Product Added", ann, "")
	s.Await(usher.Entered, "cart", ann)
	s.stopNode()
	frozen, err := nats.Connect(s.URL)
	testutil.Must(t, err)
	defer frozen.Close()
	_, err = frozen.SubscribeSync(records.Subject)
	testutil.Must(t, err)
	testutil.Must(t, frozen.Flush())
	s.listen(s.sign(ann), "", http.StatusOK).wantMemberships("cart")
}

func TestPageCatchesUpAfterAnElection(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, cart)
	p := s.listen(s.sign(ann), "", http.StatusOK)
	p.wantMemberships()
	defer time.AfterFunc(testutil.Timeout, p.close).Stop()

	nc := s.Node.Conn().NATS()
	js, err := jetstream.New(nc)
	testutil.Must(t, err)
	transitions, err := js.Stream(t.Context(), subject.StreamTransitions)
	testutil.Must(t, err)
	silent := transitions.CachedInfo().Config
	silent.RePublish = nil // as between two leaders
	_, err = js.UpdateStream(t.Context(), silent)
	testutil.Must(t, err)
	s.track("Product Added", ann, "")
	testutil.Eventually(t, func() error {
		_, err := transitions.GetLastMsgForSubject(t.Context(), subject.Transition("cart", "*"))
		return err
	})

	testutil.Must(t, nc.Publish(notice.SubjectElected, []byte(`{"at":"2026-01-01T00:00:00Z"}`)))
	p.want("entered", "cart")
}
