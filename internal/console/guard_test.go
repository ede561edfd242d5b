package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/usher-audiences/usher/bus"
)

// entranceFor is that of a console which some have accounts for; the password is the
// name.
func entranceFor(t *testing.T, accounts ...bus.Account) *entrance {
	t.Helper()
	for i := range accounts {
		var err error
		if accounts[i].Hash, err = bcrypt.GenerateFromPassword([]byte(accounts[i].Name), bcrypt.MinCost); err != nil {
			t.Fatal(err)
		}
		accounts[i].Created = time.UnixMilli(1)
	}
	return newEntrance(func(context.Context) ([]bus.Account, error) { return accounts, nil }, &Config{Port: "1", Open: true})
}

// TestGuard: who is on this machine comes in, by this machine's own name.
func TestGuard(t *testing.T) {
	t.Parallel()
	answers := entranceFor(t).guarded(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }))
	for _, tt := range []struct {
		what, from, host, header string
		want                     int
	}{
		{what: "a browser here", from: "127.0.0.1:5", host: "127.0.0.1:8081", want: http.StatusOK},
		{what: "by name", from: "[::1]:5", host: "localhost:8081", want: http.StatusOK},
		{what: "by IPv6", from: "[::1]:5", host: "[::1]:8081", want: http.StatusOK},
		{what: "another machine", from: "10.0.0.7:5", host: "127.0.0.1:8081", want: http.StatusForbidden},
		{what: "a name that was pointed here", from: "127.0.0.1:5", host: "shop.example.com:8081", want: http.StatusForbidden},
		{what: "a name that begins like this machine", from: "127.0.0.1:5", host: "127.0.0.1.example.com", want: http.StatusForbidden},
		{what: "through a proxy", from: "127.0.0.1:5", host: "127.0.0.1:8081", header: "X-Forwarded-For", want: http.StatusForbidden},
		{what: "through another", from: "127.0.0.1:5", host: "localhost", header: "Forwarded", want: http.StatusForbidden},
		{what: "without a name", from: "127.0.0.1:5", want: http.StatusForbidden},
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr, r.Host = tt.from, tt.host
		if tt.header != "" {
			r.Header.Set(tt.header, "10.0.0.7")
		}
		w := httptest.NewRecorder()
		if answers.ServeHTTP(w, r); w.Code != tt.want {
			t.Errorf("%s: got %d, want %d", tt.what, w.Code, tt.want)
		}
	}
}

// asked is one request, and what it is answered.
type asked struct {
	method, path, body string
	cookie, token      string
	header             map[string]string
	want               int
}

func (a *asked) ask(t *testing.T, answers http.Handler) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(a.method, a.path, strings.NewReader(a.body))
	r.RemoteAddr, r.Host = "127.0.0.1:5", "127.0.0.1:8081"
	r.Header.Set("Cookie", "usher_1="+a.cookie)
	r.Header.Set(tokenHeader, a.token)
	for name, value := range a.header {
		r.Header.Set(name, value)
		if name == "Host" {
			r.Host = value
		}
	}
	w := httptest.NewRecorder()
	if answers.ServeHTTP(w, r); w.Code != a.want {
		t.Errorf("%s %s with %v: got %d %s, want %d", a.method, a.path, a.header, w.Code, w.Body, a.want)
	}
	return w
}

// TestRoles: with accounts everybody signs in; who reads changes nothing, and who
// edits does so from a page of this node alone.
func TestRoles(t *testing.T) {
	t.Parallel()
	e := entranceFor(t, bus.Account{Name: "reader"}, bus.Account{Name: "editor", Editor: true})
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /console/session", answering(e.who))
	mux.HandleFunc("POST /console/session", e.enter)
	mux.HandleFunc("DELETE /console/session", e.leave)
	answers := e.guarded(mux)
	const change, enter, question = "/console/change/apply", "/console/session", "/console/v1/explain"
	for _, a := range []asked{
		{method: "GET", path: "/", want: 200},
		{method: "GET", path: "/console/person", want: 401},
		{method: "POST", path: change, want: 401},
		{method: "POST", path: question, want: 401},
		{method: "POST", path: enter, body: `{"name": "editor", "password": "reader"}`, want: 401},
		{method: "POST", path: enter, body: `{"name": "nobody", "password": "reader"}`, want: 401},
		{method: "POST", path: enter, body: `{`, want: 400},
		{method: "POST", path: enter, body: `{"name": "editor", "password": "editor"}`, header: map[string]string{"Origin": "https://evil.example"}, want: 403},
		{method: "GET", path: "/", header: map[string]string{"Host": "usher.example"}, want: 403},
		{method: "GET", path: "/", header: map[string]string{"Host": "usher.example", "X-Forwarded-Proto": "https"}, want: 200},
	} {
		a.ask(t, answers)
	}
	for _, name := range []string{"reader", "editor"} {
		in := asked{method: "POST", path: enter, body: `{"name": "` + name + `", "password": "` + name + `"}`, want: 204}
		cookie := in.ask(t, answers).Result().Cookies()[0]
		if !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || cookie.Secure {
			t.Errorf("over HTTP the cookie is %v", cookie)
		}
		who := asked{method: "GET", path: enter, cookie: cookie.Value, want: 200}
		_, rest, _ := strings.Cut(who.ask(t, answers).Body.String(), `"token":"`)
		token, _, _ := strings.Cut(rest, `"`)
		changes := map[string]int{"reader": 403, "editor": 200}[name]
		for _, a := range []asked{
			{method: "GET", path: "/console/person", want: 200},
			{method: "POST", path: question, want: 200}, // it changes nothing
			{method: "POST", path: question, header: map[string]string{"Sec-Fetch-Site": "cross-site"}, want: 403},
			{method: "POST", path: change, token: token, want: changes},
			{method: "POST", path: change, want: 403},
			{method: "POST", path: change, token: "x" + token, want: 403},
			{method: "POST", path: change, token: token, header: map[string]string{"Sec-Fetch-Site": "cross-site"}, want: 403},
			{method: "POST", path: change, token: token, header: map[string]string{"Origin": "http://127.0.0.1:9999"}, want: 403},
			{method: "DELETE", path: enter, want: 403},
			{method: "DELETE", path: enter, token: token, want: 204},
			{method: "GET", path: "/console/person", want: 401},
		} {
			a.cookie = cookie.Value
			a.ask(t, answers)
		}
	}
}

// TestSessionsEnd: with the account, with a new password, and after a day's work.
func TestSessionsEnd(t *testing.T) {
	t.Parallel()
	e := entranceFor(t, bus.Account{Name: "ann"})
	accounts, err := e.known(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	admit := func() *http.Request {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
		if err := e.admit(w, r, &accounts[0]); err != nil {
			t.Fatal(err)
		}
		r.AddCookie(w.Result().Cookies()[0])
		return r
	}
	r := admit()
	if v := e.visitor(r, accounts); !v.In || v.Name != "ann" {
		t.Errorf("who signed in is %+v", v)
	}
	if v := e.visitor(r, []bus.Account{{Name: "ben"}}); v.In {
		t.Errorf("without the account: %+v", v)
	}
	if v := e.visitor(r, []bus.Account{{Name: "ann", Created: time.UnixMilli(2)}}); v.In {
		t.Errorf("after a new password: %+v", v)
	}
	e.sessions.Lifetime = -time.Second
	if v := e.visitor(admit(), accounts); v.In {
		t.Errorf("after the time is over: %+v", v)
	}
}
