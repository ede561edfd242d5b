package servers_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/replicas"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/ops/spread"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// A user is a member after exactly two events, so that a lost one and a doubled one both show.
const pairsDefinition = "audience: pairs\nwhen: {event: Ping, count: {eq: 2}, within: lifetime}\n"

func TestSpreadFromThreeServersToFiveUnderLoad(t *testing.T) {
	t.Parallel()
	const partitions = 4
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: partitions})
	n := testnode.Start(t, node.Config{
		NATS:         &bus.Config{URL: c.URL(), User: "usher", Password: "usher"},
		Installation: bus.Installation{Partitions: partitions, Replicas: 3},
		Lease:        10 * time.Second,
	})
	n.Apply(pairsDefinition)
	js, err := jetstream.New(c.Connect(t, "usher"))
	testutil.Must(t, err)
	client, err := usher.Connect(c.URL(), usher.WithUser("operator", "operator"))
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	stopLoad := sendPairs(t, client)

	wantNoMoves(t, c, "three servers")
	c.Grow(t)
	c.Grow(t)
	awaitShardsFinding(t, c, bus.Warning)
	checkSpreadChangesNothing(t, c, js)

	interrupted, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	_, err = spreadAs(interrupted, t, c.URL(), "usher", spread.Config{Waiting: func(reason string) {
		if strings.Contains(reason, "is moving") {
			interrupt()
		}
	}})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("interrupted during a move: got %v, want %v", err, context.Canceled)
	}
	result, err := spreadAs(t.Context(), t, c.URL(), "usher", spread.Config{})
	testutil.Must(t, err)
	checkShares(t, js, result, partitions)
	checkLeaders(t, js, result.Leaders)
	wantNoMoves(t, c, "five servers")
	awaitShardsFinding(t, c, bus.Fine)
	users := stopLoad()
	t.Logf("%d users during %d moves: %+v", users, len(result.Moves), result.Servers)

	// After a restart, each user's third event finds the first two only in the moved streams.
	awaitTransitions(t, js, client, users, users)
	n.Restart()
	for user := range users {
		ping(t.Context(), client, user, 3)
	}
	awaitTransitions(t, js, client, 0, 2*users)
	checkSpreadAudit(t, n.Conn(), len(result.Moves)+len(result.Leaders))

	n.Stop()
	makeFirstServerFollow(t, c)
	c.Server(0).Kill()
	_, others, _ := strings.Cut(c.URL(), ",")
	for _, url := range []string{c.URL(), others} {
		if _, err := spreadAs(t.Context(), t, url, "usher", spread.Config{}); !errors.Is(err, replicas.ErrServerDown) {
			t.Errorf("with a killed server and --nats %s: got %v, want %v", url, err, replicas.ErrServerDown)
		}
	}
	checkRemovalOfKilledServer(t, c, others)
}

// makeFirstServerFollow waits until n1 knows another server as the cluster's leader. That saves time: with a leader
// that is elected only after n1's crash, each removal must observe n1's silence itself.
func makeFirstServerFollow(t *testing.T, c *servers.Cluster) {
	t.Helper()
	testutil.Eventually(t, func() error {
		leader := c.MetaLeader(t)
		if leader > 0 {
			return nil
		}
		if leader == 0 {
			c.MetaStepDown(t)
		}
		return errors.New("no other server than n1 leads the cluster")
	})
	c.AwaitReady(t)
}

// checkRemovalOfKilledServer expects n1 to be down. `make growth` also removes a running server.
func checkRemovalOfKilledServer(t *testing.T, c *servers.Cluster, others string) {
	t.Helper()
	conn, err := bus.Connect(t.Context(), bus.Config{URL: others, User: "usher", Password: "usher", ConnectPatience: testutil.Timeout})
	testutil.Must(t, err)
	defer conn.Close()
	system := c.Connect(t, "system")
	ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
	defer cancel()
	testutil.Eventually(t, func() error { // until n1 counts as down, the refusal says that it is silent
		_, err := spread.Remove(ctx, conn, system, "n2", spread.Config{})
		if err == nil {
			t.Fatal("another server was removed")
		}
		if errors.Is(err, replicas.ErrServerDown) {
			return nil
		}
		return err
	})
	for _, want := range []spread.ServerState{spread.Down, spread.NotMember} {
		if got, err := spread.Remove(ctx, conn, system, "n1", spread.Config{}); err != nil || got != want {
			t.Fatalf("removing the killed server: got the state %d and %v, want %d", got, err, want)
		}
	}
	js, err := jetstream.New(conn.NATS())
	testutil.Must(t, err)
	for p := range 4 {
		if on, _ := placementOf(t, js, subject.LogStream(p)); len(on) != 3 || slices.Contains(on, "n1") {
			t.Errorf("log %d: got the servers %v, want three without n1", p, on)
		}
	}
}

func spreadAs(ctx context.Context, t *testing.T, url, user string, cfg spread.Config) (spread.Result, error) {
	t.Helper()
	conn, err := bus.Connect(ctx, bus.Config{URL: url, User: user, Password: user, ConnectPatience: testutil.Timeout})
	testutil.Must(t, err)
	defer conn.Close()
	return spread.Run(ctx, conn, cfg)
}

