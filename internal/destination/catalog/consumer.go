package catalog

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
)

const (
	// DigestLength is the length of a [Digest].
	DigestLength = 12

	// widenTimeout bounds the wait for the nodes to notice that a destination was widened.
	widenTimeout   = 10 * time.Second
	widenPollEvery = 25 * time.Millisecond
)

// Digest returns a short hash of a text.
func Digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])[:DigestLength]
}

// Generation begins the names of all consumers of a stored destination. A recreated destination has another.
func Generation(name string, created time.Time) string {
	return bus.StoredDestinationPrefix + name + "_" + Digest(strconv.FormatInt(created.UnixNano(), 10))
}

// Consumer returns the name of the consumer that holds a [control.Resource.Position]. Subscribers cannot guess it.
func Consumer(generation, position string) string { return generation + Digest(generation+position) }

// awaitWidened returns when a destination's consumer can no longer pass over any audience's transitions. One that
// nobody reads does not move, and a node corrects its subjects before it reads.
func awaitWidened(ctx context.Context, conn *bus.Conn, r *control.Resource) error {
	ctx, cancel := context.WithTimeout(ctx, widenTimeout)
	defer cancel()
	js, _ := jetstream.New(conn.NATS()) // only an option can fail
	name := Consumer(Generation(r.Name, r.Created), r.Position())
	for {
		consumer, err := js.Consumer(ctx, subject.StreamTransitions, name)
		if errors.Is(err, jetstream.ErrConsumerNotFound) {
			return nil
		}
		if err == nil {
			info := consumer.CachedInfo()
			if slices.Contains(info.Config.FilterSubjects, subject.TransitionsAll) || Unattended(info) {
				return nil
			}
		}
		if ended := retry.Sleep(ctx, widenPollEvery); ended != nil {
			return errors.Join(ended, err)
		}
	}
}

// Unattended reports whether no process reads a destination's consumer.
func Unattended(info *jetstream.ConsumerInfo) bool {
	pinned := len(info.PriorityGroups) > 0 && info.PriorityGroups[0].PinnedClientID != ""
	return info.NumWaiting == 0 && !pinned
}
