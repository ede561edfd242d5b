package forward

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestIdentifyAboveMaxPayloadKeepsItsWithdrawals(t *testing.T) {
	s := newShop(t)
	const payloadMax = 64 << 10
	s.installation = newServerWith(t, embedded.Config{Partitions: 1, PayloadMax: payloadMax})
	s.startNode("production")
	s.useServer(testserver.Start(t, embedded.Config{}).Connect().NATS())
	f := s.forwarder(mappedBy(source.EventColumns{}))
	notes := strings.Repeat("x", payloadMax)
	s.publishRaw("shop.ann", `{"type":"identify","userId":"ann","timestamp":"2026-11-23T10:00:00Z","origin":"public",`+
		`"traits":{"notes":"`+notes+`","newsletter":false,"email":"ann@example.com"}}`)
	s.publishRaw("shop.ann", `{"type":"identify","userId":"ann","traits":{"notes":"`+notes+`"}}`)
	s.publishRaw("shop.ann", `{"type":"track","userId":"ann","event":"Paid","properties":{"n":1}}`)
	s.forwardOnce(f, 0, 1)
	s.wantReports("too_large [[1 2]]")
	if forwarded, skipped := f.Totals(); forwarded != 1 || skipped != 2 {
		t.Errorf("got %d forwarded and %d skipped, want 1 and 2", forwarded, skipped)
	}

	js, err := jetstream.New(s.conn.NATS())
	testutil.Must(t, err)
	log, err := js.Stream(t.Context(), "LOG_0")
	testutil.Must(t, err)
	m, err := log.GetMsg(t.Context(), 1)
	testutil.Must(t, err)
	u, err := rules.DecodeTraits(m.Data, membership.JSON)
	testutil.Must(t, err)
	got := fmt.Sprintf("%s %d %t %t %v", u.Key, u.Timestamp, u.Public, u.Oversize != nil, u.Traits)
	if want := "ann 1795428000000 true true map[email:ann@example.com newsletter:false]"; got != want || !strings.Contains(m.Subject, "traits") {
		t.Errorf("got %s on %s, want the trait update %s", got, m.Subject, want)
	}
}

func TestWithdrawalIsKeptAmongTooManyShortTraits(t *testing.T) {
	t.Parallel()
	const limit = 60 << 10
	call := []byte(`{"type":"identify","userId":"ann","traits":{`)
	for i := range 20_000 {
		call = fmt.Appendf(call, `"a%d":1,`, i)
	}
	call = append(call, `"newsletter":false}}`...)
	update, ok := withdrawalsOf(ingest.Message{Payload: call}, limit)
	if !ok || len(update.Payload) > limit || !strings.Contains(string(update.Payload), `"newsletter":false`) {
		t.Errorf("got %t and %d bytes, want at most %d with the withdrawal", ok, len(update.Payload), limit)
	}
}

func TestOnlyTheCopyOfAScheduledMessageCounts(t *testing.T) {
	s := newShop(t, func(c *jetstream.StreamConfig) { c.AllowMsgSchedules = true })
	f := s.forwarder(unfiltered)
	schedule := func(subj string, n int, at time.Time) {
		m := &nats.Msg{Subject: subj, Data: fmt.Appendf(nil, `{"n":%d}`, n), Header: nats.Header{}}
		m.Header.Set("Nats-Schedule", "@at "+at.UTC().Format(time.RFC3339))
		m.Header.Set("Nats-Schedule-Target", "shop.ann")
		_, err := s.js.PublishMsg(t.Context(), m)
		testutil.Must(t, err)
	}
	schedule("shop.ann.later", 99, s.now().Add(time.Hour))
	schedule("shop.ann.now", 1, s.now())
	s.forwardOnce(f, 1)
	if _, skipped := f.Totals(); skipped != 0 {
		t.Errorf("got %d skipped, want 0", skipped)
	}
	if got, want := s.readHistory(), []string{"SHOP, message 3"}; !slices.Equal(got, want) {
		t.Errorf("an import got %q, want %q", got, want)
	}
}

func TestBackgroundCallsAreMarked(t *testing.T) {
	t.Parallel()
	marking, plain := newMapping(&Config{Background: []string{"identify", "Email *"}}), newMapping(&Config{})
	const call = `{"type":"track","event":"Email Sent","userId":"ann","messageId":"m","timestamp":"2026-11-23T10:00:00Z","dedupId":"%s"}`
	full := fmt.Sprintf(call, strings.Repeat("x", rules.EventMax-len(call)))
	for body, marked := range map[string]bool{
		fmt.Sprintf(call, "d"): true,
		full:                   false,
		`{"event_name":"Email Sent","user_id":"ann"}`:          true,
		`{"event_name":"Paid","user_id":"ann"}`:                false,
		`{"type":"identify","userId":"ann"}`:                   true,
		`{"type":"identify","userId":"ann","anonymousId":"a"}`: false,
	} {
		d := delivery{position: position{Stored: time.Now()}, msg: &nats.Msg{Data: []byte(body)}}
		got, err := marking.event(d, "")
		testutil.Must(t, err)
		unmarked, err := plain.event(d, "")
		testutil.Must(t, err)
		want := string(unmarked.Payload)
		if marked {
			want = strings.TrimSuffix(want, "}") + `,"context":{"active":false}}`
		}
		if string(got.Payload) != want {
			t.Errorf("got %.200s, want %.200s", got.Payload, want)
		}
	}
}
