package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
)

// progressEvery is the interval of progress messages while a change is applied.
const progressEvery = 5 * time.Second

// waitLimit bounds the wait for a stored change.
type waitLimit struct {
	time.Duration
	renewed bool           // it starts again whenever a change makes progress
	stops   bool           // the change only pauses or deletes audiences, so their members' exits end the wait
	edits   []control.Item // the wait fails if a later change cancels one
}

// Such a wait looks for remaining members every exitsEvery. It includes the update of the other users if that takes
// less than sweepWait.
const exitsEvery, sweepWait = 50 * time.Millisecond, time.Second

// of returns the limit for a plan's change.
func (l waitLimit) of(plan *admin.Plan) waitLimit {
	l.stops = len(plan.Stops) > 0 && !plan.Referred
	l.edits = editsOf(plan)
	return l
}

// awaitChange waits until a change is applied, or has no transitions left to store.
func (l waitLimit) awaitChange(ctx context.Context, in admin.Installation, change *bus.Change) (*node.ClusterStatus, error) {
	if !l.stops {
		return in.AwaitChange(ctx, change)
	}
	hasMembers := func(p node.OwnedPartition) bool {
		return p.Applying > 0 && (p.Applying < change.Revision || !p.Emptied)
	}
	for {
		status, err := in.Status(ctx)
		if err != nil {
			return in.AwaitChange(ctx, change)
		}
		if _, applied := status.Reached(change); applied {
			return status, nil
		}
		slow := status.Change != nil && status.Change.Elapsed >= sweepWait.Milliseconds()
		if slow && status.InForce(change.Revision) && !slices.ContainsFunc(status.Partitions, hasMembers) {
			return status, nil
		}
		if err := retry.Sleep(ctx, exitsEvery); err != nil {
			return nil, err
		}
	}
}

// sayFunc is [terminal.say].
type sayFunc func(format string, args ...any)

// serialized returns a say that several goroutines may call.
func serialized(say sayFunc) sayFunc {
	var mu sync.Mutex
	return func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		say(format, args...)
	}
}

// awaitApplied is [node.AwaitChange] with periodic messages about what it waits for.
func awaitApplied(ctx context.Context, say sayFunc, in admin.Installation, change *bus.Change, limit waitLimit) (*node.ClusterStatus, error) {
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	timeout := time.AfterFunc(limit.Duration, giveUp)
	defer timeout.Stop()
	done := -1.0
	for {
		attempt, cancel := context.WithTimeout(ctx, progressEvery)
		status, err := limit.awaitChange(attempt, in, change)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return status, err
		}
		attempt, cancel = context.WithTimeout(ctx, progressEvery/2)
		status, err = in.Status(attempt)
		cancel()
		switch {
		case err == nil:
			say("%s%s", formatWait(status, change), formatSilentNodes(status))
			if limit.renewed && status.Change != nil && status.Change.Done != done {
				done = status.Change.Done
				timeout.Reset(limit.Duration)
			}
		case errors.Is(err, node.ErrNoAnswer):
			say("revision %d is stored, but no node responds; run `usher doctor`", change.Revision)
		case errors.Is(err, admin.ErrUnreachable) && ctx.Err() == nil:
			say("revision %d is stored; still waiting: %v", change.Revision, err)
		}
	}
}

// liveEvery is how often a wait checks whether its change is live.
const liveEvery = 200 * time.Millisecond

// announceLive says when a revision became live for visitors, unless the wait ends within sweepWait of that. The
// returned function ends it, and reports whether it said so.
func announceLive(ctx context.Context, say sayFunc, in admin.Installation, revision uint64) (stop func() (said bool)) {
	ctx, cancel := context.WithCancel(ctx)
	began, said := time.Now(), make(chan bool, 1)
	go func() {
		defer close(said)
		for live := false; !live; {
			if retry.Sleep(ctx, liveEvery) != nil {
				return
			}
			status, err := in.Status(ctx)
			live = err == nil && status.InForce(revision)
		}
		took := time.Since(began)
		if retry.Sleep(ctx, sweepWait) == nil {
			say("revision %d is live for visitors after %s; updating stored users", revision, shortDuration(took))
			said <- true
		}
	}()
	return func() bool {
		cancel()
		return <-said
	}
}

// formatWait says what a stored change is waiting for.
func formatWait(s *node.ClusterStatus, change *bus.Change) string {
	revision := change.Revision
	switch active, _ := s.Reached(change); {
	case active && !s.InForce(revision):
		return "the audiences are stopped; storing their exits"
	case s.Change != nil && s.Ready && s.Change.Revision < revision:
		return "waiting for " + formatChange(s.Change)
	case s.Change != nil && s.Ready:
		return formatChange(s.Change)
	case active && s.Applied()+1 < revision:
		return fmt.Sprintf("revision %d is active; storing its transitions and those of earlier revisions", revision)
	case active:
		return fmt.Sprintf("revision %d is active; storing its transitions", revision)
	}
	where := fmt.Sprintf("active on %d of %s", activeOn(s, revision), count(len(s.Partitions), "partition"))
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

// activeOn returns the number of partitions on which a revision is active.
func activeOn(s *node.ClusterStatus, revision uint64) (n int) {
	for i := range s.Partitions {
		if s.Partitions[i].Revision >= revision {
			n++
		}
	}
	return n
}

func formatChange(c *node.ChangeProgress) string {
	text := formatStage(&c.ChangeStatus)
	if left := (time.Duration(c.Remaining) * time.Millisecond).Round(time.Second); left > 0 {
		text += fmt.Sprintf(", about %v left", left)
	}
	if c.Stage == actors.StageBackfill {
		text += "; stored users are updated next"
	}
	if c.Live {
		text += "; live for visitors"
	}
	return text
}

func formatStage(c *actors.ChangeStatus) string {
	doing := "updating stored users"
	if c.Stage == actors.StageBackfill {
		doing = "backfilling"
	}
	return fmt.Sprintf("revision %d: %s, %d %%", c.Revision, doing, int(100*c.Done))
}
