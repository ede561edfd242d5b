package node

import (
	"cmp"
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/audience"
)

// Config configures a node. The zero value has the server and limits of `usher serve` without flags.
// Documents, Kinds, OpenDestination and SyncEngine have internal types: set them with package
// [github.com/usher-audiences/usher/cluster/node/nodeconfig].
type Config struct {
	// Name identifies the node in the cluster, and should be the same at each start. Default: [InventName].
	Name string

	// Server configures the embedded NATS server. Default: it listens on 127.0.0.1:4222 and stores its data
	// in ./usher-data.
	Server embedded.Config
	// NATS selects an external server or cluster. If it is set, Server is not used.
	NATS *bus.Config
	// UpgradeWait is how long [Start] waits for the nodes of an older evaluation version to stop. Default: ten
	// leases, and at least 10 s.
	UpgradeWait time.Duration

	// LocalCopy is the directory of the node's disposable copy of the snapshots, or [LocalCopyOff]. Default:
	// local-copy in the embedded server's data directory, and off with an external server.
	LocalCopy string

	// IndexMemory is how many bytes of each server's memory may keep the indexes of transitions loaded. Negative means
	// none. Default: a quarter of the Go runtime's memory limit if it has one and a server runs in this process, and
	// otherwise none.
	IndexMemory int64
	// HostedServer names the server of NATS that runs in this process, if there is one.
	HostedServer string

	// Installation has the settings of a new installation. An existing one must match its non-zero fields.
	Installation bus.Installation
	// ChangeNoActivity makes Installation.NoActivity, even if empty, replace the list of an existing installation.
	// If they differ, no other node may be running.
	ChangeNoActivity bool
	// InstallationName makes the node refuse an installation with another name. One without a name gets this
	// one, unless other nodes are running. Default: any installation.
	InstallationName string
	// Audiences are applied before the node becomes ready. Without Prune, the installation's other audiences
	// stay. Uploaded lists always keep their members.
	Audiences []*audience.Definition
	Prune     bool
	// KeepCampaigns makes Prune spare the campaigns that were launched outside Documents, and what they need.
	KeepCampaigns bool
	// Documents are applied instead of Audiences, with their comments and resources.
	Documents *control.Documents
	// Kinds are the kinds of stored resource that [Node.Control] accepts.
	Kinds control.Kinds

	// CheckpointEvery is the least time between two checkpoints of a partition. A quiet one waits
	// six times as long, and so do lift reports. Default 5 s.
	CheckpointEvery time.Duration
	Lease           time.Duration // how long after its last heartbeat the node is considered dead. Default 1 s
	SessionsMax     int           // users cached in memory, most of them compressed. Default 500,000
	Retention       bus.Retention // when stored data expires. Default: the installation's. The node sets Owns
	// ForgetAnonymous is the retention of anonymous visitors, which the node stores in a revision if
	// it differs. Negative means none. Default: unchanged, and 30 days in a new installation.
	ForgetAnonymous time.Duration
	// ForgetBlank says whether anonymous visitors whose state no definition can use expire early: after the
	// retention of the logs and two days. Default: false if ForgetAnonymous is set. Otherwise it is unchanged, and
	// true in a new installation.
	ForgetBlank *bool
	// CheckRetention, if set, can refuse the given or inherited retention of the logs before anything is written.
	CheckRetention func(keep time.Duration) error

	// OpenDestination returns the sender of a stored destination. Default: one that
	// may use no secret and no private address.
	OpenDestination func(preset.Config) (preset.Sender, error)
	// SyncEngine reads the sources of stored syncs. Default: no sources.
	SyncEngine syncs.Engine
	// SecretsKey encrypts the stored secrets: at least 32 random characters, the same on every node.
	// Older keys may follow it, separated by white space. If it is empty, SecretsKeyFile holds it. Default:
	// secrets.key in the embedded server's data directory, which the first secret creates; none with an external server.
	SecretsKey, SecretsKeyFile string

	// AfterHandOver, if set, is called by [Node.Stop] once the node has left its partitions to other nodes. It answers
	// look-ups of one user until the call returns, so shut an HTTP server down here.
	AfterHandOver func()

	Tracer Tracer       // default: nothing is traced
	Logger *slog.Logger // default: none
}

// Tracer continues producers' traces through log reads, user steps and publishes.
type Tracer interface {
	bus.Tracer
	actors.Tracer
}

func (c Config) withDefaults() Config {
	if c.Name == "" {
		c.Name = InventName()
	}
	if c.Documents == nil && c.Audiences != nil {
		c.Documents = &control.Documents{Definitions: c.Audiences}
	}
	c.Server.Data = cmp.Or(c.Server.Data, "usher-data")
	c.Server.Listen = cmp.Or(c.Server.Listen, "127.0.0.1:4222")
	c.Server.Partitions = cmp.Or(c.Server.Partitions, c.Installation.Partitions)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.Server.Logger = cmp.Or(c.Server.Logger, c.Logger)
	return c
}

func (c *Config) secretKeys() secret.Keys {
	if c.SecretsKey == "" && c.SecretsKeyFile == "" && c.NATS == nil {
		return secret.Keys{File: filepath.Join(c.Server.Data, secret.KeyFile), Create: true}
	}
	return secret.Keys{Text: c.SecretsKey, File: c.SecretsKeyFile}
}

// InventName returns the host name with a random suffix.
func InventName() string {
	host, err := os.Hostname()
	if err != nil || host == "" {
		host = "usher"
	}
	return host + "-" + strings.ToLower(rand.Text()[:6])
}
