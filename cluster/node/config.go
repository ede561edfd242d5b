package node

import (
	"crypto/rand"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/audience"
)

// Config says what a node runs on. The zero value is the node that `usher
// serve` runs without flags.
type Config struct {
	// Name is the node's among the nodes, the same at each start. Default:
	// [InventName].
	Name string

	// Server is the NATS server inside the process. Default: it listens on
	// 127.0.0.1:4222 and keeps everything in ./usher-data.
	Server embedded.Config
	// NATS is how to reach a server or cluster elsewhere. If it is set, there
	// is no Server.
	NATS *bus.Config

	// Installation is what a new installation is to be. One that exists must
	// be as the fields say that are not zero.
	Installation bus.Installation
	// Audiences are applied before the node decides anything. Without Prune,
	// others that the installation has stay. Uploaded lists always keep their members.
	Audiences []*audience.Definition
	Prune     bool
	// Documents are applied instead of Audiences, with their comments and resources.
	Documents *control.Documents
	// Kinds are the kinds of stored resource that [Node.Control] accepts.
	Kinds control.Kinds

	// CheckpointEvery is the least time between two checkpoints of a partition. A quiet one waits
	// six times as long, and so do lift reports. Default 5 s.
	CheckpointEvery time.Duration
	Lease           time.Duration // how long after its last sign of life the node is taken for gone. Default 1 s
	SessionsMax     int           // kept in memory, most of them packed. Default 500,000
	Retention       bus.Retention // what is old. Owns is the node's to say
	// ForgetAnonymous is the retention of anonymous visitors, which the node stores in a revision if
	// it differs. Negative means none. Default: unchanged, and 30 days in a new installation.
	ForgetAnonymous time.Duration

	// OpenDestination returns the sender of a stored destination. Default: one that
	// may use no secret and no private address.
	OpenDestination func(preset.Config) (preset.Sender, error)
	// SyncEngine reads the sources of stored syncs. Default: there are none.
	SyncEngine syncs.Engine

	Tracer Tracer       // default: nothing is traced
	Logger *slog.Logger // default: none
}

// Tracer continues the traces of producers, in what is read and published and
// in the steps of sessions.
type Tracer interface {
	bus.Tracer
	actors.Tracer
}

func (c Config) withDefaults() Config {
	if c.Name == "" {
		c.Name = InventName()
	}
	if c.Server.Data == "" {
		c.Server.Data = "usher-data"
	}
	if c.Server.Listen == "" {
		c.Server.Listen = "127.0.0.1:4222"
	}
	if c.Server.Partitions == 0 {
		c.Server.Partitions = c.Installation.Partitions
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Server.Logger == nil {
		c.Server.Logger = c.Logger
	}
	return c
}

// InventName makes up a node's name that no other has.
func InventName() string {
	host, err := os.Hostname()
	if err != nil || host == "" {
		host = "usher"
	}
	return host + "-" + strings.ToLower(rand.Text()[:6])
}
