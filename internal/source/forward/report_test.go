package forward

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
	"github.com/usher-audiences/usher/rules"
)

func mappedBy(columns source.EventColumns) func(*Config) {
	return func(cfg *Config) { cfg.Columns = columns }
}

func TestSkippedMessagesAreReportedByReason(t *testing.T) {
	s := newShop(t)
	expectsNoName := func(cfg *Config) { cfg.NoReport = []forwarding.Reason{forwarding.NoName} }
	f := s.forwarder(mappedBy(source.EventColumns{UserID: "customer", Timestamp: "at"}), expectsNoName)
	for _, body := range []string{
		`{"client":"ann","event":"Paid","at":null}`, `{"client":"bo","event":"Paid","at":null}`,
		`{"customer":"ann","at":null}`, `{"customer":"ann","event":"Paid"}`, `{"customer":null,"event":"Paid","at":null}`,
		`{"customer":"ann","event_name":"Paid","at":null,"MessageID":"m","n":1}`,
	} {
		s.publishRaw("shop.ann", body)
	}
	s.forwardOnce(f, 1)
	s.wantReports("no_key [[1 2] [5 5]]", "no_column [[4 4]]")
	s.wantSaid("sequence=6 user_from=customer name_from=event_name time_from=at id_from=MessageID")
}

func TestOversizedWithdrawalReachesTheLog(t *testing.T) {
	s := newShop(t)
	f := s.forwarder(mappedBy(source.EventColumns{}))
	notes := strings.Repeat("x", rules.EventMax)
	s.publishRaw("shop.ann", `{"type":"identify","userId":"ann","traits":{"notes":"`+notes+`","newsletter":false}}`)
	s.publishRaw("shop.ann", `{"type":"track","userId":"ann","event":"Paid","properties":{"notes":"`+notes+`"}}`)
	s.forwardOnce(f, 0)
	s.wantReports("too_large [[2 2]]")
	log, err := s.js.Stream(t.Context(), "LOG_0")
	testutil.Must(t, err)
	m, err := log.GetMsg(t.Context(), log.CachedInfo().State.LastSeq)
	testutil.Must(t, err)
	if key := rules.OversizedKey(rules.EventInput, m.Data); key != "ann" || !strings.Contains(string(m.Data), `"newsletter":false`) {
		t.Errorf("got %.80s for %q, want the withdrawal of ann", m.Data, key)
	}
}

func TestRemovedMessagesAreReported(t *testing.T) {
	t.Parallel()
	keepTwo := func(c *jetstream.StreamConfig) { c.MaxMsgs = 2 }
	filtered := func(*Config) {}
	for name, filter := range map[string]func(*Config){"unfiltered": unfiltered, "filtered": filtered} {
		t.Run(name+", by a limit", func(t *testing.T) {
			s := newShop(t, keepTwo)
			first := s.forwarder(filter)
			s.publish(1)
			s.forwardOnce(first, 1)
			s.publish(2, 3, 4, 5)
			s.forwardOnce(s.forwarder(filter), 1, 4, 5)
			s.wantReports("removed [[2 3]]")
		})
		t.Run(name+", by a purge that moves the consumer", func(t *testing.T) {
			s := newShop(t)
			s.forwarder(filter)
			s.publish(1, 2)
			testutil.Must(t, s.stream.Purge(t.Context()))
			stop := s.run(s.forwarder(filter))
			s.wantReports("removed [[1 2]]")
			stop()
			s.publish(3)
			s.forwardOnce(s.forwarder(filter), 3)
			s.wantReports("removed [[1 2]]")
		})
	}
	t.Run("in the middle of the stream", func(t *testing.T) {
		s := newShop(t, func(c *jetstream.StreamConfig) { c.MaxMsgsPerSubject = 1 })
		f := s.forwarder(func(cfg *Config) { cfg.Subjects = []string{"shop.>"} })
		s.publishRaw("shop.bo", `{"n":1}`)
		s.publish(2, 3)
		s.forwardOnce(f, 1, 3)
		s.wantReports("removed [[2 2]]")
	})
}

// When the server removes a delivered message, it acknowledges that one and so all before it.
func TestRemovalAcknowledgesNoOtherMessage(t *testing.T) {
	s := newShop(t)
	first := s.forwarder(unfiltered)
	s.publish(1, 2, 3)
	s.take(first, 3)
	testutil.Must(t, s.stream.DeleteMsg(t.Context(), 3))
	first.consumer.close()
	f := s.forwarder(unfiltered)
	s.run(f)
	s.wantLog(f, 1, 2)
	s.wantReports("removed [[3 3]]")
}

func TestOtherSubjectsAreNoLoss(t *testing.T) {
	s := newShop(t)
	f := s.forwarder()
	s.publish(1)
	s.publishRaw("shop.ann.other", `{"n":98}`)
	s.forwardOnce(f, 1)
	s.publishRaw("shop.ann.other", `{"n":99}`)
	for range 2 {
		_, err := f.check(t.Context())
		testutil.Must(t, err)
	}
	f.leave(t.Context())
	testutil.Must(t, s.stream.Purge(t.Context()))
	s.publish(2)
	s.forwardOnce(s.forwarder(), 1, 2)
	s.wantReports()
}

