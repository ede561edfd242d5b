package console

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"sync"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cmd/usher/web"
)

// Config says what a console is of, and what it may do.
type Config struct {
	Node *node.Node
	Log  *slog.Logger
	// Port is where the console is reached. Browsers give a cookie to every port
	// of a machine, so it names the cookie.
	Port string
	// Open lets everybody who may look without an account change audiences, too.
	Open bool
	// RequireAuth treats no request as local: without an account the console is closed.
	RequireAuth bool
}

// Console is the console of one node. It is safe for concurrent use.
type Console struct {
	Config
	node    *node.Node
	enter   *entrance
	answers http.Handler
	end     context.CancelFunc
	running sync.WaitGroup
}

// New begins to look at the installation, until Close.
func New(cfg Config) *Console {
	n, log := cfg.Node, cfg.Log
	d := &Console{Config: cfg, node: n, enter: newEntrance(n.Conn().Accounts().List, &cfg)}
	var ctx context.Context
	ctx, d.end = context.WithCancel(context.Background())
	p := newPulse(n, log)
	d.running.Go(func() { p.run(ctx) })
	d.running.Go(func() { p.listen(ctx) })
	mux := http.NewServeMux()
	mux.Handle("/", strict(web.Pages("console.html")))
	for pattern, answer := range map[string]http.HandlerFunc{
		"GET /console/live":           web.Compressed(p.watch(ctx)),
		"GET /console/audiences":      web.Compressed(answering(p.find)),
		"GET /console/definition":     answering(d.definition),
		"POST /console/check":         answering(d.check),
		"GET /console/session":        answering(d.enter.who),
		"POST /console/session":       d.enter.enter,
		"DELETE /console/session":     d.enter.leave,
		"GET /console/words":          answering(vocabulary),
		"GET /console/recipes":        answering(cookbook),
		"POST /console/change/apply":  d.apply,
		"POST /console/change/delete": d.remove,
	} {
		mux.Handle(pattern, answer)
	}
	mux.Handle("/console/v1/", http.StripPrefix("/console", n.Operators())) // the questions that any client may ask
	d.answers = d.enter.guarded(mux)
	return d
}

// Close ends the looking, and tells the browsers that watch.
func (d *Console) Close() {
	d.end()
	d.running.Wait()
}

// ServeHTTP answers with the page at "/", and with what it asks for.
func (d *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) { d.answers.ServeHTTP(w, r) }

// strict has the browser refuse what would make text from events into a page.
func strict(pages http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Add("Content-Security-Policy", "require-trusted-types-for 'script'; trusted-types svelte-trusted-html")
		w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
		pages.ServeHTTP(w, r)
	})
}

// errAsked is returned for a question that makes no sense.
var errAsked = errors.New("invalid request")

// answering writes what a question returns as JSON.
func answering(answer func(r *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		found, err := answer(r)
		switch {
		case errors.Is(err, actors.ErrAudience):
			refuse(w, http.StatusNotFound, err.Error())
		case errors.Is(err, errAsked):
			refuse(w, http.StatusBadRequest, err.Error())
		case err != nil:
			refuse(w, http.StatusServiceUnavailable, err.Error())
		default:
			write(w, http.StatusOK, found)
		}
	}
}

func refuse(w http.ResponseWriter, status int, why string) {
	write(w, status, map[string]string{"message": why})
}

func write(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the browser has gone
}
