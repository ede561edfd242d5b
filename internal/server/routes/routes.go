// Package routes assembles the HTTP API that `usher serve` offers. Its test generates
// docs/openapi.yaml.
package routes

import (
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
)

// Config holds the handlers' dependencies. The zero value gives an API that only describes itself, so a
// registration must not use these fields before a request arrives.
type Config struct {
	Node *node.Node
}

// New returns every route below /v1. It must be served behind a guard that enforces
// [api.API.Routes].
func New(c Config) *api.API {
	a := api.New()
	c.Node.AddRoutes(a)
	addExport(a, c.Node)
	addLift(a, c.Node)
	addControl(a, c.Node)
	return a
}
