package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/testutil"
)

// shopStream is an installation with the stream ORDERS. The totals of Ann's orders are powers of ten, so that their
// sum shows how often each has counted.
type shopStream struct {
	*testing.T
	url string
	js  jetstream.JetStream
}

// startShopStream stores Ann's first three orders, and one of Bob, before any forwarder runs.
func startShopStream(t *testing.T) *shopStream {
	const definitions = `{audience: buyers, when: {event: Paid, within: lifetime}}
---
{audience: spent, when: {sum: total, of: Paid, where: {group_id: acme}, within: lifetime, gte: 1}}
---
{destination: mailer, audience: buyers, to: workers, mode: trigger}
`
	s := &shopStream{T: t, url: serveForTest(t, "--audiences", write(t, "all.yaml", definitions)).url}
	nc, err := nats.Connect(s.url)
	testutil.Must(t, err)
	t.Cleanup(nc.Close)
	s.js, err = jetstream.New(nc)
	testutil.Must(t, err)
	_, err = s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*", "other.*"}})
	testutil.Must(t, err)
	dated := func(offset time.Duration) string {
		return fmt.Sprintf(`, "timestamp": %q`, time.Now().Add(offset).Format(time.RFC3339))
	}
	s.order("orders.ann", 1, dated(-30*24*time.Hour))
	s.order("orders.ann", 10, "")
	s.order("orders.ann", 100, dated(time.Minute))
	s.order("orders.bob", 5, "")
	s.order("other.ann", 7, "")
	_, err = s.js.PublishMsg(t.Context(), &nats.Msg{Subject: "orders.dan", Header: nats.Header{"KV-Operation": {"DEL"}}})
	testutil.Must(t, err)
	return s
}

func (s *shopStream) order(subject string, total int, more string) {
	s.Helper()
	_, err := s.js.Publish(s.Context(), subject, fmt.Appendf(nil, `{"total": %d, "group_id": "acme"%s}`, total, more))
	testutil.Must(s, err)
}

// command returns a command line with the mapping.
func (s *shopStream) command(words ...string) []string {
	return append(words, "ORDERS", "--subject", "orders.*", "--key", "token.2", "--event", "Paid", "--nats", s.url)
}

func (s *shopStream) await(pattern string, args ...string) {
	s.Helper()
	testutil.Eventually(s, func() error {
		if _, out, said := usherRun(s.T, append(args, "--nats", s.url)...); !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("%v: got %s%s, want %s", args, out, said, pattern)
		}
		return nil
	})
}

func (s *shopStream) awaitAcknowledgement() {
	s.Helper()
	testutil.Eventually(s, func() error {
		consumer, err := s.js.Consumer(s.Context(), "ORDERS", "usher-forward")
		if err == nil && consumer.CachedInfo().NumAckPending > 0 {
			return errors.New("a message is not acknowledged")
		}
		return err
	})
}

// checkRepeatedImport wants a second import to add nothing to Ann's 1,111.
func (s *shopStream) checkRepeatedImport() {
	s.Helper()
	s.await(`\b1111\b`, "explain", "spent", "ann")
	mustRun(s.T, s.command("import", "--from-stream")...)
	s.order("orders.ann", 10_000, "")
	s.await(`\b11111\b`, "explain", "spent", "ann")
}

func TestStreamIsImportedAndThenForwarded(t *testing.T) {
	t.Parallel()
	s := startShopStream(t)
	out, said := mustRun(t, s.command("import", "--from-stream")...)
	const next = "usher forward ORDERS --key token.2 --event Paid --subject 'orders.*' --start-sequence 7"
	if !strings.Contains(out, "imported 4 events") || !strings.Contains(said, next) {
		t.Fatalf("got %s%s, want 4 events and %s", out, said, next)
	}
	s.await(`"pending":0,.*"skipped":\{"imported":2\}`, "destinations", "list", "--json")
	s.order("orders.ann", 1000, "")
	s.order("orders.cy", 5, "")
	begin(t, "", nil, s.command("forward", "--start-sequence", "7")...)
	s.await(`"pending":1,.*"skipped":\{"imported":2\}`, "destinations", "list", "--json")
	s.checkRepeatedImport()
}

func TestStreamIsImportedUnderARunningForwarder(t *testing.T) {
	t.Parallel()
	s := startShopStream(t)
	begin(t, "", nil, s.command("forward")...).err.await(t, "forwarding ORDERS")
	s.order("orders.ann", 1000, `, "timestamp": "2020-01-01T00:00:00Z"`) // only its id shows that it was forwarded
	s.await(`\b1000\b`, "explain", "spent", "ann")
	s.awaitAcknowledgement() // or the import would leave it to the forwarder
	if out, _ := mustRun(t, s.command("import", "--from-stream")...); !regexp.MustCompile(`imported 4 events.* 1 live`).MatchString(out) {
		t.Errorf("got %s, want 4 imported events and a live one", out)
	}
	s.checkRepeatedImport()
}

func TestAddedSubjectIsImportedAsTheLogSays(t *testing.T) {
	t.Parallel()
	s := startShopStream(t)
	begin(t, "", nil, s.command("forward")...).err.await(t, "forwarding ORDERS")
	s.order("other.cy", 300, "")
	s.order("orders.cy", 20, "")
	s.await(`\b20\b`, "explain", "spent", "cy")
	s.awaitAcknowledgement()

	_, _, refusal := usherRun(t, s.command("forward", "--subject", "other.*")...)
	code := regexp.MustCompile(`--take-over (\w+)`).FindStringSubmatch(refusal)
	if code == nil {
		t.Fatalf("got %s, want a code", refusal)
	}
	successor := begin(t, "", nil, s.command("forward", "--subject", "other.*", "--take-over", code[1])...)
	successor.err.await(t, "forwarding ORDERS")
	since := regexp.MustCompile(`--live-since ([^"]+)`).FindStringSubmatch(successor.err.String())
	if since == nil {
		t.Fatalf("got %s, want a --live-since", successor.err.String())
	}
	mustRun(t, s.command("import", "--from-stream", "--subject", "other.*", "--live-since", since[1])...)
	s.await(`\b320\b`, "explain", "spent", "cy")
}

func TestImportRefusesBadStreams(t *testing.T) {
	t.Parallel()
	s := startShopStream(t)
	for flags, want := range map[string]string{
		"MISSING --from-stream":                      "stream MISSING",
		"ORDERS --from-stream --key id --event Paid": "ORDERS, message 1: ",
		"ORDERS --from-stream --table orders":        "table",
		"ORDERS --key token.2 --event Paid":          "pass --from-stream",
		"orders.csv --subject orders.*":              "--from-stream",
	} {
		if code, _, said := usherRun(t, strings.Fields("import "+flags+" --nats "+s.url)...); code == 0 || !strings.Contains(said, want) {
			t.Errorf("%s: got exit code %d and %s, want an error with %q", flags, code, said, want)
		}
	}
}