func wantNoMoves(t *testing.T, c *servers.Cluster, when string) {
	t.Helper()
	if got, err := spreadAs(t.Context(), t, c.URL(), "usher", spread.Config{DryRun: true}); err != nil || len(got.Moves) > 0 {
		t.Fatalf("%s that are even: got the moves %v and %v, want none", when, got.Moves, err)
	}
}

// checkSpreadChangesNothing tries the operator's credentials, which may only plan.
func checkSpreadChangesNothing(t *testing.T, c *servers.Cluster, js jetstream.JetStream) {
	t.Helper()
	plan, err := spreadAs(t.Context(), t, c.URL(), "operator", spread.Config{DryRun: true})
	if err != nil || len(plan.Moves) == 0 || !strings.HasPrefix(plan.Moves[0].Stream, "SNAPSHOTS_") {
		t.Fatalf("dry run: got %+v and %v, want a shard's move first", plan, err)
	}
	if _, err := spreadAs(t.Context(), t, c.URL(), "operator", spread.Config{}); !errors.Is(err, replicas.ErrNotPermitted) {
		t.Fatalf("as the operator: got %v, want %v", err, replicas.ErrNotPermitted)
	}
	if on, _ := placementOf(t, js, plan.Moves[0].Stream); !slices.Contains(on, plan.Moves[0].From) {
		t.Fatalf("after a dry run and a refusal: got %v, want %s among them", on, plan.Moves[0].From)
	}
}

// checkShares compares the reported shares with the streams' own state.
func checkShares(t *testing.T, js jetstream.JetStream, result spread.Result, partitions int) {
	t.Helper()
	snapshots, logs := make(map[string]float64), make(map[string]float64)
	for p := range partitions {
		for stream, shares := range map[string]map[string]float64{subject.SnapshotLayout(partitions).Stream(p): snapshots, subject.LogStream(p): logs} {
			on, _ := placementOf(t, js, stream)
			for _, server := range on {
				shares[server] += 100 / float64(partitions)
			}
		}
	}
	if len(result.Servers) != 5 {
		t.Fatalf("servers: got %+v, want 5", result.Servers)
	}
	for _, s := range result.Servers {
		if s.After.Snapshots != snapshots[s.Name] || s.After.Logs != logs[s.Name] || s.After.Others > 75 {
			t.Errorf("%s: got %+v, want %v%% of the snapshots, %v%% of the logs and at most 75%% of the others", s.Name, s.After, snapshots[s.Name], logs[s.Name])
		}
	}
	for _, shares := range []map[string]float64{snapshots, logs} {
		if got, want := slices.Sorted(maps.Values(shares)), []float64{50, 50, 50, 75, 75}; !slices.Equal(got, want) {
			t.Errorf("shares: got %v, want %v", got, want)
		}
	}
}

// checkLeaders compares the last change with the stream's state. On a busy machine, an election may undo an earlier one.
func checkLeaders(t *testing.T, js jetstream.JetStream, changes []replicas.Move) {
	t.Helper()
	for _, last := range changes[max(len(changes)-1, 0):] {
		stream, err := js.Stream(t.Context(), last.Stream)
		testutil.Must(t, err)
		if got := stream.CachedInfo().Cluster.Leader; got != last.To {
			t.Errorf("the leader of %s: got %s, want %s", last.Stream, got, last.To)
		}
	}
}

func checkSpreadAudit(t *testing.T, conn *bus.Conn, moves int) {
	t.Helper()
	page, err := control.New(conn, control.Config{}).Audit(t.Context(), &control.AuditQuery{})
	testutil.Must(t, err)
	got := page.Records
	if len(got) != 2 || got[0].Action != "cluster.spread" || len(got[0].Items) != moves || got[0].Unconfirmed || !got[1].Unconfirmed {
		t.Errorf("audit log: got %+v, want a record of %d moves after an unconfirmed one", got, moves)
	}
}

// sendPairs sends two events for one user after another, until stop is called, which returns their number.
func sendPairs(t *testing.T, client *usher.Client) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	users := 0
	sender.Go(func() {
		for range retry.Ticks(ctx, 20*time.Millisecond) {
			ping(t.Context(), client, users, 1)
			ping(t.Context(), client, users, 2)
			users++
		}
	})
	stop = func() int {
		cancel()
		sender.Wait()
		return users
	}
	t.Cleanup(func() { stop() })
	return stop
}

// ping sends a user's nth event until it is acknowledged.
func ping(ctx context.Context, client *usher.Client, user, nth int) {
	event := usher.Event{Event: "Ping", UserID: fmt.Sprint("user", user), MessageID: fmt.Sprint(user, "-", nth)}
	for client.Publish(ctx, event) != nil {
		if retry.Sleep(ctx, 20*time.Millisecond) != nil {
			return
		}
	}
}

func awaitTransitions(t *testing.T, js jetstream.JetStream, client *usher.Client, members, transitions int) {
	t.Helper()
	testutil.Eventually(t, func() error {
		count, err := client.Count(t.Context(), "pairs")
		if err != nil {
			return err
		}
		_, stored := placementOf(t, js, subject.StreamTransitions)
		if count != members || stored != uint64(transitions) {
			return fmt.Errorf("got %d members and %d transitions, want %d and %d", count, stored, members, transitions)
		}
		return nil
	})
}
