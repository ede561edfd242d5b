package forward

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

func takingOver(code string) func(*Config) { return func(cfg *Config) { cfg.TakeOver = code } }

func startingAt(at time.Time) func(*Config) { return func(cfg *Config) { cfg.StartTime = at } }

func TestAnotherInstallationIsRefusedUntilItTakesOver(t *testing.T) {
	s := newShop(t)
	staging := newInstallation(t, "staging")
	production := s.forwarder()
	awaitRefusal := s.runUntilRefused(production)
	s.publish(1)
	s.wantLog(production, 1)
	_, err := s.open(staging.conn.NATS())
	code := s.wantRefusal(err, `"production"`, `"staging"`, "--take-over")

	successor, err := s.open(staging.conn.NATS(), takingOver(code))
	testutil.Must(t, err)
	awaitRefusal(`forwards to the installation "staging"`)
	_, err = s.open(s.conn.NATS(), takingOver(code))
	s.wantRefusal(err, "--take-over") // a code that stays in a command does nothing
	s.publish(2)
	s.installation = staging
	s.forwardOnce(successor, 2)
}

func TestOwnerMayGetItsFirstName(t *testing.T) {
	t.Parallel()
	type identity = forwarding.Identity
	for _, c := range []struct {
		owner, own identity
		want       bool
	}{
		{owner: identity{ID: "a"}, own: identity{ID: "a", Name: "production"}},
		{owner: identity{ID: "a"}, own: identity{}},
		{owner: identity{}, own: identity{ID: "a"}},
		{owner: identity{ID: "a"}, own: identity{ID: "b"}, want: true},
		{owner: identity{ID: "a", Name: "production"}, own: identity{ID: "a", Name: "staging"}, want: true},
	} {
		r := record{Owner: c.owner}
		if got := r.belongsElsewhere(c.own); got != c.want {
			t.Errorf("a consumer of %v, for %v: got %t, want %t", c.owner, c.own, got, c.want)
		}
	}
}

func TestOnlyTheActiveForwarderNamesAnOldConsumer(t *testing.T) {
	s := newShop(t)
	_, err := s.stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{ // as release 0.6.0 does
		Durable: DefaultConsumer, FilterSubjects: []string{"shop.*"}, DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 1,
		AckPolicy: jetstream.AckAllPolicy, AckWait: pinTimeout,
		PriorityPolicy: jetstream.PriorityPolicyPinned, PriorityGroups: []string{pinGroup}, PinnedTTL: pinTimeout,
	})
	testutil.Must(t, err)
	standby, err := s.open(newInstallation(t, "staging").conn.NATS())
	testutil.Must(t, err)
	_, err = standby.check(t.Context())
	testutil.Must(t, err)
	if owner := s.record().Owner; owner.ID != "" {
		t.Fatalf("a forwarder without the pin named the consumer %v", owner)
	}
	active := s.forwarder()
	s.run(active)
	s.publish(1)
	s.wantLog(active, 1)
	s.runUntilRefused(standby)(`forwards to the installation "production"`)
}

func TestChangedFiltersKeepThePosition(t *testing.T) {
	s := newShop(t)
	wider := func(cfg *Config) { cfg.Subjects = []string{"shop.*.eu", "shop.*"} }
	old := s.forwarder()
	s.publishRaw("shop.ann.eu", `{"n":99}`)
	s.publish(1)
	s.forwardOnce(old, 1)
	s.publish(2)
	s.publishRaw("shop.ann.eu", `{"n":3}`)

	_, err := s.open(s.conn.NATS(), wider)
	code := s.wantRefusal(err, "subject filters", "--take-over", "leaves out the messages of added subjects")
	f := s.forwarder(wider, takingOver(code))
	lastHandled, err := s.stream.GetMsg(t.Context(), 2)
	testutil.Must(t, err)
	s.wantSaid("--live-since " + lastHandled.Time.Add(time.Millisecond).UTC().Format(time.RFC3339Nano))
	s.runUntilRefused(old)("subject filters")
	s.forwardOnce(f, 1, 2, 3)
	s.forwarder(wider)

	_, err = s.open(s.conn.NATS())
	s.forwarder(takingOver(s.wantRefusal(err)))
	if got := strings.Count(s.said.String(), "--live-since"); got != 1 {
		t.Errorf("got %d warnings of added subjects, want none for the narrower filters", got)
	}
}

func TestLostConsumerContinuesAtItsPosition(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]func(*shop){
		"by itself":                  func(*shop) {},
		"after a starting forwarder": func(s *shop) { s.forwarder() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			s.publish(99)
			f := s.forwarder()
			s.publish(1)
			s.forwardOnce(f, 1)
			testutil.Must(t, s.stream.DeleteConsumer(t.Context(), DefaultConsumer))
			s.publish(2)
			replace(s)
			s.publish(3)
			s.forwardOnce(f, 1, 2, 3)
			s.wantReports()
		})
	}
}

func TestNewConsumerSaysWhatItLeavesOut(t *testing.T) {
	s := newShop(t)
	s.publish(97, 98, 99)
	s.forwarder()
	s.wantSaid("sequence=4 earlier_messages=3")
	s.wantSaid("leaves out the earlier messages")
}

