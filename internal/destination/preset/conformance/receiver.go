package conformance

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TokenPath is where a vendor's server issues access tokens. Requests for it are
// neither recorded nor intercepted.
const TokenPath = "/token"

// Position and Cause are those of every [Transition].
const (
	Position = "1795428000123-48213-0"
	Cause    = "deadline"
)

// Transition returns a transition of the audience "cart". A key that starts with
// "anon" is an anonymous ID.
func Transition(t testing.TB, kind usher.TransitionType, key string, data map[string]any) *usher.Transition {
	t.Helper()
	fields := map[string]any{
		"type": kind, "audience": "cart", "version": 1, "key": key, "userId": key, "n": 1,
		"position": Position, "at": "2026-11-23T10:00:00.123Z", "cause": Cause,
	}
	if strings.HasPrefix(key, "anon") {
		delete(fields, "userId")
		fields["anonymousId"] = key
	}
	if data != nil {
		fields["data"] = data
	}
	var transition usher.Transition
	wire, err := json.Marshal(fields)
	if err == nil {
		err = json.Unmarshal(wire, &transition)
	}
	testutil.Must(t, err)
	return &transition
}

// Call is a request that a Receiver got.
type Call struct {
	URI    string
	Header http.Header
	Body   []byte
}

// Receiver is a local server with a sender that writes to it.
type Receiver struct {
	*outbound.Sender
	URL string

	t         *testing.T
	mu        sync.Mutex
	calls     []Call
	intercept http.HandlerFunc
}

// Start starts the subject's server and opens a sender for it. A URL in the
// subject's Config is a path on that server.
func (s Subject) Start(t *testing.T) *Receiver {
	t.Helper()
	r := s.listen(t)
	var err error
	if r.Sender, err = s.open(t, r.URL, s.policy(t, r.URL, r.URL)); err != nil {
		t.Fatal(err)
	}
	return r
}

func (s Subject) listen(t *testing.T) *Receiver {
	r := &Receiver{t: t}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		body, _ := io.ReadAll(in.Body) // the vendor refuses a partial body
		in.Body = io.NopCloser(bytes.NewReader(body))
		handler := s.Vendor
		if in.URL.Path != TokenPath {
			r.mu.Lock()
			r.calls = append(r.calls, Call{in.RequestURI, in.Header, body})
			if r.intercept != nil {
				handler = r.intercept
			}
			r.mu.Unlock()
		}
		handler(w, in)
	}))
	t.Cleanup(server.Close)
	r.URL = server.URL
	return r
}

// policy binds the secret to one host, and allows the server's private address.
func (s Subject) policy(t *testing.T, server, bound string) outbound.Policy {
	t.Helper()
	secret := s.Secret(server)
	policy := outbound.Policy{Env: func(name string) (string, bool) { return secret, name == "KEY" }}
	testutil.Must(t, policy.AllowSecret("KEY="+bound))
	testutil.Must(t, policy.AllowPrivateHost(server))
	return policy
}

func (s Subject) open(t *testing.T, server string, policy outbound.Policy) (*outbound.Sender, error) {
	t.Helper()
	cfg := s.Config
	cfg.URL = server + cfg.URL
	format, err := s.New(&cfg)
	if err != nil {
		return nil, err
	}
	encoder, err := outbound.NewEncoder(cfg, format)
	if err != nil {
		return nil, err
	}
	sender, err := outbound.NewSender(encoder, policy)
	if err == nil {
		t.Cleanup(sender.Close)
	}
	return sender, err
}

// Intercept makes handler respond instead of the vendor; nil ends that.
func (r *Receiver) Intercept(handler http.HandlerFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.intercept = handler
}

// Respond intercepts with a fixed response. Headers are pairs of name and value.
func (r *Receiver) Respond(status int, body string, headers ...string) {
	r.Intercept(func(w http.ResponseWriter, _ *http.Request) {
		for pair := range slices.Chunk(headers, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	})
}

// Refuse requires that status 400 with a body gives an error with exactly this reason.
func (r *Receiver) Refuse(body, reason string) {
	r.t.Helper()
	r.Respond(http.StatusBadRequest, body)
	want := strings.TrimSuffix("the destination responded 400 Bad Request: "+reason, ": ")
	if got := r.Send(Transition(r.t, usher.Entered, "ann", nil)); got.Outcome != preset.Rejected || got.Err.Error() != want {
		r.t.Errorf("%s: got %+v, want %q", body, got, want)
	}
}

// Calls returns the requests so far.
func (r *Receiver) Calls() []Call {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.calls)
}

// Items encodes transitions.
func (r *Receiver) Items(transitions ...*usher.Transition) []preset.Item {
	r.t.Helper()
	var batch []preset.Item
	for _, transition := range transitions {
		item, err := r.Encode(transition.ID(), transition)
		testutil.Must(r.t, err)
		batch = append(batch, item)
	}
	return batch
}

// Send writes transitions as one batch.
func (r *Receiver) Send(transitions ...*usher.Transition) preset.Result {
	r.t.Helper()
	return r.Write(r.t.Context(), r.Items(transitions...))
}

// Deliver sends transitions, requires that all are accepted, and returns the request.
func (r *Receiver) Deliver(transitions ...*usher.Transition) Call {
	r.t.Helper()
	result, body := r.Test(r.t.Context(), r.Items(transitions...))
	if result.Outcome != preset.Delivered || result.Err != nil || len(result.Failed) > 0 {
		r.t.Fatalf("got %+v, want a delivery; the response is %s", result, body)
	}
	calls := r.Calls()
	return calls[len(calls)-1]
}

// Equal requires that the body is the same JSON as want.
func (c Call) Equal(t *testing.T, want string) {
	t.Helper()
	normal := func(text []byte) string {
		var value any
		if err := json.Unmarshal(text, &value); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		out, _ := json.Marshal(value) // it was JSON
		return string(out)
	}
	if got, want := normal(c.Body), normal([]byte(want)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
