package destination

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/work"
)

const (
	jobGroup = "mailer"
	// jobFields describe a group whose jobs last until the test ends them.
	jobFields = "audience: cart, to: workers, ack_wait: 1h"
)

// jobCluster runs a real NATS server and the nodes' services on a fake clock. The test stores the transitions of one
// destination, and plays its workers.
type jobCluster struct {
	*testing.T
	server   *embedded.Server
	nc       *nats.Conn
	js       jetstream.JetStream
	control  *control.Service
	receiver preset.Sender  // of a destination that is no group
	stored   map[string]int // transitions, by subject
	first    uint64         // the sequence of the first transition
	cause    usher.Cause    // of the next transitions; default: an event

	recipient func(RecipientRequest) *Recipient // optional

	mu    sync.Mutex
	peers []string
}

// simulateJobs runs a test with a destination that has these fields, and no node yet.
func simulateJobs(t *testing.T, fields string, test func(*jobCluster)) {
	t.Helper()
	simulateJobsAt(t, 0, fields, test)
}

// simulateJobsAt is simulateJobs from a time of the day in UTC.
func simulateJobsAt(t *testing.T, start time.Duration, fields string, test func(*jobCluster)) {
	t.Helper()
	simulateNATS(t, func(t *testing.T) {
		pass(start)
		server, err := embedded.Start(embedded.Config{Data: t.TempDir(), Partitions: 1})
		testutil.Must(t, err)
		t.Cleanup(func() {
			testutil.Must(t, server.Shutdown())
			pass(time.Minute) // for the goroutines that end with a timeout
		})
		conn, err := bus.Connect(t.Context(), bus.Config{InProcess: server.InProcess()})
		testutil.Must(t, err)
		t.Cleanup(conn.Close)
		_, err = conn.Install(t.Context(), bus.Installation{Partitions: 1})
		testutil.Must(t, err)

		c := &jobCluster{T: t, server: server, nc: conn.NATS(), stored: make(map[string]int)}
		c.js, err = jetstream.New(c.nc)
		testutil.Must(t, err)
		transitions, err := c.js.Stream(t.Context(), subject.StreamTransitions)
		testutil.Must(t, err)
		c.first = transitions.CachedInfo().State.LastSeq + 1
		c.control = control.New(conn, control.Config{Kinds: control.Kinds{catalog.Resource(), catalog.ChannelResource()}})
		c.apply(fields)
		test(c)
	})
}

// apply stores the destination, and lets the nodes notice it.
func (c *jobCluster) apply(fields string) {
	c.Helper()
	const audiences = "---\n{audience: cart, when: {event: Added}}\n---\n{audience: vip, when: {event: Paid}}\n"
	c.applyText(fmt.Sprintf("%s---\n{destination: %s, %s}\n", audiences, jobGroup, fields))
}

func (c *jobCluster) applyText(text string) {
	c.Helper()
	documents, err := c.control.Kinds().Parse(map[string][]byte{"test.yaml": []byte(text)})
	testutil.Must(c, err)
	c.change(&control.Request{Documents: documents})
}

func (c *jobCluster) change(request *control.Request) {
	c.Helper()
	_, err := c.control.Apply(c.Context(), control.Actor{Name: "test"}, request)
	testutil.Must(c, err)
	pass(2 * time.Second)
}

// jobNode is a running service.
type jobNode struct{ *Service }

func (c *jobCluster) start(name string) *jobNode {
	c.Helper()
	n := new(jobNode)
	conn, err := bus.Connect(c.Context(), bus.Config{InProcess: c.server.InProcess()})
	testutil.Must(c, err)
	c.Cleanup(conn.Close)
	c.join(name)
	n.Service = NewService(conn, ServiceConfig{
		Peers: c.listPeers,
		Self:  func() string { return name },
		Open:  func(preset.Config) (preset.Sender, error) { return c.receiver, nil },
		Recipient: func(_ context.Context, r RecipientRequest) (*Recipient, error) {
			if c.recipient != nil {
				return c.recipient(r), nil
			}
			return &Recipient{UserID: string(r.Key)}, nil
		},
	})
	var running sync.WaitGroup
	running.Go(func() { n.Run(c.Context()) })
	c.Cleanup(running.Wait)
	c.Cleanup(n.AbandonWork)
	pass(time.Second)
	return n
}

// die silences the node, which stays among the peers.
func (n *jobNode) die() { n.conn.NATS().Close() }

func (c *jobCluster) join(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.peers = append(c.peers, name)
}

func (c *jobCluster) listPeers() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.peers)
}

// playPeer adds a node whose responses about its jobs come from a function.
func (c *jobCluster) playPeer(respond func(*jobsRequest) jobsResponse) {
	c.Helper()
	c.join("peer")
	_, err := c.nc.Subscribe(subjectJobs, func(m *nats.Msg) {
		request := new(jobsRequest)
		if err := json.Unmarshal(m.Data, request); err != nil {
			c.Error(err)
		}
		response := respond(request)
		response.Service, response.Node = "peer", "peer"
		body, _ := json.Marshal(response)
		_ = m.Respond(body)
	})
	testutil.Must(c, err)
}

// playBarrier responds to triggers as the partitions' owners would.
func (c *jobCluster) playBarrier(respond func() CaughtUp) {
	c.Helper()
	_, err := c.nc.Subscribe(SubjectCaughtUp, func(m *nats.Msg) {
		response := respond()
		response.Partitions = 1
		body, _ := json.Marshal(response)
		_ = m.Respond(body)
	})
	testutil.Must(c, err)
}

