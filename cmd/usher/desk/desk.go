// Package desk forwards to the console's backend.
//
// Deprecated: the console is part of the usher command. Run "usher serve --http".
package desk

import (
	"log/slog"
	"net/http"
	"strings"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/server/console"
)

// Config configures a console.
type Config struct {
	Node *node.Node
	Log  *slog.Logger
	// Port is the port of the console's address. It names the session cookie.
	Port string
	// Open lets local users change audiences while no account exists.
	Open bool
}

// Desk is the console of one node. It is safe for concurrent use.
type Desk struct {
	Config
	console *console.Console
}

// Line is one line of a rule in words.
type Line struct {
	Depth int    `json:"depth"`
	Join  string `json:"join,omitempty"` // "and" or "or", before this line
	Text  string `json:"text"`
}

// New starts a console. The caller must close it.
func New(cfg Config) *Desk {
	return &Desk{cfg, console.New(console.Config{Node: cfg.Node, Log: cfg.Log, Port: cfg.Port, Open: cfg.Open})}
}

// Close stops the console and ends its event streams.
func (d *Desk) Close() { d.console.Close() }

// ServeHTTP serves the console's page and its routes.
func (d *Desk) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if path := r.URL.Path; strings.HasPrefix(path, "/v1/") || path == "/healthz" || path == "/readyz" || path == "/metrics" {
		http.NotFound(w, r) // callers mount Node.Operators for these
		return
	}
	d.console.ServeHTTP(w, r)
}

// Here reports whether a request is direct, local and addressed to a loopback name.
func Here(r *http.Request) bool { return console.Here(r) }

// Named reports whether a request is addressed to a loopback name.
func Named(r *http.Request) bool { return console.Named(r) }
