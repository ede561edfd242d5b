package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/placement"
	"github.com/usher-audiences/usher/rules/membership"
)

// Config configures a [Node]. Bus, Cluster and Partitions are required. The zero value of any other field
// selects its default.
type Config struct {
	Bus        partition.Bus
	Cluster    Cluster
	Partitions int // the installation's partition count

	SessionsMax     int            // users in memory, mostly compressed; beyond it the least recently used are evicted. Default 500,000
	MailboxMax      int            // log messages queued for one partition actor. Default 1,024
	Keep            time.Duration  // the logs' retention, which limits backfills. Default: unlimited
	Session         session.Config // the installation's settings for every user
	CheckpointEvery time.Duration  // minimum interval between a partition's checkpoints. Default 5 s
	CheckpointWorth int            // checkpoint once a replay would load this many users (16 messages count as one), or after six intervals. Default 1,536

	// RescanAfter is the minimum interval between rebuilds of the key index, which drop expired keys. Default
	// 24 hours, the interval at which their snapshots are purged.
	RescanAfter time.Duration

	// Joined, if set, is called after the node has joined the cluster and before it takes any partition. An
	// error aborts [Start].
	Joined func(ctx context.Context) error

	// Now returns the time of the clock that timestamps log messages. Deadlines follow it. Default:
	// [time.Now].
	Now func() time.Time

	// Reconcile makes each partition compare its membership records with its users' state once it has caught
	// up. Set it if the streams may have lost messages while no node ran.
	Reconcile bool

	// Lost, if set, is called when a running partition detects that stored data is missing. It is called from
	// any goroutine and must not block.
	Lost func()

	RestartsMax int           // restarts of one partition within RestartsPer before the node fails. Default 3
	RestartsPer time.Duration // default 10 minutes

	Logger *slog.Logger // default: discard
	Tracer Tracer       // default: no tracing

	Observer Observer // optional

	// PublishAttributes receives a user's public attributes as JSON when a message has changed them. It is
	// called from any goroutine and must not retain update. Default: no updates.
	PublishAttributes func(key membership.UserKey, update []byte)
	// PublishHeldOut receives the transitions of held-out users; a replay repeats them. It is called from any
	// goroutine and must not retain t. Default: they are dropped.
	PublishHeldOut func(t *membership.Transition)
}

func (c Config) validate() (Config, error) {
	switch {
	case c.Bus == nil:
		return c, errors.New("actors: Config.Bus is not set")
	case c.Cluster == nil:
		return c, errors.New("actors: Config.Cluster is not set")
	case c.Partitions < 1 || c.Partitions > subject.PartitionsMax:
		return c, fmt.Errorf("actors: Config.Partitions is %d, expected 1 to %d", c.Partitions, subject.PartitionsMax)
	}
	orDefault(&c.SessionsMax, 500_000)
	orDefault(&c.MailboxMax, 1024)
	orDefault(&c.CheckpointEvery, 5*time.Second)
	orDefault(&c.RescanAfter, 24*time.Hour)
	orDefault(&c.CheckpointWorth, 1536)
	orDefault(&c.RestartsMax, 3)
	orDefault(&c.RestartsPer, 10*time.Minute)
	if c.Lost == nil {
		c.Lost = func() {}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c, nil
}

// orDefault sets a field to value unless it is positive.
func orDefault[T int | time.Duration](field *T, value T) {
	if *field <= 0 {
		*field = value
	}
}

// Cluster is this process's membership in the cluster, implemented by package cluster. It assigns partitions
// and locates virtual actors, and is independent of their behaviour.
type Cluster interface {
	// Join adds this process to the cluster as a node that hosts virtual actors of a kind. Each identity
	// resolves to the actor named supervisor on the node that owns its partition. Join returns once the other
	// nodes can see this one.
	Join(ctx context.Context, kind string, props *actor.Props, supervisor string) error
	// Hold starts reporting this node's partition assignments to h. Call it once, after Join.
	Hold(h placement.Holder)
	// Retire makes the holder hand over every partition, and returns when it has none. If ctx ends first,
	// Retire returns its cause.
	Retire(ctx context.Context) error
	// Leave leaves the cluster, and returns when all of the membership's goroutines have stopped.
	Leave()
	// Leased reports whether this node's lease is valid now. If so, anything read from a partition before the
	// call is current, unless another node took over by force.
	Leased() bool
	// System returns the actor system. Its address is final once Join has returned.
	System() *actor.ActorSystem
	// Name returns this node's name.
	Name() string
	// Locate returns the address that receives messages for an identity's virtual actor.
	Locate(kind, identity string) (*actor.PID, error)
}

// Observer receives the durations of partition takeovers and handovers. Its methods are called from any
// goroutine and must not block.
type Observer interface {
	// TookOver reports that a partition has caught up with its log, and how long that took since its actor
	// started.
	TookOver(partition int, took time.Duration)
	// HandedOver reports that a partition was saved and released. took is the time since the request, and
	// paused the final part of it in which the partition read no messages.
	HandedOver(partition int, took, paused time.Duration)
}
