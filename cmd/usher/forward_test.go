package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

func TestForwardReplacesARepublish(t *testing.T) {
	t.Parallel()
	in := serveForTest(t)
	nc, err := nats.Connect(in.url)
	testutil.Must(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	testutil.Must(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.*"},
		RePublish: &jetstream.RePublish{Source: "orders.*", Destination: "events.{{wildcard(1)}}"},
	})
	testutil.Must(t, err)
	if _, out, _ := usherRun(t, "doctor", "--nats", in.url); !strings.Contains(out, "usher forward ORDERS") {
		t.Errorf("doctor does not name the republish:\n%s", out)
	}
	forwarder := begin(t, "", nil, "forward", "ORDERS", "--key", "token.2", "--event", "Paid", "--nats", in.url)
	forwarder.err.await(t, "forwarding ORDERS")
	_, err = js.Publish(t.Context(), "orders.ann", []byte(`{"total": 5}`))
	testutil.Must(t, err)
	testutil.Eventually(t, func() error {
		if _, out, _ := usherRun(t, "timeline", "ann", "--nats", in.url); !strings.Contains(out, "Paid") {
			return fmt.Errorf("got the timeline %q, want the event Paid", out)
		}
		return nil
	})
}

func TestForwardReportsToDoctorAndTheCatalog(t *testing.T) {
	t.Parallel()
	in := serveForTest(t)
	nc, err := nats.Connect(in.url)
	testutil.Must(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	testutil.Must(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}})
	testutil.Must(t, err)
	for range 3 {
		_, err = js.Publish(t.Context(), "orders.ann", []byte(`{"client": "ann"}`))
		testutil.Must(t, err)
	}
	begin(t, "", nil, "forward", "ORDERS", "--key", "customer", "--event", "Paid", "--start-time", "2020-01-01T00:00:00Z", "--nats", in.url)
	queued := forwarding.Report{Stream: "CARTS", Consumer: "usher-forward", Reason: forwarding.Removed}
	queued.Add(forwarding.Range{5, 24})
	testutil.Must(t, nc.Publish(forwarding.SubjectQueuedReport, queued.Encode()))

	for command, patterns := range map[string][]string{
		"doctor":            {`warning.*ORDERS.*3 messages had no valid user id.*1-3`, `warning.*CARTS.*up to 20 messages.*5-24`},
		"events --names 1h": {`3\b.*forward_no_key|forward_no_key\s+3\b`, `20\b.*forward_removed|forward_removed\s+20\b`},
	} {
		testutil.Eventually(t, func() error {
			_, out, said := usherRun(t, append(strings.Fields(command), "--nats", in.url)...)
			for _, pattern := range patterns {
				if !regexp.MustCompile(pattern).MatchString(out + said) {
					return fmt.Errorf("%s: got %s%s, want %s", command, out, said, pattern)
				}
			}
			return nil
		})
	}
	testutil.Eventually(t, func() error { // UsherDoctorWarning alerts on it
		const want = `usher_doctor_findings{check="forwarders",name="ORDERS",severity="warning"} 1`
		if metrics := exchange(t, in.http+"/metrics", ""); !strings.Contains(metrics, want) {
			return fmt.Errorf("the metrics lack %s", want)
		}
		return nil
	})
}

func TestForwardRefusesBadFlags(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"--count-again", "--no-report other_mapping", "--start-time yesterday"} {
		code, _, said := usherRun(t, strings.Fields("forward ORDERS "+flags)...)
		if name := strings.Fields(flags)[0]; code != exitUsage || !strings.Contains(said, name) {
			t.Errorf("%s: got the code %d and %q, want a usage error with %s", flags, code, said, name)
		}
	}
}

func TestForwardKeepsCredentialsApart(t *testing.T) {
	t.Parallel()
	producer := connFlags{url: "usher", user: "producer", password: "p", tlsCA: "ca"}
	for given, want := range map[connFlags]connFlags{
		{}:              producer,
		{creds: "shop"}: {url: "usher", creds: "shop", tlsCA: "ca"},
		{url: "other"}:  {url: "other"},
	} {
		flags := forwardFlags{connFlags: producer, source: given}
		if got := *flags.sourceFlags(); got != want {
			t.Errorf("source flags %+v: got %+v, want %+v", given, got, want)
		}
	}
}
