package gateway

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/tracker/snowplow"
	"github.com/usher-audiences/usher/internal/tracker/useragent"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Log stores events; a *[bus.Conn] does.
type Log interface {
	// Ingest returns when all events are stored, or with an error when ctx ends. It may store an event twice.
	Ingest(ctx context.Context, events []bus.Event) error
}

// Config configures a gateway.
type Config struct {
	Log  Log
	Keys Keys // default: [NewAnyKey]
	// Addresses stores visitors' IP addresses as context.ip: those that SDKs send, and the source address of
	// events with a public key. Without it, no address is stored.
	Addresses bool
	// CountryHeader names the header in which a proxy sends the visitor's country, such as CF-IPCountry. It fills
	// a missing context.location.country in calls with a public key.
	CountryHeader string
	Logger        *slog.Logger // default: none
	// PublicURL is the URL, with any path prefix, at which clients reach the gateway.
	// SDK settings point to it. By default it is derived from each request and its
	// X-Forwarded headers.
	PublicURL    *url.URL
	Placeholders Placeholders // default: the default list
	Observer     Observer     // default: none
}

// Placeholders supplies the ids that the gateway treats as missing.
type Placeholders interface {
	// Placeholders returns the current list. It is called once per request.
	Placeholders() membership.Placeholders
}

// Gateway serves the event SDKs' HTTP APIs. It is safe for concurrent use.
type Gateway struct {
	cfg         Config
	log         *slog.Logger
	routes      *http.ServeMux
	bodies      bodyBudget
	decoder     *rules.RuleSet
	rates       rateLimiter
	agents      useragent.Cache
	parseBudget *rate.Limiter
	zones       knownZones
}

// New returns a gateway.
func New(cfg Config) (*Gateway, error) {
	if cfg.Keys == nil {
		cfg.Keys = NewAnyKey()
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	decoder, err := rules.Compile(0, nil)
	if err != nil {
		return nil, err
	}
	g := &Gateway{cfg: cfg, log: cfg.Logger, routes: http.NewServeMux(), decoder: decoder, parseBudget: newParseBudget()}
	g.addEvents()
	g.addSnowplow()
	g.addSettings()
	g.routes.HandleFunc("GET /v1/plugin.js", servePlugin)
	return g, nil
}

// HandlerFunc handles a request with a valid write key.
type HandlerFunc func(w http.ResponseWriter, r *http.Request, key Key)

// Handle adds a route; see the package documentation. Call it before the gateway serves. The write key must
// be in the headers or the URL, not in the body.
func (g *Gateway) Handle(pattern string, handler HandlerFunc) {
	g.routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if key, ok := g.admit(w, r, sentKey(r)); ok {
			handler(w, r, key)
		}
	})
}

// ServeHTTP handles one request.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if g.cfg.Observer != nil {
		rec, start := &recorder{ResponseWriter: w, report: Report{Status: http.StatusOK}}, time.Now()
		defer func() {
			rec.report.Duration = time.Since(start)
			g.cfg.Observer.Observe(&rec.report)
		}()
		w = rec
	}
	defer g.recoverPanic(w)
	if allowOrigin(w, r) {
		return
	}
	r = withoutPrefix(r)
	if _, pattern := g.routes.Handler(r); pattern == "" {
		g.notFound(w, r)
		return
	}
	g.routes.ServeHTTP(w, r)
}

// recoverPanic responds with 500 after a panic, so that the SDK retries. The recovery of net/http would log
// the visitor's address.
func (g *Gateway) recoverPanic(w http.ResponseWriter) {
	switch cause := recover(); cause {
	case nil:
	case http.ErrAbortHandler:
		panic(cause)
	default:
		g.log.Error("request handler panicked", "cause", cause, "stack", string(debug.Stack()))
		Refuse(w, http.StatusInternalServerError, codeUnavailable, "internal error: retry later")
	}
}

// notFound responds to a request without a route. Events sent there are lost, so the message says what is
// wrong.
func (g *Gateway) notFound(w http.ResponseWriter, r *http.Request) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		other := r.Clone(r.Context())
		other.Method = method
		if _, pattern := g.routes.Handler(other); pattern != "" {
			w.Header().Set("Allow", method+", OPTIONS")
			Refuse(w, http.StatusMethodNotAllowed, codeNotFound, "method not allowed: use "+method+" for "+r.URL.Path)
			return
		}
	}
	if isStrayTracker(r.URL) { // the message leaves out the path, which may hold a secret key
		Refuse(w, http.StatusBadRequest, codeNotFound, "no such route: a Snowplow tracker must use POST and its default path, "+snowplow.Path)
		return
	}
	Refuse(w, http.StatusNotFound, codeNotFound, "no route for "+r.URL.Path+": send events to /v1/batch, /v1/track or another call type")
}

// Admits returns a function that rechecks an admitted request's write key. It reports true if the key is
// still valid, or cannot be checked at the moment.
func (g *Gateway) Admits(r *http.Request) func(context.Context) bool {
	sent := strings.Clone(sentKey(r))
	return func(ctx context.Context) bool {
		_, err := g.cfg.Keys.Check(ctx, sent)
		return !errors.Is(err, ErrKey)
	}
}

// admit checks a write key, and sends the error response if it is refused.
func (g *Gateway) admit(w http.ResponseWriter, r *http.Request, sent string) (Key, bool) {
	key, err := g.cfg.Keys.Check(r.Context(), sent)
	if err == nil {
		reportOf(w).Key = key.Name
	}
	switch {
	case errors.Is(err, ErrKey):
		Refuse(w, http.StatusUnauthorized, codeKey, ErrKey.Error())
	case err != nil:
		// Never 401, which makes an SDK drop its events.
		g.log.Warn("cannot verify a write key", "err", err)
		Refuse(w, http.StatusServiceUnavailable, codeUnavailable, "the write key could not be verified: retry later")
	case !allowsOrigin(&key, r.Header.Get("Origin")):
		Refuse(w, http.StatusForbidden, codeOrigin, "this write key does not allow requests from this origin")
	default:
		return key, true
	}
	return Key{}, false
}

// roots returns the first segments of all routes that are served below a prefix.
func roots() []string {
	return []string{"/v1/", "/api/s/", "/sourceConfig/", path.Dir(snowplow.Path) + "/"}
}

// prefixKey is the context key of the prefix that was stripped from a request's path.
type prefixKey struct{}

// withoutPrefix strips any prefix and trailing slash from the path. SDKs add the slash, and sites mount a
// gateway below their own path.
func withoutPrefix(r *http.Request) *http.Request {
	full, at := strings.TrimRight(r.URL.Path, "/")+"/", 0
	for _, root := range roots() {
		at = max(at, strings.LastIndex(full, root))
	}
	if i := strings.LastIndex(full, "/ofrep/v1/evaluate/"); i >= 0 { // it contains a root, and so may a flag's key
		at = i
	}
	short := r.WithContext(context.WithValue(r.Context(), prefixKey{}, full[:at]))
	u := *r.URL
	u.Path, u.RawPath = path.Clean(full[at:]), ""
	short.URL = &u
	return short
}

// requestTimeout bounds a request, including reading its body. Most SDKs time out after 10 s, and some never
// do.
const requestTimeout = 9 * time.Second