func TestMarkersAreNoEvents(t *testing.T) {
	t.Parallel()
	t.Run("of an expired message", func(t *testing.T) {
		s := newShop(t, func(c *jetstream.StreamConfig) { c.SubjectDeleteMarkerTTL = time.Hour })
		expireAfter := func(age time.Duration) {
			config := s.config
			config.MaxAge, config.Duplicates = age, age
			_, err := s.js.UpdateStream(t.Context(), config)
			testutil.Must(t, err)
		}
		f := s.forwarder(unfiltered)
		stop := s.run(f)
		s.publish(1)
		s.wantLog(f, 1)
		expireAfter(time.Second)
		testutil.Eventually(t, func() error {
			_, err := s.stream.GetMsg(t.Context(), 2)
			return err
		})
		expireAfter(time.Hour)
		s.publish(2)
		s.wantLog(f, 1, 2)
		stop()
		if _, skipped := f.Totals(); skipped != 0 {
			t.Errorf("got %d skipped, want 0", skipped)
		}
	})
	t.Run("of a deleted key", func(t *testing.T) {
		s := newShop(t)
		bucket, err := s.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "carts", History: 5})
		testutil.Must(t, err)
		f := s.forwarder(unfiltered, func(cfg *Config) { cfg.Stream, cfg.Columns.UserID = "KV_carts", "token.3" })
		testutil.Must(t, bucket.Delete(t.Context(), "ann"))
		testutil.Must(t, bucket.Purge(t.Context(), "bo"))
		_, err = bucket.PutString(t.Context(), "ann", `{"n":1}`)
		testutil.Must(t, err)
		s.forwardOnce(f, 1)
		s.wantReports()
	})
}

func TestIDUnderSeveralNamesIsReported(t *testing.T) {
	t.Parallel()
	publish := func(s *shop) {
		for i, sent := range []string{"ann Delivered", "ann Delivered", "bo Opened", "ann Clicked"} {
			user, name, _ := strings.Cut(sent, " ")
			s.publishRaw("shop."+user, fmt.Sprintf(`{"event":%q,"message_id":"SHOP-mail","n":%d}`, name, i+1))
		}
	}
	t.Run("by default", func(t *testing.T) {
		s := newShop(t)
		f := s.forwarder(mappedBy(source.EventColumns{UserID: "token.2"}))
		publish(s)
		s.forwardOnce(f, 1)
		s.wantReports("shared_id [[4 4]]")
		s.wantSaid("--id -")
	})
	t.Run("not with the remedy", func(t *testing.T) {
		s := newShop(t)
		f := s.forwarder(mappedBy(source.EventColumns{UserID: "token.2", MessageID: "-"}))
		publish(s)
		s.forwardOnce(f, 1, 2, 3, 4)
		s.wantReports()
	})
}

func TestOtherMappingIsReportedWhileBothRun(t *testing.T) {
	s := newShop(t)
	old := s.forwarder()
	stopOld := s.run(old)
	s.publish(1)
	s.wantLog(old, 1)
	changed := s.forwarder(func(cfg *Config) { cfg.Columns.Name = "Ordered" })
	s.run(changed)
	s.wantReports("other_mapping []")
	stopOld()
	s.publish(2)
	s.wantLog(changed, 1, 2)
	if got := s.record().Mapping; got != changed.mapping.digest {
		t.Errorf("the consumer has the mapping %s, want the successor's %s", got, changed.mapping.digest)
	}
}

func TestForwardsWithoutANodeAndQueuesItsReports(t *testing.T) {
	s := newShop(t)
	s.installation = newServer(t)
	queued, err := s.conn.NATS().SubscribeSync(forwarding.SubjectQueuedReport)
	testutil.Must(t, err)
	f := s.forwarder()
	s.wantSaid("no node has said")
	s.publishRaw("shop.ann", "secret")
	s.publish(1)
	s.forwardOnce(f, 1)
	m, err := queued.NextMsg(testutil.Timeout)
	testutil.Must(t, err)
	const want = `{"stream":"SHOP","consumer":"usher-forward","reason":"unreadable","count":1,"sequences":[[1,1]]}`
	if string(m.Data) != want {
		t.Errorf("got the report %s, want %s", m.Data, want)
	}
}

func TestFilterCoversSubjects(t *testing.T) {
	t.Parallel()
	for pair, want := range map[string]bool{
		"a.> a.*.b": true, "a.* a.b": true, "a.* a.*": true, "> a.>": true,
		"a.* a.>": false, "a.b a.*": false, "a.* a.b.c": false, "a.*.c a.b": false, "a.> a": false,
	} {
		filter, pattern, _ := strings.Cut(pair, " ")
		if got := covers(filter, pattern); got != want {
			t.Errorf("covers(%q, %q): got %t, want %t", filter, pattern, got, want)
		}
	}
}
