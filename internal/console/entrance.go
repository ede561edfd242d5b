package console

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/alexedwards/scs/v2"
	"github.com/alexedwards/scs/v2/memstore"

	"github.com/usher-audiences/usher/bus"
)

const (
	// signedInFor is how long somebody stays signed in: a day's work.
	signedInFor = 12 * time.Hour
	// knownFor is how long an account that was removed may still be let in.
	knownFor = 2 * time.Second
)

// visitor is who has the page open, as the page is told.
type visitor struct {
	Accounts bool     `json:"accounts"` // somebody has one, so that all sign in
	In       bool     `json:"in"`
	Name     string   `json:"name,omitempty"`
	Editor   bool     `json:"editor"`
	Editors  []string `json:"editors,omitempty"` // whom to ask, for who may not change anything
	Token    string   `json:"token,omitempty"`   // to be sent with what changes something
}

// entrance knows who may look, and who may change something. Who is signed in it
// forgets with the node.
type entrance struct {
	list     func(context.Context) ([]bus.Account, error)
	open     bool   // without accounts everybody here may change audiences
	token    string // of those who need not sign in
	cookie   string
	sessions *scs.SessionManager
	attempts *attempts

	requireAuth bool

	mu   sync.Mutex
	all  []bus.Account // nil before they were read once
	read time.Time
}

func newEntrance(list func(context.Context) ([]bus.Account, error), cfg *Config) *entrance {
	e := &entrance{
		list: list, open: cfg.Open, token: rand.Text(), cookie: "usher_" + cfg.Port,
		attempts: newAttempts(), requireAuth: cfg.RequireAuth,
	}
	// Not by scs.New: its store is swept by a goroutine that cannot be ended without a
	// race. One entry stays for each time that somebody signed in, until the node ends.
	e.sessions = &scs.SessionManager{
		Lifetime: signedInFor, Codec: scs.GobCodec{}, Store: memstore.NewWithCleanupInterval(0), HashTokenInStore: true,
	}
	return e
}

// known returns the accounts. Where they cannot be read at the moment, it is those
// that there were.
func (e *entrance) known(ctx context.Context) ([]bus.Account, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.read) < knownFor {
		return e.all, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), knownFor) // the result is shared
	defer cancel()
	all, err := e.list(ctx)
	if err != nil && e.all == nil {
		return nil, err
	}
	if err == nil {
		e.all = all
	}
	e.read = time.Now()
	return e.all, nil
}

// visitor returns who asks.
func (e *entrance) visitor(r *http.Request, accounts []bus.Account) *visitor {
	if len(accounts) == 0 {
		return &visitor{In: !e.requireAuth && Here(r), Editor: e.open, Token: e.token}
	}
	v := &visitor{Accounts: true}
	ctx, err := e.session(r)
	if err != nil {
		return v
	}
	name, made := e.sessions.GetString(ctx, "name"), e.sessions.GetInt64(ctx, "made")
	for i := range accounts {
		if a := &accounts[i]; a.Name == name && a.Created.UnixMilli() == made {
			v.In, v.Name, v.Editor, v.Token = true, name, a.Editor, e.sessions.GetString(ctx, "token")
		}
	}
	for i := range accounts {
		if v.In && !v.Editor && accounts[i].Editor {
			v.Editors = append(v.Editors, accounts[i].Name)
		}
	}
	return v
}

// session returns a context with what is known of a browser; nothing if it is new.
func (e *entrance) session(r *http.Request) (context.Context, error) {
	token := ""
	if cookie, err := r.Cookie(e.cookie); err == nil {
		token = cookie.Value
	}
	return e.sessions.Load(r.Context(), token)
}

// attend ends a stream when who listens is signed in no longer.
func (e *entrance) attend(ctx context.Context, r *http.Request, end context.CancelFunc) {
	look := time.NewTicker(knownFor)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
		if accounts, err := e.known(ctx); err == nil && !e.visitor(r, accounts).In {
			end()
			return
		}
	}
}

func (e *entrance) who(r *http.Request) (any, error) { return visitorOf(r.Context()), nil }

// enter signs somebody in.
func (e *entrance) enter(w http.ResponseWriter, r *http.Request) {
	var shown struct{ Name, Password string }
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&shown); err != nil {
		refuse(w, http.StatusBadRequest, "the body must be a JSON object with a name and a password")
		return
	}
	accounts, err := e.known(r.Context())
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, err.Error())
		return
	}
	var account *bus.Account
	if i := slices.IndexFunc(accounts, func(a bus.Account) bool { return a.Name == shown.Name }); i >= 0 {
		account = &accounts[i]
	}
	switch {
	case len(accounts) == 0:
		refuse(w, http.StatusUnauthorized, "no account exists: create one with `usher accounts create NAME`")
		return
	case !e.attempts.allow(shown.Name, account, time.Now()):
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusTooManyRequests, "too many sign-in attempts for this name: wait a few seconds")
		return
	case !e.attempts.matches(r.Context(), account, &accounts[0], shown.Password):
		refuse(w, http.StatusUnauthorized, "no account has this name and password")
		return
	}
	if err := e.admit(w, r, account); err != nil {
		refuse(w, http.StatusInternalServerError, err.Error())
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (e *entrance) admit(w http.ResponseWriter, r *http.Request, a *bus.Account) error {
	ctx, err := e.sessions.Load(r.Context(), "")
	if err != nil {
		return fmt.Errorf("sign in: %w", err)
	}
	e.sessions.Put(ctx, "name", a.Name)
	e.sessions.Put(ctx, "made", a.Created.UnixMilli())
	e.sessions.Put(ctx, "token", rand.Text())
	token, until, err := e.sessions.Commit(ctx)
	if err != nil {
		return fmt.Errorf("sign in: %w", err)
	}
	http.SetCookie(w, e.crumb(r, token, until))
	return nil
}

func (e *entrance) crumb(r *http.Request, value string, until time.Time) *http.Cookie {
	return &http.Cookie{Name: e.cookie, Value: value, Path: "/", Expires: until, HttpOnly: true, Secure: encrypted(r), SameSite: http.SameSiteStrictMode}
}

// leave signs somebody out.
func (e *entrance) leave(w http.ResponseWriter, r *http.Request) {
	ctx, err := e.session(r)
	if err == nil {
		err = e.sessions.Destroy(ctx)
	}
	if err != nil {
		refuse(w, http.StatusInternalServerError, err.Error())
		return
	}
	http.SetCookie(w, e.crumb(r, "", time.Unix(1, 0)))
	w.WriteHeader(http.StatusNoContent)
}
