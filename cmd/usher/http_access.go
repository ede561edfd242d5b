package main

import (
	"net/http"

	"github.com/usher-audiences/usher/internal/api"
	webconsole "github.com/usher-audiences/usher/internal/console"
)

// withConsole adds the profiles in operators to the console's routes. Private says that
// the address is a loopback one.
func withConsole(operators http.Handler, console *webconsole.Console, private bool) http.Handler {
	console.Loopback = private
	mux := http.NewServeMux()
	mux.Handle("/", console)
	mux.HandleFunc("/debug/pprof/", func(w http.ResponseWriter, r *http.Request) {
		if console.RequireAuth || !webconsole.Here(r) {
			api.WriteError(w, api.Errorf(http.StatusForbidden, api.CodeForbidden, "profiles are served only to direct local requests, and never with --require-auth"))
			return
		}
		operators.ServeHTTP(w, r)
	})
	return mux
}
