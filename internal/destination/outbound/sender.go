package outbound

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	// responseMax bounds the bytes that are read of a response.
	responseMax = 64 << 10
	// reasonMax bounds the bytes of an error text, and shownMax those of a test's response body.
	reasonMax, shownMax = 400, 4 << 10
	// reloadEvery is how often secrets are read again, so that a file can be rotated.
	reloadEvery = 10 * time.Second
	// reloadStoredEvery replaces it if a secret is stored, because an administrator waits for the effect.
	reloadStoredEvery = time.Second
)

// Sender implements [preset.Sender] over HTTP.
type Sender struct {
	*Encoder
	transport boundTransport
	reload    time.Duration
	now       func() time.Time

	mu       sync.Mutex // guards the fields below, and is held while the secrets are read
	current  *resolved  // nil only within NewSender
	loadedAt time.Time  // the secrets are read again when reload has passed since
}

// resolved is everything that depends on the values of the secrets. Requests share it, so it never changes.
type resolved struct {
	values    secrets
	origins   map[string][]string
	client    *http.Client
	endpoint  *endpoint
	header    map[string]string
	authorize Authorizer
	hidden    []string // the texts that no result may contain
}

// madeFrom reports whether r exists, and has these secrets.
func (r *resolved) madeFrom(values secrets, origins map[string][]string) bool {
	return r != nil && maps.Equal(values, r.values) && maps.EqualFunc(origins, r.origins, slices.Equal)
}

// NewSender reads the destination's secrets and checks that the policy allows
// them for its host. It does not use the network.
func NewSender(encoder *Encoder, policy Policy) (*Sender, error) {
	cfg := &encoder.cfg
	headers := slices.Collect(maps.Values(encoder.fixed))
	names := References(slices.Concat([]string{cfg.URL, cfg.Credentials}, cfg.Secrets, headers)...)
	slices.Sort(names)
	s := &Sender{
		Encoder:   encoder,
		transport: boundTransport{transport: newTransport(&policy), names: slices.Compact(names)},
		reload:    reloadEvery,
		now:       time.Now,
	}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, storedPrefix) }) {
		s.reload = reloadStoredEvery
	}
	if _, err := s.resolve(); err != nil {
		return nil, err
	}
	return s, nil
}

// Close releases idle connections. They also expire after a minute.
func (s *Sender) Close() {
	for _, pool := range []*http.Transport{s.transport.guarded, s.transport.open, s.transport.proxied} {
		pool.CloseIdleConnections()
	}
}

// CheckAddress returns the error that every request would get because the receiver has only
// private addresses. It resolves the host's name, and sends nothing.
func (s *Sender) CheckAddress(ctx context.Context) error {
	r, err := s.resolve()
	if err != nil || s.transport.policy.allowsPrivate(r.endpoint.url) {
		return err
	}
	addresses, _ := s.transport.lookup(ctx, "ip", r.endpoint.url.Hostname()) // a failure is no refusal
	if len(addresses) == 0 || slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !isPrivate(a) }) {
		return nil
	}
	return s.private().Err
}

// resolve returns what a request needs, and reads the secrets again if that is due.
func (s *Sender) resolve() (*resolved, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil && s.now().Sub(s.loadedAt) < s.reload {
		return s.current, nil
	}
	values, origins, err := s.transport.policy.read(s.cfg.Store, s.transport.names)
	switch {
	case err != nil && (s.current == nil || errors.Is(err, ErrSecret)):
		return nil, err
	case err != nil: // NATS is unavailable, which is no fault of the destination
	case !s.current.madeFrom(values, origins):
		next, err := s.bind(values, origins)
		if err != nil {
			return nil, err
		}
		s.current = next
	}
	s.loadedAt = s.now()
	return s.current, nil
}

// bind puts the secrets' values into the URL, the headers and the credentials.
func (s *Sender) bind(values secrets, origins map[string][]string) (*resolved, error) {
	bound := boundTransport{transport: s.transport.transport, names: s.transport.names, origins: origins}
	r := &resolved{
		values:  values,
		origins: origins,
		client:  bound.client(),
		header:  map[string]string{},
		hidden:  slices.Collect(maps.Values(values)),
	}
	template := s.cfg.URL
	if !s.transport.policy.Trusted { // a webhooks file's variables are substituted as text
		template = escapeSecrets(template, values)
	}
	var err error
	r.endpoint, err = newEndpoint(template, s.format.Path, slices.Sorted(maps.Keys(s.cfg.Params)), values)
	if err != nil {
		return nil, err
	}
	if err := bound.check(r.endpoint.url); err != nil {
		return nil, err
	}
	if user := r.endpoint.url.User; user != nil {
		password, _ := user.Password()
		r.hidden = append(r.hidden, user.Username()+":"+password, password)
	}
	for name, text := range s.fixed {
		r.header[name] = values.expand(text)
		if !validHeaderValue(r.header[name]) {
			return nil, fmt.Errorf("%w: the value of header %s contains a control character", ErrSecret, name)
		}
		if SecretName(name) {
			r.hidden = append(r.hidden, r.header[name])
		}
	}
	login := boundTransport{transport: s.transport.transport, names: References(s.cfg.Credentials), origins: origins}
	access := &Access{Credentials: values.expand(s.cfg.Credentials), Client: login.client()}
	for _, secret := range s.cfg.Secrets {
		access.Secrets = append(access.Secrets, values.expand(secret))
	}
	r.hidden = append(r.hidden, access.Secrets...)
	r.hidden = append(r.hidden, access.Credentials)
	if r.authorize, err = s.format.Authorize(access); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSecret, err)
	}
	return r, nil
}

