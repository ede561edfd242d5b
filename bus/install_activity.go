package bus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/wire/activity"
)

var errNodesRunning = errors.New("the non-activity events cannot change while a node is running; stop all nodes first")

func checkNoActivity(names []string) error {
	if slices.ContainsFunc(names, func(name string) bool { return strings.Trim(name, "*") == "" }) {
		return errors.New("a non-activity pattern must not match every event, or no session would ever start")
	}
	return nil
}

// ChangeNoActivity replaces [Installation.NoActivity] for the events that the logs receive from now on. It is
// idempotent, and makes one write. A running node would keep its list, so a change first waits for one
// lease, and fails if a node shows itself.
func (c *Conn) ChangeNoActivity(ctx context.Context, names []string, lease time.Duration) error {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if err := checkNoActivity(names); err != nil {
		return err
	}
	_, err := c.updateInstallation(ctx, 0, func(inst Installation) (Installation, error) {
		if inst.Partitions == 0 {
			return inst, ErrNotInstalled
		}
		if slices.Equal(inst.NoActivity, names) {
			return inst, nil
		}
		until, err := c.evaluatedUntil(ctx, inst.Partitions, lease)
		inst.NoActivityBefore = append(inst.NoActivityBefore, activity.Period{Until: until, Names: inst.NoActivity})
		inst.NoActivity = names
		return inst, err
	})
	if errors.Is(err, errNodesRunning) {
		// Of nodes that start together, the first may have made this change and joined.
		if inst, failed := c.Installation(ctx); failed == nil && slices.Equal(inst.NoActivity, names) {
			return nil
		}
	}
	return err
}

// evaluatedUntil returns an ingestion time after which no node has evaluated a message, or [errNodesRunning].
func (c *Conn) evaluatedUntil(ctx context.Context, partitions int, lease time.Duration) (until int64, err error) {
	if c.nodesListen(ctx) {
		return 0, errNodesRunning
	}
	// A node evaluates before it listens.
	heartbeats := bucketStream(subject.BucketMembers)
	before, err := c.lastSequence(ctx, heartbeats)
	if err != nil {
		return 0, err
	}
	if err := retry.Sleep(ctx, lease); err != nil {
		return 0, err
	}
	for p := range partitions {
		at, err := c.lastIngestionTime(ctx, p)
		if err != nil {
			return 0, fmt.Errorf("find the end of log %d: %w", p, err)
		}
		until = max(until, at)
	}
	after, err := c.lastSequence(ctx, heartbeats)
	if err == nil && after != before {
		return 0, errNodesRunning
	}
	return until, err
}

// nodesListen reports whether a node may be subscribed to requests. A frozen one is, although it does not respond.
func (c *Conn) nodesListen(ctx context.Context) bool {
	_, err := c.client.API.Request(ctx, &nats.Msg{Subject: subject.RequestStatus})
	return !errors.Is(err, nats.ErrNoResponders)
}

// lastSequence returns 0 for a missing stream.
func (c *Conn) lastSequence(ctx context.Context, stream string) (uint64, error) {
	state, err := c.StreamState(ctx, stream)
	if jsclient.IsCode(err, jsclient.CodeNoStream) {
		return 0, nil
	}
	return state.Last, err
}

// lastIngestionTime returns the ingestion time at the end of a log. It reads on from the checkpoint, because a node
// that crashed has evaluated more, and because ingestion time can be ahead of the last message's timestamp.
func (c *Conn) lastIngestionTime(ctx context.Context, p int) (int64, error) {
	checkpoint, err := c.Checkpoint(ctx, p)
	if err != nil {
		return 0, err
	}
	if checkpoint == nil {
		checkpoint = new(partition.Checkpoint)
	}
	end, err := c.lastSequence(ctx, subject.LogStream(p))
	if err != nil {
		return 0, err
	}
	at := checkpoint.LogTime
	err = c.CopyAfter(ctx, subject.LogStream(p), checkpoint.Seq, end, func(m Stored) error {
		_, kind, _ := subject.ParseLog(m.Subject)
		at = partition.LogTime(at, &partition.Message{Kind: kind, Time: m.Time, Payload: m.Data})
		return nil
	})
	return at, err
}
