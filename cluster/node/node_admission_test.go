package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules"
)

// runningNode returns a node whose evaluation version is ahead of this build's by some number.
func runningNode(name string, ahead int) MemberStatus {
	return MemberStatus{Name: name, Answers: true, Evaluation: rules.EvaluationVersion + ahead}
}

func TestOnlyOlderNodesAreAwaited(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		members  []MemberStatus
		conflict error
		older    []string
	}{
		"same version": {[]MemberStatus{runningNode("a", 0)}, nil, nil},
		"same name":    {[]MemberStatus{runningNode("me", 0)}, cluster.ErrNameTaken, nil},
		"silent":       {[]MemberStatus{{Name: "me"}}, nil, nil},
		"newer":        {[]MemberStatus{runningNode("a", 1)}, cluster.ErrEvaluation, nil},
		"older":        {[]MemberStatus{runningNode("a", -1), runningNode("me", -1)}, cluster.ErrEvaluation, []string{"a", "me"}},
	} {
		got := checkMembers("me", c.members)
		if !errors.Is(got.conflict, c.conflict) || !slices.Equal(got.older, c.older) {
			t.Errorf("%s: got %v and %v, want %v and %v", name, got.conflict, got.older, c.conflict, c.older)
		}
	}
}

func TestUpgradeRepeatsOnlyStartsThatMaySucceed(t *testing.T) {
	t.Parallel()
	began := time.Now().Add(-time.Hour)
	unlimited := upgradeWait{limit: math.MaxInt64, began: began, needed: true}
	for name, c := range map[string]struct {
		wait upgradeWait
		err  error
		want bool
	}{
		"an older node is back": {unlimited, cluster.ErrEvaluation, true},
		"an election":           {unlimited, context.DeadlineExceeded, true},
		"a newer installation":  {unlimited, bus.ErrEvaluation, false},
		"the same name":         {unlimited, cluster.ErrNameTaken, false},
		"no upgrade":            {upgradeWait{limit: math.MaxInt64, began: began}, context.DeadlineExceeded, false},
		"too late":              {upgradeWait{limit: time.Minute, began: began, needed: true}, cluster.ErrEvaluation, false},
	} {
		if got := c.wait.outlasts(fmt.Errorf("start: %w", c.err)); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestStartWritesNothingWhileOlderNodeRuns(t *testing.T) {
	t.Parallel()
	url := testserver.Start(t, embedded.Config{}).ClientURL()
	nc, err := nats.Connect(url)
	testutil.Must(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	testutil.Must(t, err)
	old := []MemberStatus{runningNode("old", -1)}
	// One response for the refused start. In the second, the old node is briefly absent before it stops.
	responses := [][]MemberStatus{old, old, nil, old}
	next := 0
	sub, err := nc.Subscribe(subject.RequestStatus, func(m *nats.Msg) {
		if account, err := js.AccountInfo(t.Context()); err != nil || account.Streams > 0 {
			t.Errorf("beside an older node: got %+v, %v, want no streams", account, err)
		}
		status, _ := json.Marshal(ClusterStatus{Members: responses[next]})
		next++
		_ = m.Respond(status)
	})
	testutil.Must(t, err)
	testutil.Must(t, sub.AutoUnsubscribe(len(responses)))
	testutil.Must(t, nc.Flush())

	_, err = Start(t.Context(), Config{NATS: &bus.Config{URL: url}, UpgradeWait: time.Nanosecond})
	if !errors.Is(err, cluster.ErrEvaluation) {
		t.Fatalf("without time to wait: got %v, want %v", err, cluster.ErrEvaluation)
	}
	startForTest(t, func(c *Config) { c.NATS, c.UpgradeWait = &bus.Config{URL: url}, math.MaxInt64 })
	if sub.IsValid() {
		t.Error("the node started before the older one had stopped")
	}
}
