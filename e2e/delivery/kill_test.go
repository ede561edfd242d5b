package delivery

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

var (
	kills     = flag.Int("kills", 2, "rounds of TestKilledNodes, of about 10 s each")
	clustered = flag.Bool("cluster", false, "run TestKilledNodes on three NATS servers, and kill those too")
	seed      = flag.Uint64("seed", 1, "seed of TestKilledNodes")
)

// nodeVariable makes the test binary a node of the NATS server that it names.
const nodeVariable = "USHER_TEST_NODE_OF"

func TestMain(m *testing.M) {
	url := os.Getenv(nodeVariable)
	if url == "" {
		os.Exit(m.Run())
	}
	n, err := node.Start(context.Background(), node.Config{
		NATS: &bus.Config{URL: url, User: "usher", Password: "usher"}, Installation: bus.Installation{Partitions: 2}, OpenDestination: open,
	})
	if err == nil {
		fmt.Println("started")
		<-n.Failed()
		err = n.Err()
	}
	fmt.Println(err)
	os.Exit(1)
}

func startProcess(t *testing.T, url string) *program.Program {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), nodeVariable+"="+url)
	p := program.Start(t, cmd)
	p.Await(t, p.Out, "started")
	return p
}

// startServers starts NATS. The function kills and restarts a server of a cluster.
func startServers(s *site) (url string, restart func(round int)) {
	s.Helper()
	if *clustered {
		cluster := servers.Start(s, servers.Config{Servers: 3, Partitions: 2})
		return cluster.URL(), func(round int) {
			cluster.Server(round % 3).Kill()
			cluster.Server(round % 3).Start()
			cluster.AwaitReady(s)
		}
	}
	server, err := embedded.Start(embedded.Config{Data: s.TempDir(), Listen: "127.0.0.1:0", Partitions: 2})
	testutil.Must(s, err)
	s.Cleanup(func() { testutil.Must(s, server.Shutdown()) })
	return server.ClientURL(), func(int) {}
}

// startNodes starts two nodes in processes of their own, and connects the site.
func startNodes(t *testing.T, s *site, url string) []*program.Program {
	t.Helper()
	nodes := []*program.Program{startProcess(t, url), startProcess(t, url)}
	conn, err := bus.Connect(t.Context(), bus.Config{URL: url, User: "operator", Password: "operator"})
	testutil.Must(s, err)
	t.Cleanup(conn.Close)
	s.client, err = usher.Connect(url, usher.WithUser("operator", "operator"))
	testutil.Must(s, err)
	t.Cleanup(s.client.Close)
	s.control, s.service = control.New(conn, control.Config{Kinds: kinds()}), destination.NewService(conn, destination.ServiceConfig{Open: open})
	s.applyCart()
	return nodes
}

// flaky fails three requests in ten, and a few of them for good.
func flaky(random *rand.Rand) int {
	switch n := random.IntN(100); {
	case n < 2:
		return http.StatusBadRequest
	case n < 30:
		return http.StatusServiceUnavailable
	}
	return http.StatusOK
}

// staleTriggers returns a flaky receiver that fails the test if an entry is
// attempted again after the receiver has seen its exit in the stream.
func staleTriggers(s *site, random *rand.Rand) func(*call) int {
	js, err := jetstream.New(s.client.Conn())
	testutil.Must(s, err)
	stream, err := js.Stream(s.Context(), subject.StreamTransitions)
	testutil.Must(s, err)
	exited := map[string]bool{}
	return func(c *call) int {
		if exited[c.ID] || c.Type != "entered" {
			s.Errorf("an attempt started after the exit was stored: %+v", c)
		}
		hasExited := func() bool {
			var last usher.Transition
			m, err := stream.GetLastMsgForSubject(s.Context(), "transitions.cart."+c.Key)
			return err == nil && last.UnmarshalJSON(m.Data) == nil && last.N > c.N
		}
		status, deadline := flaky(random), time.Now()
		if status != http.StatusOK && random.IntN(2) == 0 { // the user pays before the retry
			_ = s.client.Publish(s.Context(), usher.Event{Event: "Order Completed", UserID: c.Key})
			// The wait is short, because the user's owner may just have been killed.
			deadline = time.Now().Add(50 * time.Millisecond)
		}
		exited[c.ID] = hasExited()
		for !exited[c.ID] && time.Now().Before(deadline) {
			exited[c.ID] = hasExited()
		}
		return status
	}
}

