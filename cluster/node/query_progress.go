package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/wire/logend"
)

// These queries ask whether the partitions have caught up with their logs. A trigger asks before it sends: Ann's order
// may be in the log but not yet evaluated, and would cancel her cart's reminder. A bulk writer asks whether lists of
// members reflect its messages, and an export asks which stored snapshots may be out of date.

const (
	// catchUpMax is how long an owner waits for its partition to reach the end that the log
	// had at the request. It is below queryTimeout, so that the caller gets a response.
	catchUpMax = 750 * time.Millisecond
	// catchUpPrompt is how long it waits for one user. After a longer wait for the partition
	// it reads the log's end once more.
	catchUpPrompt = 50 * time.Millisecond
	// transfersFreshFor is how long a check of all partitions serves anonymous users.
	transfersFreshFor = time.Second
)

// transferCheck remembers when all partitions were last found to have stored their transfers.
type transferCheck struct {
	mu            sync.Mutex
	passed, ended time.Time
}

func (s *services) caughtUpQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: destination.SubjectCaughtUp}, s.caughtUp)
}

func (s *services) caughtUp(ctx context.Context, r *destination.CaughtUpRequest) (*destination.CaughtUp, error) {
	if _, err := subject.Encode(string(r.Key)); err != nil {
		return nil, err
	}
	response := &destination.CaughtUp{Partitions: s.node.installation.Partitions, Behind: destination.BehindOthers}
	if r.Anonymous && !s.allTransferred(ctx) {
		return response, nil
	}
	user, err := s.readContact(ctx, r.Key, session.ContactQuery{})
	switch {
	case err != nil && !retryable(err):
		return nil, err
	case err != nil, user.Progress == actors.PartitionBehind:
		response.Behind = destination.BehindPartition
	case user.Progress == actors.CaughtUp && user.Revision < r.Revision: // an edit does not apply to the user yet
		response.Behind = destination.BehindPartition
	case user.Progress == actors.UserBehind:
		response.Behind = destination.BehindUser
	default:
		response.Behind, response.Gaps = "", s.node.intake.State()
		response.Revision = user.Revision
	}
	return response, nil
}

// allTransferred reports whether every partition has recently passed on its identity merges.
// An anonymous user's purchase may be in the log of the user that they became.
func (s *services) allTransferred(ctx context.Context) bool {
	c, asked := &s.transfers, time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if fresh := asked.Sub(c.passed) < transfersFreshFor; fresh || c.ended.After(asked) {
		return fresh
	}
	passed := s.transferRound(ctx)
	c.ended = time.Now()
	if passed {
		c.passed = asked
	}
	return passed
}

// transferRound reports whether every partition has stored the transfers of all messages that are in its log now.
func (s *services) transferRound(ctx context.Context) bool {
	return s.allCaughtUp(ctx, s.transferProgressRoute())
}

// allCaughtUp asks every partition for its progress.
func (s *services) allCaughtUp(ctx context.Context, route ownerRoute) bool {
	behind := make([]bool, s.node.installation.Partitions)
	var all sync.WaitGroup
	for p := range behind {
		all.Go(func() {
			progress, err := call[actors.Progress](ctx, s.routed(route), &partitionRequest{p})
			behind[p] = err != nil || *progress != actors.CaughtUp
		})
	}
	all.Wait()
	return !slices.Contains(behind, true)
}

func (s *services) transferProgressRoute() ownerRoute {
	return s.progressRoute("transfer-progress", (*actors.Node).TransferProgress)
}

func (s *services) transitionProgressRoute() ownerRoute {
	return s.progressRoute("transition-progress", (*actors.Node).TransitionProgress)
}

// progressRoute checks a partition against the end that its log has at the request.
func (s *services) progressRoute(name string, check func(*actors.Node, context.Context, int, uint64) (actors.Progress, error)) ownerRoute {
	return ownerRoute{name, queryTimeout, func(body []byte) (ownerQuery, error) {
		var r partitionRequest
		if err := json.Unmarshal(body, &r); err != nil || r.Partition < 0 || r.Partition >= s.node.installation.Partitions {
			return ownerQuery{}, fmt.Errorf("%w: there is no such partition", errRequest)
		}
		return ownerQuery{partition: r.Partition, serve: func(ctx context.Context, n *actors.Node) (any, error) {
			return s.awaitLogEnd(ctx, r.Partition, func(seq uint64) (actors.Progress, error) { return check(n, ctx, r.Partition, seq) })
		}}, nil
	}}
}

// awaitLogEnd waits briefly until check accepts the last message that a log has now.
func (s *services) awaitLogEnd(ctx context.Context, p int, check func(seq uint64) (actors.Progress, error)) (*actors.Progress, error) {
	began := time.Now()
	end, err := s.logEnd(ctx, p)
	reread := false
	for wait := 250 * time.Microsecond; err == nil; wait = min(2*wait, catchUpPrompt/4) {
		var progress actors.Progress
		if progress, err = check(end); err != nil {
			break
		}
		waited := time.Since(began)
		switch {
		case progress == actors.CaughtUp && waited > catchUpPrompt && waited < catchUpMax/2 && !reread:
			end, err = s.logEnd(ctx, p)
			reread = true
		case progress == actors.CaughtUp, progress == actors.UserBehind && waited > catchUpPrompt, waited > catchUpMax:
			return &progress, nil
		default:
			err = retry.Sleep(ctx, wait)
		}
	}
	return nil, err
}

// logEnd returns the sequence of a log's last message, or 0. The stream's own last sequence
// may be that of an erased message, which the partition never reads.
func (s *services) logEnd(ctx context.Context, p int) (uint64, error) {
	m, err := leader.Get(ctx, s.nc, subject.LogStream(p), leader.Query{Last: subject.LogAll(p)})
	if err != nil {
		return 0, fmt.Errorf("%w: read the end of the log: %w", actors.ErrUnavailable, err)
	}
	if m == nil {
		return 0, nil
	}
	return m.Seq, nil
}

// transitionsStoredQuery tells a bulk writer whether lists of members reflect every message that is in the logs now.
func (s *services) transitionsStoredQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: logend.Subject}, func(ctx context.Context, _ *struct{}) (*logend.Response, error) {
		return &logend.Response{Stored: s.allCaughtUp(ctx, s.transitionProgressRoute())}, nil
	})
}

const unsavedSubject = subject.AdminPrefix + "unsaved"

// Unsaved returns the users of a partition whose stored snapshots may be out of date, so
// that a bulk reader can trust the others. It waits as [Inspect] does.
func Unsaved(ctx context.Context, nc *nats.Conn, number int) (*partition.Unsaved, error) {
	return ask[partition.Unsaved](ctx, nc, unsavedSubject, partitionRequest{number}, quickTimeouts())
}

func (s *services) unsavedQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: unsavedSubject}, func(ctx context.Context, r *partitionRequest) (*partition.Unsaved, error) {
		return call[partition.Unsaved](ctx, s.routed(s.unsavedRoute()), r)
	})
}

func (s *services) unsavedRoute() ownerRoute {
	return ownerRoute{"unsaved", queryTimeout, func(body []byte) (ownerQuery, error) {
		var r partitionRequest
		if err := json.Unmarshal(body, &r); err != nil || r.Partition < 0 || r.Partition >= s.node.installation.Partitions {
			return ownerQuery{}, fmt.Errorf("%w: there is no such partition", errRequest)
		}
		return ownerQuery{partition: r.Partition, serve: func(ctx context.Context, n *actors.Node) (any, error) { return n.Unsaved(ctx, r.Partition) }}, nil
	}}
}
