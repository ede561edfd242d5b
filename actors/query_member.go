package actors

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules/membership"
)

// Loading a user can cause transitions: those of an upgrade, or of a deadline that the scan has not found yet. A
// look-up waits for them, but only for recordWaitMax, because a very active user always has some in flight.
const (
	recordWaitMax = 250 * time.Millisecond
	recordPollMin = time.Millisecond
	recordPollMax = 20 * time.Millisecond
)

// ackWaitMax bounds a look-up's wait for an acknowledgement. It is well below the npm package's timeout of 200 ms.
const ackWaitMax = 50 * time.Millisecond

// recordedMember is what a user's membership record says.
type recordedMember struct {
	since  int64 // 0 for a non-member
	behind bool  // a transition of the user may be about to be stored
	err    error
}

// LoadMember is [Node.Member] that does not need the member index, and includes a transition that a subscriber has
// received before the owner has its acknowledgement.
//
// It waits for that acknowledgement, so that counts and the stream agree with the result. If that is late, the
// transition counts anyway: it follows from the log, so any owner will store it (rule 1).
func (n *Node) LoadMember(ctx context.Context, audience membership.AudienceKey, key membership.UserKey) (int64, error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return 0, err
	}
	index := &n.stats[subject.Partition(token, len(n.stats))].members
	record := partition.RegisterKey{Audience: audience, Key: key}
	sent, inFlight := index.unacknowledged(record)
	unacknowledged := func() bool {
		current, inFlight := index.unacknowledged(record)
		return inFlight && current.position == sent.position
	}
	if inFlight && !n.awaitAck(ctx, key, unacknowledged) {
		if _, err := n.acknowledgedMember(ctx, audience, key); err != nil { // for example, the lease has expired
			return 0, err
		}
		if unacknowledged() {
			return sent.since, nil
		}
	}
	return n.acknowledgedMember(ctx, audience, key)
}

// awaitAck reports whether a user's transition is acknowledged within ackWaitMax. It moves the user to the front,
// because even a new record's transition may be waiting behind another of theirs.
func (n *Node) awaitAck(ctx context.Context, key membership.UserKey, unacknowledged func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, ackWaitMax)
	defer cancel()
	nothing := func(*userActor, *inspectUser) any { return struct{}{} }
	_, _ = n.queryUser(ctx, &userQuery{key: key, read: nothing}) // a failure only delays the transition
	for attempt := 0; unacknowledged(); attempt++ {
		if retry.Sleep(ctx, retry.Backoff(attempt, recordPollMin, recordPollMax)) != nil {
			return false
		}
	}
	return true
}

// acknowledgedMember reads the member index. While that is incomplete, it loads the user and reads their membership
// record, which is what the index will hold.
func (n *Node) acknowledgedMember(ctx context.Context, audience membership.AudienceKey, key membership.UserKey) (int64, error) {
	since, err := n.Member(audience, key)
	if !errors.Is(err, ErrUnavailable) {
		return since, err
	}
	read := func(a *userActor, m *inspectUser) any {
		if _, defined := a.state.Rules().Definition(audience); !defined {
			return recordedMember{err: Absent(a.state.Rules(), key, audience)}
		}
		overdue := a.state.Overdue(a.shared.evaluator, n.config.Now().UnixMilli())
		return recordedMember{since: m.recordedEntry(audience), behind: m.busy || overdue}
	}
	began := time.Now()
	for attempt := 0; ; attempt++ {
		record, err := responseAs[recordedMember](n.queryUser(ctx, &userQuery{key: key, read: read}))
		if err != nil {
			return 0, fmt.Errorf("membership of %q: %w", key, err)
		}
		if !record.behind || time.Since(began) > recordWaitMax {
			return record.since, record.err
		}
		if err := retry.Sleep(ctx, retry.Backoff(attempt, recordPollMin, recordPollMax)); err != nil {
			return 0, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
}

// mergeTarget is the response of [Node.SignedInAs].
type mergeTarget struct {
	user membership.UserKey
	err  error
}

// SignedInAs returns the user that a non-member of an audience was last merged into, or "". The result and the
// errors are those of [Node.Explain], but it evaluates nothing.
func (n *Node) SignedInAs(ctx context.Context, audience membership.AudienceKey, key membership.UserKey) (membership.UserKey, error) {
	read := func(a *userActor, _ *inspectUser) any {
		set := a.state.Rules()
		if d, defined := set.Definition(audience); !defined || d.Scope != set.ScopeOf(key) {
			return mergeTarget{err: Absent(set, key, audience)}
		}
		return mergeTarget{user: a.state.SignedInAsAt(a.shared.evaluator, n.config.Now().UnixMilli())}
	}
	target, err := responseAs[mergeTarget](n.queryUser(ctx, &userQuery{key: key, read: read}))
	if err != nil {
		return "", fmt.Errorf("membership of %q: %w", key, err)
	}
	return target.user, target.err
}

// recordedEntry returns the time of a member's stored entry, or 0. An entry into a shadow does not count.
func (m *inspectUser) recordedEntry(audience membership.AudienceKey) int64 {
	for _, r := range m.Registers {
		if r.Audience != audience || r.Shadow {
			continue
		}
		reenters := m.busy && r.Cause == membership.CauseChanged // see [partition.Move]
		if r.Kind == membership.Entered || reenters {
			return r.Position.At
		}
	}
	return 0
}