// TestKilledNodes kills nodes while users enter and exit and receivers fail at
// random. The mirror must end equal to the member list, and no trigger may be
// attempted after its exit.
func TestKilledNodes(t *testing.T) {
	t.Parallel()
	s := &site{TB: t}
	url, restartServer := startServers(s)
	nodes := startNodes(t, s, url)
	random, failures := rand.New(rand.NewPCG(*seed, 0)), rand.New(rand.NewPCG(*seed, 1))
	mirror := receive(t, func(*call) int { return flaky(failures) })
	trigger := receive(t, staleTriggers(s, rand.New(rand.NewPCG(*seed, 2))))
	s.apply("{destination: mirror, audience: cart, attempts: 3, url: '%s'}\n---\n"+
		"{destination: trigger, audience: cart, attempts: 3, mode: trigger, url: '%s'}", mirror.URL, trigger.URL)
	users := names("u", 100)
	traffic := func() {
		for range 150 {
			s.track([]string{"Product Added", "Order Completed"}[random.IntN(2)], users[random.IntN(len(users))])
		}
	}
	for round := range *kills {
		mirrored, triggered := mirror.count(), trigger.count()
		traffic()
		s.until("both destinations are sending", func() bool { return mirror.count() > mirrored+20 && trigger.count() > triggered })
		traffic()
		i := round % len(nodes) // in turn, so that no node stays the active one
		nodes[i].Kill(t)
		traffic()
		nodes[i] = startProcess(t, url)
		restartServer(round)
	}
	s.await("trigger", func(s *destination.Status) bool { return s.Pending == 0 && s.Skipped[destination.SkipLeft] > 0 })
	s.until("the nodes have read the log", func() bool {
		status, err := node.Status(t.Context(), s.client.Conn())
		return err == nil && status.Ready && status.Total.Lag == 0 && status.Total.Unacknowledged == 0
	})
	s.await("trigger", func(s *destination.Status) bool { return s.Pending == 0 })
	s.await("mirror", func(s *destination.Status) bool { return s.Pending == 0 })
	mirror.set(always(http.StatusOK))
	s.await("mirror", func(status *destination.Status) bool {
		_, err := s.service.Redrive(t.Context(), "mirror")
		return err == nil && status.Pending == 0 && status.DeadLetters == 0
	})
	compare(s, mirror.calls())
	t.Logf("%d kills, %d mirror requests, %d trigger requests", *kills, mirror.count(), trigger.count())
}

// compare checks the calls' order, and their result against the member list.
func compare(s *site, calls []call) {
	s.Helper()
	mirrored, last := map[string]bool{}, map[string]uint64{}
	for _, c := range calls {
		if c.N < last[c.Key] {
			s.Errorf("%s: transition %d came after %d", c.Key, c.N, last[c.Key])
		}
		if last[c.Key], mirrored[c.Key] = c.N, true; c.Type == "exited" {
			delete(mirrored, c.Key)
		}
	}
	members, err := s.client.Members(s.Context(), "cart")
	testutil.Must(s, err)
	var want []string
	for _, m := range members {
		want = append(want, string(m.Key))
	}
	if got := slices.Sorted(maps.Keys(mirrored)); !slices.Equal(got, want) || len(want) == 0 {
		s.Errorf("the mirror has %v, the audience %v", got, want)
	}
}
