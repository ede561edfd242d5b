package feed_test

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/server/feed"
	"github.com/usher-audiences/usher/ushertest"
)

const (
	somebody = "5c1f9a56-6a71-4a2c-9d59-1f0f6a3b2d10" // as event SDKs make them
	cart     = "audience: cart\nwhen: {event: Product Added, since: {event: Order Completed}}\n"
)

const secret = "of the site's backend, and long enough"

// site is an installation with a feed in front of it.
type site struct {
	*ushertest.Installation
	t      *testing.T
	feed   *feed.Feed
	url    string
	client *http.Client
}

func start(t *testing.T) *site {
	t.Helper()
	return startWith(t, httptest.NewServer)
}

// startWith puts the feed behind the server that serve starts.
func startWith(t *testing.T, serve func(http.Handler) *httptest.Server) *site {
	t.Helper()
	i := ushertest.Start(t)
	i.Apply(cart)
	nc, err := nats.Connect(i.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return serveFeed(t, i, nc, serve)
}

func (s *site) track(event, user, anonymous string) {
	s.t.Helper()
	if err := s.Client.Publish(s.t.Context(), usher.Event{Event: event, UserID: user, AnonymousID: anonymous}); err != nil {
		s.t.Fatal(err)
	}
}

// message is one server-sent event.
type message struct{ event, id, data string }

// page is a browser with an open stream.
type page struct {
	t     *testing.T
	body  *bufio.Scanner
	close func()
}

// token asks for the token of an anonymous visitor; its status is wanted.
func (s *site) token(id string, want int) string {
	s.t.Helper()
	answer, err := s.client.Post(s.url+"/v1/me/token", "text/plain", strings.NewReader(`{"anonymousId": "`+id+`"}`))
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = answer.Body.Close() }()
	var got struct{ Token string }
	if err := json.NewDecoder(answer.Body).Decode(&got); err != nil || answer.StatusCode != want {
		s.t.Fatalf("got status %d, want %d: %v", answer.StatusCode, want, err)
	}
	return got.Token
}

// listen opens a stream; its status is wanted.
func (s *site) listen(token, last string, want int) *page {
	s.t.Helper()
	return s.listenWith(url.Values{"token": {token}}, last, want)
}

// listenWith is listen for any query.
func (s *site) listenWith(query url.Values, last string, want int) *page {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"/v1/me/stream?"+query.Encode(), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	if last != "" {
		r.Header.Set("Last-Event-ID", last)
	}
	answer, err := s.client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	closeAll := func() { cancel(); _ = answer.Body.Close() }
	s.t.Cleanup(closeAll)
	if answer.StatusCode != want {
		s.t.Fatalf("got status %d, want %d", answer.StatusCode, want)
	}
	if code, refused := map[int]string{http.StatusForbidden: "token", http.StatusServiceUnavailable: "unavailable"}[want]; refused {
		var got struct{ Code string }
		if err := json.NewDecoder(answer.Body).Decode(&got); err != nil || got.Code != code {
			s.t.Errorf("got code %q (%v), want %q", got.Code, err, code)
		}
	}
	return &page{t: s.t, body: bufio.NewScanner(answer.Body), close: closeAll}
}

// next waits for the next event.
func (p *page) next() message {
	p.t.Helper()
	var m message
	for p.body.Scan() {
		name, value, _ := strings.Cut(p.body.Text(), ": ")
		switch name {
		case "event":
			m.event = value
		case "id":
			m.id = value
		case "data":
			m.data = value
		case "":
			if m.event != "" {
				return m
			}
		}
	}
	p.t.Fatalf("the stream has ended: %v", p.body.Err())
	return message{}
}

func (p *page) want(event, audience string) message {
	p.t.Helper()
	m := p.next()
	var c feed.Change
	if err := json.Unmarshal([]byte(m.data), &c); m.event != event || err != nil || string(c.Audience) != audience {
		p.t.Fatalf("got %+v, want %s %s; %v", m, event, audience, err)
	}
	return m
}

// serveHTTP2 is a server whose connections many streams share.
func serveHTTP2(answers http.Handler) *httptest.Server {
	server := httptest.NewUnstartedServer(answers)
	server.EnableHTTP2 = true
	server.StartTLS()
	return server
}

// TestAnonymousVisitor: a visitor gets an entry and an exit, and after a reconnect the missed changes, once.
func TestAnonymousVisitor(t *testing.T) {
	t.Parallel()
	for name, serve := range map[string]func(http.Handler) *httptest.Server{
		"HTTP/1.1": httptest.NewServer, "HTTPS": httptest.NewTLSServer, "HTTP/2": serveHTTP2,
	} {
		t.Run(name, func(t *testing.T) { testAnonymousVisitor(t, startWith(t, serve)) })
	}
}

func testAnonymousVisitor(t *testing.T, s *site) {
	token := s.token(somebody, http.StatusOK)
	p := s.listen(token, "", http.StatusOK)
	if m := p.next(); m.event != "memberships" || m.data != "[]" {
		t.Fatalf("got %+v, want no memberships", m)
	}
	s.track("Product Added", "", somebody)
	last := p.want("entered", "cart")
	p.close()
	s.track("Order Completed", "", somebody)
	s.Await(usher.Exited, "cart", somebody)
	s.track("Product Added", "", somebody)
	s.Await(usher.Entered, "cart", somebody)
	p = s.listen(token, last.id, http.StatusOK)
	p.want("exited", "cart")
	p.want("entered", "cart")
	s.track("Order Completed", "", somebody)
	p.want("exited", "cart")
	p = s.listen(token, "", http.StatusOK)
	if m := p.next(); m.data != "[]" {
		t.Errorf("got %+v, want no memberships", m)
	}
}

// TestNobodyHearsOfSomebodyElse gives tokens that must not open a user's stream.
func TestNobodyHearsOfSomebodyElse(t *testing.T) {
	t.Parallel()
	const user = "u_42 with a long id"
	s := start(t)
	s.track("Product Added", user, "")
	s.Await(usher.Entered, "cart", user)
	sign := func(secret string, until time.Duration) string {
		t.Helper()
		token, err := usher.SignVisitor(secret, user, time.Now().Add(until))
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	good := sign(secret, time.Hour)
	p := s.listen(good, "", http.StatusOK)
	if m := p.next(); m.event != "memberships" || !strings.Contains(m.data, `"audience":"cart"`) {
		t.Errorf("got %+v, want the membership", m)
	}
	s.token("short", http.StatusForbidden) // it could be guessed
	for _, token := range []string{"", "nonsense", sign(secret, -time.Minute), sign("a guess", time.Hour), good[:len(good)-2]} {
		s.listen(token, "", http.StatusForbidden)
	}
}

// TestScriptIsSmall: as docs/browser.md promises.
func TestScriptIsSmall(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	new(feed.Feed).ServeScript(w, nil)
	if size := w.Body.Len(); size == 0 || size >= 6300 {
		t.Errorf("usher.js has %d bytes, want fewer than 6,300", size)
	}
}
