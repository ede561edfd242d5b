package aged

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
)

// Evaluated returns nil if the nodes have evaluated all their logs, including what they sent each other.
func Evaluated(ctx context.Context, nc *nats.Conn) error {
	status, err := node.Status(ctx, nc)
	if err != nil {
		return err
	}
	if t := status.Total; !status.Ready || t.Held+t.Giving+t.Unacknowledged > 0 {
		return errors.New("the nodes have work in progress")
	}
	logs, err := Logs(ctx, nc, len(status.Partitions))
	if err != nil {
		return err
	}
	for i := range status.Partitions {
		if p := &status.Partitions[i]; p.Seq < logs[p.Partition].LastSeq {
			return fmt.Errorf("partition %d has read %d of %d messages", p.Partition, p.Seq, logs[p.Partition].LastSeq)
		}
	}
	return nil
}

// Purged returns nil if the customers' trait updates have left the logs.
func (s Shop) Purged(ctx context.Context, nc *nats.Conn, partitions int) error {
	logs, err := Logs(ctx, nc, partitions)
	for p := range logs {
		// A log always keeps the message at its checkpoint.
		if log := &logs[p]; log.Msgs > 1 && s.End.Sub(log.FirstTime) > customerAge/2 {
			return fmt.Errorf("log %d still begins at %v", p, log.FirstTime)
		}
	}
	return err
}

// Logs returns the state of each partition's log.
func Logs(ctx context.Context, nc *nats.Conn, partitions int) ([]jetstream.StreamState, error) {
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	logs := make([]jetstream.StreamState, partitions)
	for p := range logs {
		log, err := js.Stream(ctx, subject.LogStream(p))
		if err != nil {
			return nil, fmt.Errorf("look up log %d: %w", p, err)
		}
		logs[p] = log.CachedInfo().State
	}
	return logs, nil
}
