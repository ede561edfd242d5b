package delivery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

// storeHistory stores Ann's entry, Bob's entry and Ann's exit, in this order.
func (s *site) storeHistory() {
	s.Helper()
	s.add("ann")
	s.members(1)
	s.add("bob")
	s.members(2)
	s.pay("ann")
	s.members(1)
}

// lines returns the transitions as "KEY TYPE", ordered by key and then by arrival.
func (c *copyOfList) lines() (lines []string) {
	all := c.transitions()
	slices.SortStableFunc(all, func(a, b usher.Transition) int { return strings.Compare(string(a.Key), string(b.Key)) })
	for _, t := range all {
		lines = append(lines, fmt.Sprint(t.Key, " ", t.Type))
	}
	return lines
}

// consumeMembers runs a replica of the consumer "cache", and returns once it has started.
func (s *site) consumeMembers(client *usher.Client) *copyOfList {
	list, ready := newCopyOfList(rate.Inf), make(chan struct{})
	s.background(func(ctx context.Context) error {
		return client.Consume(ctx, "cache", "cart", list.apply, usher.FromMembers(), usher.WithReady(func() { close(ready) }))
	})
	<-ready
	return list
}

func (s *site) expectLines(list *copyOfList, want ...string) {
	s.Helper()
	s.awaitDrained()
	if got := list.lines(); !slices.Equal(got, want) {
		s.Errorf("got %q, want %q", got, want)
	}
}

func TestLoadContinuesAfterEdits(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.apply(trial)
	members, former := names("member", 400), names("former", 400)
	s.add(former...)
	s.startTrials(50, names("earlier", 50)...)
	s.add(members...)
	s.pay(former...)
	s.awaitMembers(sorted(members))

	const mailer = "{destination: mailer, to: workers, %s}"
	s.apply(mailer, "audience: cart, from: members")
	s.until("the load has begun", func() bool {
		all, err := s.node.Conn().Durables(t.Context(), subject.StreamTransitions)
		return err == nil && len(all) == 1 && all[0].NumAckPending > 0
	})
	if got := s.drops(mailer, "audience: cart, mode: trigger"); got != "400 0" {
		t.Errorf("a trigger: got the drops %q, want the 400 members", got)
	}
	s.apply(mailer, "from: members")
	s.apply(mailer, "") // from applies only to a new destination
	list := newCopyOfList(rate.Inf)
	(&group{site: s, name: "mailer", subscriber: s.client}).work(8, list.apply)
	status := s.await("mailer", func(s *destination.Status) bool { return s.Pending == 0 && s.Delivered >= 400 })
	if err := compareSets(list.keys(), sorted(members)); err != nil {
		t.Error(err)
	}
	if got := len(list.transitions()); got != 400 || len(status.Skipped) > 0 {
		t.Errorf("got %d transitions and the skips %v, want 400 and none", got, status.Skipped)
	}
}

// A replica of 0.7.0 passes on a past membership's entry, so its successor must not drop the exit.
func TestConsumeAfterAnOlderReplica(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.storeHistory()
	ctx, cancel := context.WithCancel(t.Context())
	refuse := func(context.Context, usher.Transition) error { return context.Canceled }
	testutil.Must(t, s.client.Consume(ctx, "cache", "cart", refuse, usher.FromMembers(), usher.WithReady(cancel)))
	config := s.consumer().Config
	if began, known := config.Metadata["usher_began"]; known {
		t.Fatalf("a replica of 0.7.0 would drop the exits up to %s", began)
	}

	js, err := jetstream.New(s.client.Conn())
	testutil.Must(t, err)
	older, err := js.Consumer(t.Context(), subject.StreamTransitions, config.Durable)
	testutil.Must(t, err)
	batch, err := older.Fetch(1, jetstream.FetchPriorityGroup("replicas"), jetstream.FetchMaxWait(testutil.Timeout))
	testutil.Must(t, err)
	entry := <-batch.Messages()
	if entry == nil || entry.Subject() != subject.Transition("cart", "ann") {
		t.Fatalf("got %v, %v, want Ann's entry", entry, batch.Error())
	}
	list := s.consumeMembers(s.client) // on standby, and so it has seen the consumer as it was created
	config.AckWait = 30 * time.Second
	_, err = js.UpdateConsumer(t.Context(), subject.StreamTransitions, config)
	testutil.Must(t, err)
	testutil.Must(t, entry.DoubleAck(t.Context()))
	s.expectLines(list, "ann exited", "bob entered")
}

func TestConsumeWithoutSingleReadsReplaysTheHistory(t *testing.T) {
	t.Parallel()
	deny := func(name, text string) string {
		if name != "users.conf" {
			return text
		}
		return strings.Replace(text, `"$JS.API.STREAM.MSG.GET.TRANSITIONS"`, "", 1) // the subscriber's
	}
	url := servers.Start(t, servers.Config{Partitions: 2, Edit: deny}).URL()
	s := siteOf(t, joinNode(t, url, "first", open), connectAs(t, url, "operator"))
	s.applyCart()
	s.storeHistory()
	s.expectLines(s.consumeMembers(connectAs(t, url, "subscriber")), "ann entered", "ann exited", "bob entered")
}

// The server's restart makes such consumers deliver the history that their list left out.
func TestConsumersOfEarlierReleasesContinueAndAreReported(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	before := startSite(t, data)
	before.applyCart()
	before.add("first") // the list begins with her
	before.members(1)
	before.add("ann")
	before.members(2)
	before.pay("ann")
	before.members(1)
	js, err := jetstream.New(before.client.Conn())
	testutil.Must(t, err)
	stream, err := js.Stream(t.Context(), subject.StreamTransitions)
	testutil.Must(t, err)
	for _, name := range []string{"cache_cart", "crm_cart"} {
		_, err = stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
			Durable: name, FilterSubjects: []string{subject.Transitions("cart")},
			DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, AckPolicy: jetstream.AckExplicitPolicy,
			PriorityPolicy: jetstream.PriorityPolicyPinned, PriorityGroups: []string{"replicas"}, PinnedTTL: 5 * time.Second,
			Metadata: map[string]string{"usher_began": fmt.Sprint(stream.CachedInfo().State.LastSeq)},
		})
		testutil.Must(t, err)
	}
	before.stop()

	s := startNode(t, data)
	mirror := newCopyOfList(rate.Inf)
	s.background(s.webhook(s.client, preset.Config{URL: mirror.serve(t), FromMembers: true}).Run)
	s.apply("{destination: second, audience: cart, from: members, url: '%s'}", newCopyOfList(rate.Inf).serve(t))
	s.expectLines(s.consumeMembers(s.client), "first entered")
	s.expectLines(mirror, "first entered")

	var named []string
	for _, f := range slices.Concat(s.service.Examine(t.Context()), destination.ExamineConsumers(t.Context(), s.client.Conn())) {
		if f.Severity == bus.Warning && strings.Contains(f.Found, "may have missed") {
			named = append(named, f.About)
		}
	}
	if want := []string{"crm", "cache_cart"}; !slices.Equal(named, want) {
		t.Errorf("doctor names %v, want %v", named, want)
	}
}
