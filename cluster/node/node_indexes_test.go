package node

import (
	"math"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/indexbudget"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestIndexBudgetFollowsOnlyAKnownLimit(t *testing.T) {
	t.Parallel()
	const none, live = math.MaxInt64, 500
	external := new(bus.Config)
	for name, tt := range map[string]struct {
		config              Config
		limit, budget, room int64
		ownsFirst, keeps    bool
	}{
		"embedded":          {limit: 800, budget: 200, room: -100, keeps: true},
		"without a limit":   {limit: none, room: none/2 - live, keeps: true},
		"turned off":        {config: Config{IndexMemory: -1}, limit: 800, budget: -1, room: -100, keeps: true},
		"separate":          {config: Config{NATS: external}, limit: 800, room: none},
		"separate, and set": {config: Config{NATS: external, IndexMemory: 7}, budget: 7, room: none, ownsFirst: true, keeps: true},
		"hosts the leader":  {config: Config{NATS: external, HostedServer: "a"}, limit: 800, budget: 200, room: -100, keeps: true},
		"hosts a follower":  {config: Config{NATS: external, HostedServer: "b"}, limit: 800, budget: 200, room: -100, ownsFirst: true},
	} {
		budget, room := tt.config.indexBudget(tt.limit), tt.config.indexRoom(tt.limit, live)
		keeps := tt.config.keepsIndexes(&jetstream.ClusterInfo{Leader: "a"}, tt.ownsFirst)
		if budget != tt.budget || room != tt.room || keeps != tt.keeps {
			t.Errorf("%s: got budget %d, room %d, keeps: %t, want %d, %d, %t", name, budget, room, keeps, tt.budget, tt.room, tt.keeps)
		}
	}
}

func TestIndexBudgetIsThatOfTheSmallestHost(t *testing.T) {
	t.Parallel()
	with := func(budget int64) MemberStatus {
		return MemberStatus{Answers: true, MaxLevel: indexbudget.ReportedFrom, IndexMemory: budget}
	}
	for name, tt := range map[string]struct {
		other MemberStatus
		want  int64
	}{
		"smaller":          {with(3), 3},
		"without a server": {with(0), 8},
		"turned off":       {with(-1), -1},
		"silent":           {MemberStatus{MaxLevel: indexbudget.ReportedFrom}, 0},
		"not upgraded":     {MemberStatus{Answers: true, MaxLevel: indexbudget.ReportedFrom - 1}, 0},
	} {
		if got := sharedIndexBudget([]MemberStatus{with(8), tt.other, with(9)}); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

func TestDefaultBudgetDoesNotReachSeparateServers(t *testing.T) {
	t.Parallel()
	hosts, separate := MemberStatus{IndexMemory: 8}, MemberStatus{}
	if knowsEachReplicasLimit([]MemberStatus{hosts, separate, separate}, 3) {
		t.Error("one of three servers runs in a node: got known limits, want none")
	}
	if !knowsEachReplicasLimit([]MemberStatus{hosts, hosts, separate, hosts}, 3) {
		t.Error("all three servers run in nodes: got no known limits, want them")
	}
}

func TestOutdatedLiveHeapIsRefreshedTwice(t *testing.T) {
	t.Parallel()
	var (
		heap        heapRefresher
		collections int64
	)
	for i, round := range []struct {
		collected bool // by the runtime, since the last round
		room      int64
		want      bool
	}{
		{collected: true, room: -1},
		{room: -1, want: true},
		{room: -1, want: true},
		{room: -1}, // the heap is really that large
		{room: -1},
		{collected: true, room: -1},
		{room: -1, want: true},
		{room: 0},
	} {
		if round.collected {
			collections++
		}
		got := heap.isDue(collections, round.room)
		if got != round.want {
			t.Fatalf("round %d: got %t, want %t", i, got, round.want)
		}
		if got {
			collections++
		}
	}
}

func TestIndexJobTouchesALongStreamOnItsOwnConnection(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n, err := Start(ctx, Config{
		Server:       embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0"},
		Installation: bus.Installation{Partitions: 1}, IndexMemory: 1 << 20,
	})
	testutil.Must(t, err)
	defer func() { testutil.Must(t, n.Stop(ctx)) }()
	testutil.Must(t, n.AwaitReady(ctx))
	job := indexJob{node: n}
	defer job.close()
	testutil.Must(t, job.step(ctx))
	if job.conn != nil {
		t.Error("got a connection for an empty stream, want none")
	}
	const files, touchesPerFile = 4, 4
	for range files * 8 {
		_, err := n.conn.NATS().Request(subject.Transition("vip", "ann"), make([]byte, 512<<10), testutil.Timeout)
		testutil.Must(t, err)
	}
	testutil.Must(t, job.step(ctx))
	if got := job.conn.NATS().Stats().InMsgs; got < files*touchesPerFile {
		t.Errorf("got %d responses, want at least %d", got, files*touchesPerFile)
	}
}