// toggle makes each user enter or leave the audience cart.
func (c *jobCluster) toggle(users ...string) {
	c.Helper()
	for _, user := range users {
		c.toggleIn("cart", user)
	}
}

func (c *jobCluster) toggleIn(audience, user string) {
	c.Helper()
	to := subject.Transition(audience, subject.Token(user))
	c.stored[to]++
	n := c.stored[to]
	kind := []usher.TransitionType{usher.Exited, usher.Entered}[n%2]
	_, err := c.js.Publish(c.Context(), to, fmt.Appendf(nil,
		`{"type":%q,"audience":%q,"version":1,"key":%q,"userId":%q,"n":%d,"position":"1-%d-0","at":%q,"cause":%q}`,
		kind, audience, user, user, n, n, time.Now().Format(time.RFC3339Nano), cmp.Or(c.cause, usher.CauseEvent)))
	testutil.Must(c, err)
}

// next asks for work until it gets some, or at least the timeout has passed. It returns "USER TYPE", or "".
func (c *jobCluster) next(timeout time.Duration) (transition, ack string) {
	c.Helper()
	for began := time.Now(); time.Since(began) < timeout; {
		m, err := c.nc.Request(work.Next(jobGroup), nil, work.Wait+time.Second)
		if err != nil || len(m.Data) == 0 {
			pass(10 * time.Millisecond)
			continue
		}
		var got summary
		testutil.Must(c, json.Unmarshal(m.Data, &got))
		return fmt.Sprint(got.Key, " ", got.Type), m.Header.Get(work.HeaderAck)
	}
	return "", ""
}

// take begins a job, and returns the subject of its acknowledgement.
func (c *jobCluster) take(want string) (ack string) {
	c.Helper()
	got, ack := c.next(30 * time.Second)
	if got != want {
		c.Fatalf("a worker got %q, want %q", got, want)
	}
	return ack
}

func (c *jobCluster) expectNoWork(during time.Duration) {
	c.Helper()
	if got, _ := c.next(during); got != "" {
		c.Fatalf("a worker got %q, want nothing for %v", got, during)
	}
}

// reply sends an acknowledgement, which a node must accept.
func (c *jobCluster) reply(ack, body string) {
	c.Helper()
	c.expectCode(ack, body, "")
}

func (c *jobCluster) expectTakenBack(ack string) {
	c.Helper()
	c.expectCode(ack, work.InProgress, work.CodeAckExpired)
}

func (c *jobCluster) expectCode(ack, body, want string) {
	c.Helper()
	m, err := c.nc.Request(ack, []byte(body), time.Second)
	testutil.Must(c, err)
	if got := m.Header.Get("Usher-Error-Code"); got != want {
		c.Fatalf("%s: got the error code %q, want %q", body, got, want)
	}
	pass(10 * time.Millisecond)
}

func (c *jobCluster) expectElapsed(since time.Time, least, most time.Duration) {
	c.Helper()
	if got := time.Since(since); got < least || got > most {
		c.Errorf("it took %v, want %v to %v", got, least, most)
	}
}

func (c *jobCluster) destination(n *jobNode) *stored {
	c.Helper()
	d, err := n.find(c.Context(), jobGroup)
	testutil.Must(c, err)
	return d
}

func (c *jobCluster) status(n *jobNode) Status {
	c.Helper()
	all, err := n.Statuses(c.Context())
	testutil.Must(c, err)
	return all[0]
}

// movePin releases the pin, as a change of the consumer's leader does, until NATS gives it to a node. Some transition
// must be unacknowledged.
func (c *jobCluster) movePin(to *jobNode) {
	c.Helper()
	unpin := strings.Join([]string{"$JS.API.CONSUMER.UNPIN", subject.StreamTransitions, c.destination(to).durable()}, ".")
	for range 30 {
		_, err := c.nc.Request(unpin, []byte(`{"group":"`+pinGroup+`"}`), time.Second)
		testutil.Must(c, err)
		pass(3 * time.Second)
		if to.hub.Serves(jobGroup) {
			return
		}
	}
	c.Fatal("the pin has not moved")
}

// finishWork begins a node's shutdown, and returns when the node has no job left.
func (c *jobCluster) finishWork(n *jobNode, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(c.Context(), timeout)
	defer cancel()
	n.FinishWork(ctx)
	synctest.Wait()
}

// deadLetter makes a dead letter of each user's entry.
func (c *jobCluster) deadLetter(users ...string) {
	c.Helper()
	for _, user := range users {
		c.toggle(user)
		c.reply(c.take(user+" entered"), work.Term)
	}
}

// redrive starts one round on a node.
func (c *jobCluster) redrive(n *jobNode, tried ...uint64) <-chan Redriven {
	done := make(chan Redriven, 1)
	var running sync.WaitGroup
	c.Cleanup(running.Wait)
	running.Go(func() {
		ctx, cancel := context.WithTimeout(c.Context(), redriveTimeout)
		defer cancel()
		result, err := n.Redrive(ctx, jobGroup, tried...)
		if err != nil {
			c.Error(err)
		}
		done <- result
	})
	return done
}

// expectRound waits for a round, and compares its summary.
func (c *jobCluster) expectRound(done <-chan Redriven, want string) Redriven {
	c.Helper()
	result := <-done
	if got := fmt.Sprint(result.Sent, " sent", result.Unsent()); got != want {
		c.Fatalf("the redrive: got %q (%s), want %q", got, result.LastError, want)
	}
	return result
}
