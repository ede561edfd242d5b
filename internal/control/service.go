// Package control is the one write path for an installation's configuration. The CLI, the
// console, the HTTP API and "usher serve --audiences" all change definitions, resources,
// write keys, accounts and tokens through a [Service], which records each change in the
// audit log.
//
// The caller has checked the actor's credential. The service checks only what depends on a plan: see [Service.Authorize].
//
// Resources (resource-KIND.NAME) and the audit log (a ring, audit.SLOT) are records in the definitions
// bucket, which operators may write and backups include. A node moves the last version of a deleted resource
// to retired-KIND.NAME, so that listings do not grow with age. A new mirror starts before any revision of
// its audience whose transitions are not all stored, so it gets all of them or none.
package control

import (
	"cmp"
	"log/slog"

	"github.com/usher-audiences/usher/bus"
)

// Via is the interface through which a change was made.
type Via string

// The interfaces.
const (
	ViaCLI     Via = "cli"
	ViaConsole Via = "console"
	ViaAPI     Via = "api"
	ViaServe   Via = "serve" // a node's start-up definitions
	ViaNATS    Via = "nats"  // a request sent directly to a node
)

// Actor identifies who makes a change.
type Actor struct {
	Name string `json:"name" doc:"The account, token, operating system user or node. Empty if no credential was required."`
	Kind string `json:"kind,omitempty" doc:"The kind of credential, such as account or token."`
	Via  Via    `json:"via" enum:"cli,console,api,serve,nats"`
}

// Config configures a [Service]. The zero value has no resource kinds and does not log.
type Config struct {
	Kinds Kinds
	// Logger receives each audit record, and a warning when bookkeeping fails after a
	// change was stored.
	Logger *slog.Logger
}

// Service changes an installation. It holds no state of its own and is safe for
// concurrent use. It needs a node's or an operator's NATS permissions.
type Service struct {
	conn  *bus.Conn
	kinds Kinds
	log   *slog.Logger
}

// New returns the service for the installation behind conn.
func New(conn *bus.Conn, cfg Config) *Service {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	return &Service{conn: conn, kinds: cfg.Kinds, log: cfg.Logger}
}

// Conn returns the service's connection, for reading.
func (s *Service) Conn() *bus.Conn { return s.conn }

// Kinds returns the kinds of resource that the service stores.
func (s *Service) Kinds() Kinds { return s.kinds }
