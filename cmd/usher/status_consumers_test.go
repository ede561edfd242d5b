package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

func TestFailingConsumersAreShown(t *testing.T) {
	t.Parallel()
	const users = 6
	i := ushertest.Start(t)
	i.Apply("{audience: cart, when: {event: Added}}")
	for n := range users {
		testutil.Must(t, i.Client.Publish(t.Context(), usher.Event{Event: "Added", UserID: fmt.Sprint("u", n)}))
	}
	js, err := jetstream.New(i.Client.Conn())
	testutil.Must(t, err)
	for name, fail := range map[string]func(jetstream.Msg) error{"crm": jetstream.Msg.Term, "mailer": jetstream.Msg.Nak} {
		config := jetstream.ConsumerConfig{Durable: name, FilterSubject: subject.TransitionsAll, MaxAckPending: 1}
		consumer, err := js.CreateConsumer(t.Context(), subject.StreamTransitions, config)
		testutil.Must(t, err)
		for range users {
			m, err := consumer.Next()
			testutil.Must(t, err)
			testutil.Must(t, fail(m))
		}
	}
	command := func(args ...string) func() string {
		return func() string {
			_, out, _ := usherRun(t, append(args, "--nats", i.URL)...)
			return out
		}
	}
	metrics := func() string {
		w := httptest.NewRecorder()
		i.Node.Operators().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		return w.Body.String()
	}
	shows := func(output func() string, pattern string) {
		t.Helper()
		testutil.Eventually(t, func() error {
			if got := output(); !regexp.MustCompile(pattern).MatchString(got) {
				return fmt.Errorf("got\n%s\nwant %s", got, pattern)
			}
			return nil
		})
	}
	shows(command("status"), `crm +0 +0s +6\nmailer +6 +\S+ +0  stuck`)
	shows(command("status", "--json"), `"ready":.*"consumers":\[\{"name":"crm"`)
	shows(command("doctor"), `crm.*dead letters: 6(?s:.*)mailer.*stuck`)
	shows(metrics, `(?s)usher_consumer_dead_letters\{consumer="crm"\} 6.*usher_consumer_pending\{consumer="mailer"\} 6`)

	status, err := node.Status(t.Context(), i.Client.Conn())
	testutil.Must(t, err)
	if text, _ := json.Marshal(status); strings.Contains(string(text), "mailer") {
		t.Errorf("got %s, want no consumer's name in a response that subscribers get", text)
	}
}
