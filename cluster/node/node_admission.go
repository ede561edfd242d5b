package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules"
)

const (
	// A conflicting node has admissionLeases to stop, and at least admissionWaitMin, as in package cluster.
	admissionLeases    = 10
	admissionWaitMin   = 10 * time.Second
	admissionPollEvery = 250 * time.Millisecond
	// admissionTimeout bounds the wait for the running nodes' status.
	admissionTimeout = 2 * time.Second
	// Older nodes count as stopped after absentPolls in a row, because one that changes its server is briefly absent.
	absentPolls = 4
	// waitingLogEvery is how often a waiting node names the same older nodes again.
	waitingLogEvery = 30 * time.Second
)

// upgradeWait is a start's wait for older nodes, over all its attempts.
type upgradeWait struct {
	limit  time.Duration // [Config.UpgradeWait]
	began  time.Time     // of the first check of the running nodes
	needed bool          // the installation had an older evaluation version
}

// outlasts reports whether a failed start is repeated. While hosts are replaced, an older node can reappear and
// NATS elects leaders. A host that exited for that would take a second server down.
func (w *upgradeWait) outlasts(err error) bool {
	if !w.needed || time.Since(w.began) >= w.limit {
		return false
	}
	return errors.Is(err, cluster.ErrEvaluation) || bus.Passes(err)
}

// joinCheck is what the running nodes mean for one that starts.
type joinCheck struct {
	alone    bool     // no node is running
	conflict error    // why it may not join
	older    []string // the nodes of an older evaluation version, if they are the conflict
}

// checkAdmission refuses another installation, and a node that the running ones would not admit. Joining
// decides about nodes that do not respond.
func (n *Node) checkAdmission(ctx context.Context) error {
	began := time.Now()
	if n.upgradeWait.began.IsZero() {
		n.upgradeWait.began = began
	}
	found := n.checkRunning(ctx, joinCheck{})
	if n.config.InstallationName != "" { // read second, because a node stores the name before it responds
		named, err := n.conn.CheckName(ctx, n.config.InstallationName)
		unnamed := errors.Is(err, bus.ErrOtherInstallation) && !named
		mayName := errors.Is(err, bus.ErrNotInstalled) || (unnamed && found.alone)
		if err != nil && !mayName {
			return err
		}
	}
	limit := max(admissionWaitMin, admissionLeases*n.config.Lease)
	if found.older != nil {
		found = n.awaitOlder(ctx, found, cmp.Or(n.upgradeWait.limit, limit))
	}
	for found.conflict != nil && found.older == nil && time.Since(began) < limit {
		if retry.Sleep(ctx, admissionPollEvery) != nil {
			break
		}
		found = n.checkRunning(ctx, found)
	}
	return found.conflict
}

// awaitOlder waits until the older nodes have stopped. If the limit or ctx ends first, the result still has them.
func (n *Node) awaitOlder(ctx context.Context, waiting joinCheck, limit time.Duration) joinCheck {
	var logged []string
	var loggedAt time.Time
	absent := 0
	for absent > 0 || time.Since(n.upgradeWait.began) < limit {
		if !slices.Equal(logged, waiting.older) || time.Since(loggedAt) > waitingLogEvery {
			logged, loggedAt = waiting.older, time.Now()
			n.log.Info("waiting for the nodes of an older evaluation version to stop", "nodes", strings.Join(logged, ", "))
		}
		if retry.Sleep(ctx, admissionPollEvery) != nil {
			break
		}
		found := n.checkRunning(ctx, waiting)
		if found.older != nil {
			waiting, absent = found, 0
			continue
		}
		absent++
		if absent == absentPolls {
			return found
		}
	}
	return waiting
}

// checkRunning asks the running nodes. If they do not respond in time, the previous result stands.
func (n *Node) checkRunning(ctx context.Context, previous joinCheck) joinCheck {
	ctx, cancel := context.WithTimeout(ctx, admissionTimeout)
	defer cancel()
	status, err := Status(ctx, n.conn.NATS())
	if errors.Is(err, ErrNobody) {
		return joinCheck{alone: true}
	}
	if err != nil {
		return previous
	}
	return checkMembers(n.config.Name, status.Members)
}

// checkMembers looks for responding nodes with another evaluation version or, failing that, with the given name.
func checkMembers(name string, members []MemberStatus) joinCheck {
	var older []string
	var otherVersion, sameName error
	for _, m := range members {
		if !m.Answers {
			continue
		}
		if m.Evaluation < rules.EvaluationVersion {
			older = append(older, m.Name)
		}
		if m.Evaluation != rules.EvaluationVersion && otherVersion == nil {
			otherVersion = fmt.Errorf("%w: this build has evaluation %d, but node %q has %d; stop all nodes of the other version first",
				cluster.ErrEvaluation, rules.EvaluationVersion, m.Name, m.Evaluation)
		}
		if m.Name == name {
			sameName = fmt.Errorf("%w: %q; stop the other node, or choose another name with --name", cluster.ErrNameTaken, name)
		}
	}
	return joinCheck{conflict: cmp.Or(otherVersion, sameName), older: older}
}
