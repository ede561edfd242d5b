package gateway

import (
	_ "embed" // for the plugin
	"io"
	"net/http"
)

//go:embed plugin.js
var plugin string

// servePlugin serves the browser plugin that copies events to this gateway. It
// needs no write key: the script is the same for everybody, and a page that
// registers it must not break when its key is revoked.
func servePlugin(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "public, max-age=3600")
	_, _ = io.WriteString(w, plugin) // the client has gone
}