// Write implements [preset.Sender].
func (s *Sender) Write(ctx context.Context, batch []preset.Item) preset.Result {
	result, _ := s.exchange(ctx, batch, false)
	return result
}

// Test is Write, but also returns the start of the response body, without secrets.
func (s *Sender) Test(ctx context.Context, batch []preset.Item) (result preset.Result, body string) {
	return s.exchange(ctx, batch, true)
}

// exchange makes one request, and classifies and redacts its response. With show, it also returns the body.
func (s *Sender) exchange(ctx context.Context, batch []preset.Item, show bool) (preset.Result, string) {
	r, err := s.resolve()
	if err != nil {
		return preset.Result{Outcome: preset.Blocked, Err: err}, ""
	}
	request, err := s.newRequest(ctx, r, batch)
	if err != nil {
		return preset.Result{Outcome: preset.Rejected, Err: err}, ""
	}
	response, cut, err := s.send(ctx, r, request)
	if errors.Is(err, preset.ErrPrivate) {
		return s.private(), ""
	}
	if err != nil {
		return failure(err, s.redactor(r, request)), ""
	}
	result := s.classify(response, batch)
	if result.Outcome == preset.Delivered && len(result.Failed) == 0 && !show {
		return result, ""
	}
	redact := s.redactor(r, request)
	for i, reason := range result.Failed {
		result.Failed[i] = errors.New(printable(redact.text(reason.Error(), false), reasonMax))
	}
	if result.Outcome != preset.Delivered {
		result.Err = errors.New(printable(redact.text(refusal(response.Status, result.Err), false), reasonMax))
	}
	if !show {
		return result, ""
	}
	return result, printable(redact.text(string(response.Body), cut), shownMax)
}

func (s *Sender) newRequest(ctx context.Context, r *resolved, batch []preset.Item) (*Request, error) {
	first := batch[0]
	payload := s.payload(batch)
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, r.endpoint.fill(first.Path), bytes.NewReader(payload))
	if err != nil {
		return nil, fmt.Errorf("url: %w", errURL) // err quotes the URL, which may contain a secret
	}
	post.Header = s.header(r.header, first)
	return &Request{Request: post, ID: first.ID, Payload: payload}, nil
}

// classify returns the usual meaning of a response, as the preset corrects it. Its errors are not yet redacted.
func (s *Sender) classify(response *Response, batch []preset.Item) preset.Result {
	result := preset.Result{
		Outcome:    preset.Classify(response.Status),
		Status:     response.Status,
		RetryAfter: preset.RetryAfter(response.Header.Get("Retry-After"), s.now()),
	}
	if s.format.Classify != nil {
		s.format.Classify(response, batch, &result)
	}
	return result
}

// send returns the response, and whether its body is incomplete.
func (s *Sender) send(ctx context.Context, r *resolved, request *Request) (response *Response, cut bool, err error) {
	if err := r.authorize(ctx, request); err != nil {
		return nil, false, err
	}
	reply, err := r.client.Do(request.Request)
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = reply.Body.Close() }()
	// The status decides, even if the body breaks off.
	body, err := io.ReadAll(io.LimitReader(reply.Body, responseMax))
	cut = err != nil || len(body) == responseMax
	return &Response{Status: reply.StatusCode, Header: reply.Header, Body: body}, cut, nil
}

// redactor knows the configured secrets and those derived for one request, such
// as an access token.
func (s *Sender) redactor(r *resolved, request *Request) redactor {
	hidden := slices.Clone(r.hidden)
	for _, name := range s.format.SecretHeaders {
		hidden = append(hidden, request.Header.Get(name))
	}
	return newRedactor(hidden)
}

// refusal describes a status, with the preset's reason if it gave one.
func refusal(status int, reason error) string {
	text := strings.TrimSpace(fmt.Sprintf("the destination responded %d %s", status, http.StatusText(status)))
	switch {
	case status/100 == 3:
		return text + ": redirects are not followed; correct the URL"
	case reason != nil:
		return text + ": " + reason.Error()
	default:
		return text
	}
}

// private is the result of a request that the guard refused. It does not name the address, which would reveal
// how internal names resolve.
func (s *Sender) private() preset.Result {
	remedy := "`usher serve --destination-allow-private HOST:PORT`"
	if s.transport.policy.Trusted {
		remedy = "--allow-private"
	}
	return preset.Result{Outcome: preset.Blocked, Err: fmt.Errorf("%w; allow it with %s", preset.ErrPrivate, remedy)}
}

// failure classifies a request without a response. The error is rebuilt from
// redacted text, so that unwrapping it cannot reach a secret.
func failure(err error, redact redactor) preset.Result {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // without the URL
	}
	out := &redactedError{text: printable(redact.text(err.Error(), false), reasonMax)}
	for _, kind := range []error{ErrSecret, context.Canceled, context.DeadlineExceeded} {
		if out.kind == nil && errors.Is(err, kind) {
			out.kind = kind
		}
	}
	if errors.Is(out, ErrSecret) {
		return preset.Result{Outcome: preset.Blocked, Err: out}
	}
	network, ok := errors.AsType[*net.OpError](err)
	return preset.Result{Outcome: preset.Retry, Err: out, Unsent: ok && network.Op == "dial"}
}

type redactedError struct {
	text string
	kind error
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.kind }
