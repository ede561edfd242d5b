//go:build clocks

package e2e_test

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
)

const latelyText = "audience: lately\nwhen: {event: Seen, within: 2s}\n"

// TestClocks runs the real program with clocks that are wrong.
func TestClocks(t *testing.T) {
	path, err := program.BuildWithClock("../cmd/usher")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(filepath.Dir(path)); err != nil {
			t.Error(err)
		}
	})
	t.Run("the server is a day ahead for a moment", func(t *testing.T) { serverAhead(t, path) })
	t.Run("a node is an hour behind", func(t *testing.T) { nodeOff(t, path, -time.Hour) })
	t.Run("a node is an hour ahead", func(t *testing.T) { nodeOff(t, path, time.Hour) })
}

// serveBy starts a node with a settable clock, and waits until it is ready.
func serveBy(t *testing.T, clock *program.Clock, path string, args ...string) (p *program.Program, url, http string) {
	t.Helper()
	n := program.StartNode(t, program.NodeConfig{
		Binary: path, HTTP: program.AnyPort, Env: []string{clock.Variable()},
		Flags: append([]string{"--audiences", filepath.Dir(write(t, "lately.yaml", latelyText))}, args...),
	})
	return n.Program, n.NATS, n.HTTP
}

// see has a user enter the audience by an event of an instant, and exit by time.
func see(t *testing.T, c *usher.Client, key string, at time.Time) (exited usher.Transition) {
	t.Helper()
	w, err := c.Watch(limited(t), "lately")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	if err := c.Publish(limited(t), usher.Event{Type: usher.Track, Event: "Seen", UserID: key, Timestamp: at}); err != nil {
		t.Fatal(err)
	}
	expect(t, w, usher.Entered, "lately", usher.UserKey(key))
	return expect(t, w, usher.Exited, "lately", usher.UserKey(key))
}

// serverAhead sets the clock of a node and its embedded server a day ahead for one event, and then back.
// Users must keep entering, and exiting by time.
func serverAhead(t *testing.T, path string) {
	clock := program.NewClock(t)
	p, url, _ := serveBy(t, clock, path, "--listen", "127.0.0.1:0", "--data", t.TempDir())
	c := connect(t, url)
	see(t, c, "before", time.Now())
	clock.Set(t, 24*time.Hour)
	see(t, c, "meanwhile", time.Now().Add(24*time.Hour)) // a producer on the same machine
	clock.Set(t, 0)
	see(t, c, "after", time.Now())
	p.Await(t, p.Err, "alarm=log_ahead")
}

// nodeOff gives a node a clock that differs from its server's. Users must exit by the server's clock, and the
// node must report the difference.
func nodeOff(t *testing.T, path string, ahead time.Duration) {
	s := servers.Start(t, servers.Config{Partitions: 1})
	clock := program.NewClock(t)
	clock.Set(t, ahead)
	_, _, operators := serveBy(t, clock, path, "--nats", s.URL(), "--user", "usher", "--password", "usher", "--partitions", "1")
	c, err := usher.FromConn(s.Connect(t, "operator"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	began := time.Now()
	exited := see(t, c, "ann", began)
	if now := time.Now(); exited.At.Before(began.Add(2*time.Second).Truncate(time.Millisecond)) || now.Before(exited.At) {
		t.Errorf("ann acted at %v and left at %v, which was told at %v", began, exited.At, now)
	}
	response, err := http.Get(operators + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	shown := regexp.MustCompile(`(?m)^usher_nats_clock_ahead_seconds (\S+)$`).FindSubmatch(body)
	if shown == nil {
		t.Fatalf("the node does not show how its clock differs:\n%s", body)
	}
	if got, err := strconv.ParseFloat(string(shown[1]), 64); err != nil || time.Duration(got*float64(time.Second)).Round(time.Minute) != -ahead {
		t.Errorf("the servers' clock is shown as %s s ahead, %v; want %v", shown[1], err, -ahead)
	}
}
