package actors

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/wire/records"
	"github.com/usher-audiences/usher/rules/membership"
)

// PageRecords returns the membership records from which a page's stream starts, including those of hidden audiences.
// An entity has none. The errors are those of [Node.Inspect], and [ErrUnavailable] while a transition of the user is
// in flight.
func (n *Node) PageRecords(ctx context.Context, key membership.UserKey) (*records.Response, error) {
	response, err := responseAs[*records.Response](n.queryForPage(ctx, &userQuery{key: key, records: true, read: readRecords}))
	if err != nil {
		return nil, fmt.Errorf("membership records of %q: %w", key, err)
	}
	return response, nil
}

const (
	// pageWaitMax bounds a page's wait for an overdue deadline. It is well below the 250 ms after which a gateway
	// searches TRANSITIONS instead, and below the npm package's timeout of 200 ms.
	pageWaitMax = 100 * time.Millisecond
	// waitingPagesMax bounds the pages that wait on a node, so that a log without a leader holds up no other query.
	waitingPagesMax = 32
)

// stillDue is the response to a page's query while the visitor has an overdue deadline.
type stillDue struct{}

// queryForPage is queryUser after the visitor's overdue deadline, which it moves to the front. If the tick is late, the
// page gets the earlier state (rule 42b).
func (n *Node) queryForPage(ctx context.Context, q *userQuery) (any, error) {
	q.awaitsUpTo = n.config.Now().UnixMilli()
	unlessDue := *q
	unlessDue.read = func(a *userActor, m *inspectUser) any {
		if a.state.Overdue(a.shared.evaluator, q.awaitsUpTo) {
			return stillDue{}
		}
		return q.read(a, m)
	}
	began := time.Now()
	for attempt := 0; time.Since(began) < pageWaitMax; attempt++ {
		response, err := n.queryUser(ctx, &unlessDue)
		if _, due := response.(stillDue); !due {
			return response, err
		}
		if !n.pausePage(ctx, attempt) {
			break
		}
	}
	return n.queryUser(ctx, q)
}

// pausePage waits before a page's next query, and reports whether it could.
func (n *Node) pausePage(ctx context.Context, attempt int) bool {
	defer n.waitingPages.Add(-1)
	if n.waitingPages.Add(1) > waitingPagesMax {
		return false
	}
	return retry.Sleep(ctx, retry.Backoff(attempt, recordPollMin, recordPollMax)) == nil
}

func readRecords(a *userActor, m *inspectUser) any {
	response := &records.Response{Records: []records.Record{}, InDoubt: m.certainty == partition.InDoubt}
	if a.state.Rules().ScopeOf(m.Key) != "" {
		return response
	}
	if m.certainty == partition.InFlight {
		return unavailable{}
	}
	response.Identified = a.state.Identified()
	for _, r := range m.Registers {
		if r.Shadow {
			continue
		}
		t := membership.Transition{Audience: r.Audience, Key: m.Key, Position: r.Position}
		response.Records = append(response.Records, records.Record{
			Audience: r.Audience, Sequence: r.Sequence, ID: t.ID(), Member: r.Kind == membership.Entered,
			At: r.Position.At, Cause: r.Cause, Details: records.Unpack(r.Details, r.Position.At),
		})
	}
	return response
}
