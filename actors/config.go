package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Config says what a node serves and within which bounds. Bus, Cluster and
// Partitions must be set; other zero values mean the defaults.
type Config struct {
	Bus        partition.Bus
	Cluster    Cluster
	Partitions int // of the installation

	SessionsMax     int            // sessions of the node in memory, most of them packed; beyond it the least recently used go. Default 500,000
	MailboxMax      int            // log messages that wait for one partition's actor. Default 1,024
	Keep            time.Duration  // how long the logs promise to keep their messages; what a backfill may ask for. Default: for ever
	Session         session.Config // what the installation fixes for all sessions
	CheckpointEvery time.Duration  // how often a partition is saved at most. Default 5 s
	CheckpointWorth int            // sessions that a replay of it would load from which on it is, or after six times as long; 16 messages count as one. Default 1,536

	// RescanAfter is how often at most the index of saved keys is rebuilt, without the expired ones.
	// Default 24 hours, the interval at which their snapshots are purged.
	RescanAfter time.Duration

	// Joined, if it is set, is called once this process is a member, before it is
	// given any partition.
	Joined func(ctx context.Context) error

	// Now is the time by the clock that stamps the logs' messages, which
	// deadlines go by. Default: this machine's.
	Now func() time.Time

	// Reconcile has each partition compare registers with sessions when it has
	// caught up: where the streams may have been cut short while nobody ran.
	Reconcile bool

	// Lost is told when something stored is found to be gone while partitions are served. It is
	// called from any goroutine and must not wait. Default: nobody is.
	Lost func()

	RestartsMax int           // restarts of one partition within RestartsPer before the node fails. Default 3
	RestartsPer time.Duration // default 10 minutes

	Logger *slog.Logger // default: none
	Tracer Tracer       // default: nothing is traced

	Observer Observer // default: nobody

	// PublishAttributes is given a user's public attributes as JSON when a message has changed
	// them. It is called from any goroutine and must not keep update. Default: no updates.
	PublishAttributes func(key membership.UserKey, update []byte)
	// PublishHeldOut is given the transitions of held-out users, again after a replay. It is
	// called from any goroutine and must not keep t. Default: they are dropped.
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
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c, nil
}

// orDefault sets a field that is not positive.
func orDefault[T int | time.Duration](field *T, value T) {
	if *field <= 0 {
		*field = value
	}
}
