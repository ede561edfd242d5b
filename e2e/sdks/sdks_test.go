//go:build sdks

package sdks

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/ushertest"
)

// events is how many each SDK sends, in batches of 5 if that is configurable. RudderStack's browser SDK
// queues at most 100.
const events = 80

// snowplowBrowser signs in after half of its events, and adds two products to a cart with each.
const snowplowBrowser = "@snowplow/browser-tracker"

// sdks are the commands that have each SDK send.
func sdks() map[string][]string {
	const python = "../../bin/python/bin/python"
	return map[string][]string{
		"@segment/analytics-node":      {"node", "testdata/segment-node.cjs"},
		"@segment/analytics-next":      {"node", "testdata/segment-browser.cjs"},
		"segment-analytics-python":     {python, "testdata/segment-python.py"},
		"segmentio/analytics-go":       {"../../bin/events/segment-go"},
		"com.segment.analytics.java":   {"java", "-cp", "../../bin/java/*", "testdata/segment-java/Ticks.java"},
		"@rudderstack/rudder-sdk-node": {"node", "testdata/rudder-node.cjs"},
		"@rudderstack/analytics-js":    {"node", "testdata/rudder-browser.cjs"},
		"rudder-sdk-python":            {python, "testdata/rudder-python.py"},
		snowplowBrowser:                {"node", "testdata/snowplow-browser.cjs"},
		"@snowplow/node-tracker":       {"node", "testdata/snowplow-node.cjs"},
		"snowplow-tracker":             {python, "testdata/snowplow-python.py"},
	}
}

// installation has two gateways that are real programs.
type installation struct {
	*ushertest.Installation
	t        *testing.T
	binary   string
	key      string
	gateways gateways
	programs [2]*program.Program
}

// start starts or restarts a gateway. The first is only a gateway, and the second is also a node.
func (i *installation) start(n int) {
	i.t.Helper()
	args := [2][]string{
		{"gateway", "--nats", i.URL, "--listen", "127.0.0.1:0"},
		{"serve", "--nats", i.URL, "--gateway", "127.0.0.1:0", "--http", ""},
	}[n]
	p := program.Start(i.t, exec.Command(i.binary, args...))
	i.programs[n] = p
	i.gateways.set(n, p.Await(i.t, p.Err, `events +(\S+)`)[1])
}

// replace restarts both gateways: the first gracefully, as an upgrade does, after its balancer has dropped
// it; the second, which is also a node, by a kill.
func (i *installation) replace() {
	i.t.Helper()
	i.gateways.set(0, "")
	i.programs[0].Signal(i.t, syscall.SIGTERM)
	if code := i.programs[0].End(i.t); code != 0 {
		i.t.Errorf("a gateway that was told to stop has exit code %d:\n%s", code, i.programs[0].Err)
	}
	i.start(0)
	i.programs[1].Kill(i.t)
	i.gateways.set(1, "")
	i.start(1)
}

// TestSDKs checks that no event is lost or counted twice while requests fail, a gateway restarts and a node
// is killed.
func TestSDKs(t *testing.T) {
	binary, err := program.Build("../../cmd/usher")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(filepath.Dir(binary)) })
	i := &installation{Installation: ushertest.Start(t), t: t, binary: binary, gateways: gateways{replace: make(chan chan struct{}, len(sdks()))}}
	n := strconv.Itoa(events)
	i.Apply(`
audience: all
when: {event: Tick, count: ` + n + `, within: lifetime}
---
audience: twice
when: {event: Tick, count: {gt: ` + n + `}, within: lifetime}
---
audience: every-product-once
when: {event: Product Added, count: {eq: ` + strconv.Itoa(2*events) + `}, within: lifetime}
---
audience: ended
when: {event: End, within: lifetime}
`)
	if i.key, err = i.Node.Conn().WriteKeys().Create(t.Context(), &bus.WriteKey{Name: "sdks"}); err != nil {
		t.Fatal(err)
	}
	for n := range i.programs {
		i.start(n)
	}
	sending, sent := sync.WaitGroup{}, make(chan struct{})
	for name, command := range sdks() {
		sending.Go(func() { t.Run(name, func(t *testing.T) { i.send(t, name, command) }) })
	}
	go func() {
		sending.Wait()
		close(sent)
	}()
	for {
		select {
		case replaced := <-i.gateways.replace:
			// One restart serves every SDK that waits. Otherwise the last would wait for those of all the others.
			waiting := len(i.gateways.replace)
			i.replace()
			close(replaced)
			for range waiting {
				close(<-i.gateways.replace)
			}
		case <-sent:
			for name := range sdks() {
				i.judge(name)
			}
			i.Await(usher.Entered, "every-product-once", snowplowBrowser)
			return
		}
	}
}

// send has one SDK send its events, of a user of its own.
func (i *installation) send(t *testing.T, user string, command []string) {
	b := &balancer{gateways: &i.gateways}
	server := httptest.NewServer(b)
	defer server.Close()
	cmd := exec.Command(command[0], append(command[1:], server.URL, i.key, user, strconv.Itoa(events))...)
	cmd.Env = []string{"NODE_PATH=../../bin/events/node_modules"}
	sdk := program.Start(t, cmd)
	sdk.Timeout = 3 * time.Minute // the one for Java tries again after 15, 33 and 42 s
	if code := sdk.End(t); code != 0 {
		t.Errorf("exit code %d, and it says:\n%s%s", code, sdk.Out, sdk.Err)
	}
	for fault := range b.failed {
		if n := b.failed[fault].Load(); n != rounds {
			t.Errorf("fault %d has happened to it %d times, want %d", fault, n, rounds)
		}
	}
	if n := b.requests.Load(); n < last {
		t.Errorf("it has sent %d requests, and so met no gateway that was restarted", n)
	}
}

// judge checks that each event of a user counted once.
func (i *installation) judge(user string) {
	i.t.Helper()
	i.Await(usher.Entered, "all", usher.UserKey(user))
	if err := i.Client.Publish(i.t.Context(), usher.Event{Event: "End", UserID: user}); err != nil {
		i.t.Fatal(err)
	}
	i.Await(usher.Entered, "ended", usher.UserKey(user)) // all that came before has counted
	if twice, err := i.Client.IsMember(i.t.Context(), "twice", usher.UserKey(user)); err != nil || twice {
		i.t.Errorf("an event of %s has counted twice: %t, %v", user, twice, err)
	}
}
