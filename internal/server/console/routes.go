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
func (con *Console) routeTable(ctx context.Context, mon *monitor) []route {
	operators := con.node.Operators().ServeHTTP
	table := []route{
		{"GET /healthz", auth.Public, operators},
		{"GET /readyz", auth.Public, operators},
		{"GET /metrics", auth.Public, operators},
		{"GET /console/session", auth.Public, con.signInRoute(con.currentUser)},
		{"POST /console/session", auth.Public, con.signInRoute(con.signIn)},
		{"GET /console/oidc/login", auth.Public, con.beginOIDC},
		{"GET " + sso.CallbackPath, auth.Public, con.finishOIDC},
		{"DELETE /console/session", auth.Read, con.signOut},
		{"GET /console/live", auth.Read, web.Compressed(mon.watch(ctx))},
		{"GET /console/audiences", auth.Read, web.Compressed(jsonHandler(mon.find))},
		{"GET /console/definition", auth.Read, jsonHandler(con.definition)},
		{"POST /console/check", auth.Read, jsonHandler(con.check)},
		{"POST /console/recorded", auth.Read, jsonHandler(con.checkRecorded)},
		{"GET /console/words", auth.Read, jsonHandler(vocabulary)},
		{"GET /console/recipes", auth.Read, jsonHandler(listRecipes)},
		{"GET /console/traits", auth.Read, jsonHandler(con.storedTraits)},
		{"GET /console/setup", auth.Read, jsonHandler(con.describeSetup)},
		{"POST /console/setup", auth.Edit, con.setUp},
		{"POST /console/change/apply", auth.Edit, con.apply},
		{"POST /console/change/delete", auth.Edit, con.remove},
		{ofrep.BulkRoute, auth.Lookup, con.serveFlags},
		{ofrep.SingleRoute, auth.Lookup, con.serveFlags},
	}
	for _, r := range con.API.Routes() {
		method, path, _ := strings.Cut(r.Pattern, " ")
		table = append(table,
			route{r.Pattern, r.Scope, con.API.ServeHTTP},
			route{method + " /console" + path, r.Scope, http.StripPrefix("/console", con.API).ServeHTTP})
	}
	return table
}

// serveFlags serves OFREP with all audiences and attributes of any user.
func (con *Console) serveFlags(w http.ResponseWriter, r *http.Request) {
	ofrep.Serve(w, r, func(ctx context.Context, target ofrep.Target) (*ofrep.Flags, error) {
		if target.Consistent {
			return con.node.ConsistentFlags(ctx, target.Key)
		}
		return con.node.Flags(ctx, target.Key)
	})
}

// mount puts every route behind the guard.
func (con *Console) mount(table []route) {
	con.mux, con.pages = http.NewServeMux(), withStrictPolicy(web.Pages("console.html"))
	for _, entry := range table {
		con.routes = append(con.routes, auth.Route{Pattern: entry.pattern, Scope: entry.scope})
		con.mux.HandleFunc(entry.pattern, func(w http.ResponseWriter, r *http.Request) { con.guard(w, r, entry.scope, entry.handler) })
	}
}

// Routes returns every route with the scope that it requires.
func (con *Console) Routes() []auth.Route { return slices.Clone(con.routes) }

// ServeHTTP serves the console's pages, the HTTP API, health checks and metrics.
func (con *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch _, pattern := con.mux.Handler(r); {
	case pattern != "":
		con.mux.ServeHTTP(w, r)
	case strings.HasPrefix(r.URL.Path, "/v1/") || strings.HasPrefix(r.URL.Path, "/console/") || isOFREP(r):
		con.guard(w, r, auth.Lookup, http.HandlerFunc(con.noRoute))
	default:
		con.servePage(w, r)
	}
}

func (con *Console) noRoute(w http.ResponseWriter, r *http.Request) {
	deny(w, r, api.NoRoute(w, r, con.mux))
}

// servePage serves the static files, which hold no data, or explains why the console is
// closed. During an outage the page loads and reports it.
func (con *Console) servePage(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
	if policy, err := con.policy.Read(r.Context()); err == nil {
		if why := con.closedTo(r, policy); why != "" {
			http.Error(w, why, http.StatusForbidden)
			return
		}
	}
	con.pages.ServeHTTP(w, r)
}
