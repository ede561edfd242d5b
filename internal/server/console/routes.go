package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/api/ofrep"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/control/auth/sso"
	"github.com/usher-audiences/usher/internal/server/web"
)

// route is an entry of the route table. Nothing else is served, except the static pages.
type route struct {
	pattern string
	scope   auth.Scope
	handler http.HandlerFunc
}

// routeTable lists everything that the console's address serves.
func (d *Console) routeTable(ctx context.Context, p *pulse) []route {
	operators := d.node.Operators().ServeHTTP
	table := []route{
		{"GET /healthz", auth.Public, operators},
		{"GET /readyz", auth.Public, operators},
		{"GET /metrics", auth.Public, operators},
		{"GET /console/session", auth.Public, d.signInRoute(d.currentUser)},
		{"POST /console/session", auth.Public, d.signInRoute(d.signIn)},
		{"GET /console/oidc/login", auth.Public, d.beginOIDC},
		{"GET " + sso.CallbackPath, auth.Public, d.finishOIDC},
		{"DELETE /console/session", auth.Read, d.signOut},
		{"GET /console/live", auth.Read, web.Compressed(p.watch(ctx))},
		{"GET /console/audiences", auth.Read, web.Compressed(answering(p.find))},
		{"GET /console/definition", auth.Read, answering(d.definition)},
		{"POST /console/check", auth.Read, answering(d.check)},
		{"GET /console/words", auth.Read, answering(vocabulary)},
		{"GET /console/recipes", auth.Read, answering(cookbook)},
		{"GET /console/setup", auth.Read, answering(d.describeSetup)},
		{"POST /console/setup", auth.Edit, d.setUp},
		{"POST /console/change/apply", auth.Edit, d.apply},
		{"POST /console/change/delete", auth.Edit, d.remove},
		{ofrep.BulkRoute, auth.Lookup, d.serveFlags},
		{ofrep.SingleRoute, auth.Lookup, d.serveFlags},
	}
	for _, r := range d.API.Routes() {
		method, path, _ := strings.Cut(r.Pattern, " ")
		table = append(table,
			route{r.Pattern, r.Scope, d.API.ServeHTTP},
			route{method + " /console" + path, r.Scope, http.StripPrefix("/console", d.API).ServeHTTP})
	}
	return table
}

// serveFlags serves OFREP with all audiences and attributes of any user.
func (d *Console) serveFlags(w http.ResponseWriter, r *http.Request) {
	ofrep.Serve(w, r, func(ctx context.Context, target ofrep.Target) (*ofrep.Flags, error) {
		return d.node.Flags(ctx, target.Key)
	})
}

// mount puts every route behind the guard.
func (d *Console) mount(table []route) {
	d.mux, d.pages = http.NewServeMux(), strict(web.Pages("console.html"))
	for _, entry := range table {
		d.routes = append(d.routes, auth.Route{Pattern: entry.pattern, Scope: entry.scope})
		d.mux.HandleFunc(entry.pattern, func(w http.ResponseWriter, r *http.Request) { d.guard(w, r, entry.scope, entry.handler) })
	}
}

// Routes returns every route with the scope that it requires.
func (d *Console) Routes() []auth.Route { return slices.Clone(d.routes) }

// ServeHTTP serves the console's pages, the HTTP API, health checks and metrics.
func (d *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch _, pattern := d.mux.Handler(r); {
	case pattern != "":
		d.mux.ServeHTTP(w, r)
	case strings.HasPrefix(r.URL.Path, "/v1/") || strings.HasPrefix(r.URL.Path, "/console/") || isOFREP(r):
		d.guard(w, r, auth.Lookup, http.HandlerFunc(d.noRoute))
	default:
		d.servePage(w, r)
	}
}

func (d *Console) noRoute(w http.ResponseWriter, r *http.Request) {
	deny(w, r, api.NoRoute(w, r, d.mux))
}

// servePage serves the static files, which hold no data, or explains why the console is
// closed. During an outage the page loads and reports it.
func (d *Console) servePage(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
	if policy, err := d.policy.Read(r.Context()); err == nil {
		if why := d.closedTo(r, policy); why != "" {
			http.Error(w, why, http.StatusForbidden)
			return
		}
	}
	d.pages.ServeHTTP(w, r)
}
