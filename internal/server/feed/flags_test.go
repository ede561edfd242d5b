package feed_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

const anonymous = `{"context": {"targetingKey": "` + somebody + `"}}`

// evaluate sends an OFREP request and returns the body of the response.
func (s *site) evaluate(flag, request string, want int) string {
	s.t.Helper()
	response, err := s.client.Post(s.url+"/ofrep/v1/evaluate/flags"+flag, "application/json", strings.NewReader(request))
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != want {
		s.t.Fatalf("%s %.80s: got %d %s, want %d; %v", flag, request, response.StatusCode, body, want, err)
	}
	return string(body)
}

func TestFlags(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, strings.Join([]string{cart, risk + hidden, recent + public, score, "audience: trial\nstatus: shadow\nwhen: {event: Viewed}\n"}, "---\n"))
	s.view("kettle", "u_42", "")
	s.track("Declined", "u_42", "")
	s.track("Product Added", "u_42", "")
	s.Await(usher.Entered, "cart", "u_42")
	request := func(key, token string) string {
		return fmt.Sprintf(`{"context": {"targetingKey": %q, "usherToken": %q, "plan": 3}}`, key, token)
	}
	user := request("u_42", s.sign("u_42"))
	const want = `{"flags":[{"key":"cart","value":true,"reason":"TARGETING_MATCH","variant":"member"},{"key":"recent","value":["kettle"],"reason":"TARGETING_MATCH","variant":"value"}]}`
	if got := s.evaluate("", user, http.StatusOK); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	unknown := s.evaluate("/unknown", user, http.StatusNotFound)
	for _, key := range []string{"risk", "score", "attribute:score", "trial"} {
		if got := s.evaluate("/"+key, user, http.StatusNotFound); got != strings.Replace(unknown, "unknown", key, 1) {
			t.Errorf("got %s, want the response to an unknown flag", got)
		}
	}
	s.evaluate("", request("u_42", ""), http.StatusBadRequest)
	s.evaluate("", request("u_42", "nonsense"), http.StatusForbidden)
	s.evaluate("", request("u_42", s.sign("u_43")), http.StatusForbidden)
	s.stopNode()
	s.evaluate("", user, http.StatusServiceUnavailable)
}

func TestFlagNumbers(t *testing.T) {
	t.Parallel()
	const of = ", of: Paid, within: 1d}"
	cases := [][3]string{
		{"spend", "{sum: total" + of, "20.0"},
		{"large", "{max: large" + of, "100000000000000000.0"},
		{"fees", "{avg: fee" + of, "0.5"},
		{"alias", "{attribute: spend}", "20.0"},
		{"negated", `{formula: "-spend"}`, "-20.0"},
		{"text", `{formula: "string(spend)"}`, `"20"`},
		{"orders", "{event: Paid, within: 1d}", "1"},
		{"kinds", "{distinct: total" + of, "1"},
		{"latest", "{last: total" + of, "20"},
	}
	definitions := "audience: payer\nwhen: {event: Paid}\n"
	for _, c := range cases {
		definitions += fmt.Sprintf("---\nattribute: %s\nvalue: %s\n%s", c[0], c[1], public)
	}
	s := startAsGateway(t, false, definitions)
	paid := usher.Event{Event: "Paid", AnonymousID: somebody, Properties: map[string]any{"total": 20, "fee": 0.5, "large": 1e17}}
	if err := s.Client.Publish(t.Context(), paid); err != nil {
		t.Fatal(err)
	}
	s.Await(usher.Entered, "payer", somebody)
	for _, c := range cases {
		if got := s.evaluate("/"+c[0], anonymous, http.StatusOK); !strings.Contains(got, `"value":`+c[2]+",") {
			t.Errorf("%s: got %s, want the value %s", c[1], got, c[2])
		}
	}
}

// refuseNext responds to the next queries on a subject as a node does in a handover. It has less to do than the
// real node, so its response comes first.
func (s *site) refuseNext(subj string) {
	s.t.Helper()
	nc := s.Node.Conn().NATS()
	sub, err := nc.Subscribe(subj, func(m *nats.Msg) {
		_ = m.RespondMsg(&nats.Msg{Header: nats.Header{micro.ErrorCodeHeader: {"503"}}})
	})
	testutil.Must(s.t, err)
	testutil.Must(s.t, sub.AutoUnsubscribe(3))
	testutil.Must(s.t, nc.Flush())
}

func TestVisitorsWaitForHandover(t *testing.T) {
	t.Parallel()
	s := startAsGateway(t, false, recent+public)
	token := s.token(somebody, http.StatusOK)
	p := s.follow(token, `{}`)
	s.view("kettle", "", somebody)
	p.wantAttributes(`{"recent":["kettle"]}`)

	s.refuseNext(subject.RequestPublicFlags)
	s.refuseNext(subject.RequestPublicProfile)
	for range 3 {
		s.evaluate("/recent", anonymous, http.StatusOK)
		s.follow(token, `{"recent":["kettle"]}`)
	}
}

func TestRolloutsAreTheSameWithoutHistoryAndWhenConcealed(t *testing.T) {
	t.Parallel()
	definitions := cart
	for i := range 24 {
		definitions += fmt.Sprintf("---\n{audience: r%d, everyone: true, when: {bucket: {percent: 50, salt: s%[1]d}}}\n", i)
	}
	s := startAsGateway(t, false, definitions)
	first := s.evaluate("", anonymous, http.StatusOK)
	s.track("Product Added", somebody, "")
	s.Await(usher.Entered, "cart", somebody)
	if got := s.evaluate("", anonymous, http.StatusOK); got != first {
		t.Errorf("concealed: got %s, want %s", got, first)
	}
	const outside, inside = `"cart","value":false,"reason":"TARGETING_MATCH","variant":"non-`, `"cart","value":true,"reason":"TARGETING_MATCH","variant":"`
	signed := fmt.Sprintf(`{"context": {"targetingKey": %q, "usherToken": %q}}`, somebody, s.sign(somebody))
	if got, want := s.evaluate("", signed, http.StatusOK), strings.Replace(first, outside, inside, 1); got != want {
		t.Errorf("with a token: got %s, want %s", got, want)
	}
}
