package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/server/admin"
)

// progressEvery is the interval of progress messages while a change is applied.
const progressEvery = 5 * time.Second

// awaitApplied is [node.AwaitChange] with periodic messages about what it waits for.
func awaitApplied(ctx context.Context, term *terminal, in admin.Installation, change *bus.Change) (*node.ClusterStatus, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, progressEvery)
		status, err := in.AwaitChange(attempt, change)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return status, err
		}
		attempt, cancel = context.WithTimeout(ctx, progressEvery/2)
		status, err = in.Status(attempt)
		cancel()
		switch {
		case err == nil:
			term.say("%s%s", formatWait(status, change), formatSilentNodes(status))
		case errors.Is(err, node.ErrNoAnswer):
			term.say("revision %d is stored, but no node responds; run `usher doctor`", change.Revision)
		case errors.Is(err, admin.ErrUnreachable) && ctx.Err() == nil:
			term.say("revision %d is stored; still waiting: %v", change.Revision, err)
		}
	}
}

// formatWait says what a stored change is waiting for.
func formatWait(s *node.ClusterStatus, change *bus.Change) string {
	revision := change.Revision
	switch active, _ := s.Reached(change); {
	case active && !s.InForce(revision):
		return "the audiences are stopped; storing their exits"
	case active && s.Applied()+1 < revision:
		return fmt.Sprintf("revision %d is active; storing its transitions and those of earlier revisions", revision)
	case active:
		return fmt.Sprintf("revision %d is active; storing its transitions", revision)
	}
	done, read := backfillProgress(s, revision)
	where := fmt.Sprintf("active on %d of %s", done, count(len(s.Partitions), "partition"))
	if i := slices.IndexFunc(s.Partitions, func(p node.OwnedPartition) bool { return p.Replay != nil }); i >= 0 {
		if other := s.Partitions[i].Replay.Revision; other < revision {
			_, read = backfillProgress(s, other)
			return fmt.Sprintf("waiting for the backfill of revision %d, %d %%; %s", other, read, where)
		}
		return fmt.Sprintf("backfilling, %d %%; %s", read, where)
	}
	for i := range s.Partitions {
		switch p := &s.Partitions[i]; {
		case p.Revision >= revision:
		case p.State != "serving":
			return fmt.Sprintf("waiting for partition %d, which is %s; %s", p.Partition, p.State, where)
		case p.Applying > 0:
			return fmt.Sprintf("waiting for the transitions of revision %d; %s", p.Applying, where)
		}
	}
	return "waiting for the partitions to read their logs; " + where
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
