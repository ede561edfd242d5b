package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
)

// progressEvery is the interval of progress messages while a change is applied.
const progressEvery = 5 * time.Second

// awaitApplied is [node.AwaitApplied] with periodic messages about the backfill's progress.
func awaitApplied(ctx context.Context, term *terminal, conn *bus.Conn, revision uint64) (*node.ClusterStatus, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, progressEvery)
		status, err := node.AwaitApplied(attempt, conn.NATS(), revision)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return status, err
		}
		attempt, cancel = context.WithTimeout(ctx, progressEvery/2)
		status, err = node.Status(attempt, conn.NATS())
		cancel()
		switch {
		case err == nil && status.InForce(revision):
			term.say("revision %d is active; storing its transitions%s", revision, formatSilentNodes(status))
		case err == nil:
			done, read := backfillProgress(status, revision)
			term.say("backfilling, %d %%; active on %d of %s%s", read, done, count(len(status.Partitions), "partition"), formatSilentNodes(status))
		case errors.Is(err, node.ErrNoAnswer):
			term.say("revision %d is stored, but no node responds; run `usher doctor`", revision)
		}
	}
}

// formatSilentNodes names the nodes that do not respond. Their partitions will soon fail over.
func formatSilentNodes(s *node.ClusterStatus) string {
	var names []string
	for i := range s.Members {
		if !s.Members[i].Answers {
			names = append(names, s.Members[i].Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; no response from " + strings.Join(names, ", ")
}

// backfillProgress returns the number of partitions on which a revision is active, and the percentage of the
// logs that its backfill has read.
func backfillProgress(s *node.ClusterStatus, revision uint64) (done, read int) {
	all := 0.0
	for i := range s.Partitions {
		p := &s.Partitions[i]
		switch {
		case p.Revision >= revision:
			done++
			all++
		case p.Replay != nil && p.Replay.Below > 0:
			all += min(1, float64(p.Replay.Seq)/float64(p.Replay.Below))
		}
	}
	return done, int(100 * all / float64(max(1, len(s.Partitions))))
}