func TestStartSequenceOfAnImportGivesNoWarning(t *testing.T) {
	s := newShop(t)
	s.publish(98, 99)
	afterImport := func(cfg *Config) { cfg.StartSequence = 3 }
	s.publish(1)
	s.forwardOnce(s.forwarder(afterImport), 1)
	s.forwarder(afterImport)
	s.wantSaid("resumes where it stopped")
	if said := s.said.String(); strings.Contains(said, "level=WARN msg=\"a new consumer") || strings.Contains(said, "level=WARN msg=\"the consumer") {
		t.Error("got a warning about the consumer, want none")
	}

	testutil.Must(t, s.js.DeleteStream(t.Context(), "SHOP"))
	s.createStream()
	s.publish(2)
	_, err := s.open(s.conn.NATS(), afterImport)
	s.wantRefusal(err, "pass --start-sequence 1")
	s.forwardOnce(s.forwarder(func(cfg *Config) { cfg.StartSequence = 1 }), 1, 2)
}

func TestRecreatedStreamIsForwardedFromItsBeginning(t *testing.T) {
	s := newShop(t)
	s.publish(99)
	startsAtTwo := func(cfg *Config) { cfg.StartSequence = 2 }
	f := s.forwarder(startsAtTwo)
	s.run(f)
	s.publish(1)
	s.wantLog(f, 1)
	testutil.Must(t, s.js.DeleteStream(t.Context(), "SHOP"))
	s.createStream()
	s.publish(2, 3, 4)
	s.wantLog(f, 1, 2, 3, 4)
	s.forwarder(startsAtTwo) // the command still works
}

func TestRecreatedCopyOfAStreamIsRefused(t *testing.T) {
	s := newShop(t, func(c *jetstream.StreamConfig) { c.Sources = []*jetstream.StreamSource{{Name: "ORIGIN"}} })
	s.publish(99)
	awaitRefusal := s.runUntilRefused(s.forwarder())
	testutil.Must(t, s.js.DeleteStream(t.Context(), "SHOP"))
	s.createStream()
	awaitRefusal("--start-sequence")
}

func TestMemoryStreamOutlivesItsServer(t *testing.T) {
	s := newShop(t, func(c *jetstream.StreamConfig) { c.Storage = jetstream.MemoryStorage })
	config := embedded.Config{Listen: testnet.FreeAddress(t)}
	first := testserver.Start(t, config)
	nc, err := nats.Connect(config.Listen, append(ConnOptions(), nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))...)
	testutil.Must(t, err)
	t.Cleanup(nc.Close)
	s.useServer(nc)
	f := s.forwarder()
	defer s.run(f)()
	s.publish(1, 2)
	s.wantLog(f, 1, 2)
	first.Stop()
	testserver.Start(t, config)
	testutil.Eventually(t, nc.Flush)
	s.createStream()
	s.publish(3)
	s.wantLog(f, 1, 2, 3)
}

// A cluster brings a memory stream back empty, with a consumer that waits for its old start.
func TestConsumerOutlivesItsStreamsSequences(t *testing.T) {
	t.Parallel()
	for _, refilled := range [][]int{{1}, {1, 2, 3, 4}} {
		t.Run(fmt.Sprint(len(refilled), " messages"), func(t *testing.T) {
			s := newShop(t)
			s.publish(98, 99)
			config := s.forwarder().consumer.config
			testutil.Must(t, s.js.DeleteStream(t.Context(), "SHOP"))
			s.createStream()
			_, err := s.stream.CreateConsumer(t.Context(), config)
			testutil.Must(t, err)
			s.publish(refilled...)
			s.forwardOnce(s.forwarder(), refilled...)
		})
	}
}

func TestStartTimeGoesBackOnce(t *testing.T) {
	s := newShop(t)
	running := s.forwarder()
	stop := s.run(running)
	s.publish(1)
	s.wantLog(running, 1)
	backup := s.now()
	s.publish(2, 3)
	s.wantLog(running, 1, 2, 3)
	log, err := s.js.Stream(t.Context(), "LOG_0")
	testutil.Must(t, err)
	testutil.Must(t, log.Purge(t.Context())) // as a restore loses events

	s.forwarder(startingAt(backup))
	s.wantLog(running, 2, 3)
	stop()
	testutil.Must(t, log.Purge(t.Context()))
	s.publish(4)
	s.forwardOnce(s.forwarder(startingAt(backup)), 4)
}

func TestStartTimeStartsANewConsumerAndSkipsNoBacklog(t *testing.T) {
	s := newShop(t)
	s.publish(99)
	first := s.now()
	s.publish(1)
	s.forwarder(startingAt(first))
	later := s.now()
	s.publish(2)
	s.forwardOnce(s.forwarder(startingAt(later)), 1, 2)
}

func TestCountAgainCorrectsAMistypedName(t *testing.T) {
	s := newShop(t)
	began := s.now()
	mistyped := s.forwarder(func(cfg *Config) { cfg.Columns.Name = "Piad" })
	s.publish(1)
	s.publishRaw("shop.ann", `{"n":2,"message_id":"own"}`)
	s.forwardOnce(mistyped, 1, 2)
	s.forwardOnce(s.forwarder(startingAt(began)), 1, 2)
	s.wantSaid("--count-again")

	countAgain := func(cfg *Config) { cfg.StartTime, cfg.CountAgain = began, true }
	s.forwardOnce(s.forwarder(countAgain), 1, 2, 1, 2)
	s.publish(3)
	s.forwardOnce(s.forwarder(countAgain), 1, 2, 1, 2, 3)
	s.forwardOnce(s.forwarder(startingAt(began.Add(-time.Second))), 1, 2, 1, 2, 3)
	if all, _ := s.logged(); len(all) != 10 {
		t.Errorf("the log has the events %v, want five more of the plain replays", all)
	}
}
