package servers_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

func limited(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	t.Cleanup(cancel)
	return ctx
}

// newStream makes a stream of three replicas in the cluster.
func newStream(t *testing.T, nc *nats.Conn, replicas int) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	mustPersist(t, "create the stream", func(ctx context.Context) error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "LOG_0", Subjects: []string{"usher.log.0.*"}, Replicas: replicas})
		return err
	})
	return js
}

// store publishes until it is acknowledged.
func store(t *testing.T, js jetstream.JetStream, text string) {
	t.Helper()
	mustPersist(t, "store "+text, func(ctx context.Context) error {
		_, err := js.Publish(ctx, "usher.log.0.events", []byte(text))
		return err
	})
}

// persist retries until do succeeds, because a request gets no response when its leader steps down.
func persist(what string, do func(context.Context) error) error {
	const attempt = 2 * time.Second
	for end := time.Now().Add(testutil.Timeout); ; {
		ctx, cancel := context.WithTimeout(context.Background(), attempt)
		err := do(ctx)
		cancel()
		if err == nil {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}

func mustPersist(t *testing.T, what string, do func(context.Context) error) {
	t.Helper()
	if err := persist(what, do); err != nil {
		t.Fatal(err)
	}
}

func stored(t *testing.T, js jetstream.JetStream) uint64 {
	t.Helper()
	var messages uint64
	mustPersist(t, "look at the stream", func(ctx context.Context) error {
		stream, err := js.Stream(ctx, "LOG_0")
		if err == nil {
			messages = stream.CachedInfo().State.Msgs
		}
		return err
	})
	return messages
}

// leads waits for a stream's leader.
func leads(t *testing.T, c *servers.Cluster, stream string) int {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(testutil.Timeout); ; <-tick.C {
		if leader := c.StreamLeader(t, stream); leader >= 0 {
			return leader
		}
		if time.Now().After(end) {
			t.Fatalf("nobody leads %s", stream)
		}
	}
}

// TestClusterFaults stops a cluster's servers in every way, and checks that no acknowledged message is lost.
func TestClusterFaults(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, ProxyRoutes: true})
	js := newStream(t, c.Connect(t, "usher"), 3)
	store(t, js, "1")
	first := leads(t, c, "LOG_0")
	c.Server(first).Kill()
	store(t, js, "2")
	if now := leads(t, c, "LOG_0"); now == first {
		t.Errorf("a killed server leads the stream")
	}
	c.Server(first).Start()
	c.AwaitReady(t)

	leader := leads(t, c, "LOG_0")
	c.Server(leader).Freeze()
	other := c.Connect(t, "usher", nats.Timeout(time.Second))
	again, err := jetstream.New(other)
	if err != nil {
		t.Fatal(err)
	}
	store(t, again, "3")
	c.Server(leader).Thaw()
	c.AwaitReady(t)

	leader = leads(t, c, "LOG_0")
	c.Isolate(leader)
	beyond, err := nats.Connect(c.Server((leader+1)%3).URL(), c.Options(t, "usher")...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(beyond.Close)
	if again, err = jetstream.New(beyond); err != nil {
		t.Fatal(err)
	}
	store(t, again, "4")
	c.Rejoin(leader)
	c.AwaitReady(t)

	c.StepDown(t, "LOG_0")
	c.MetaStepDown(t)
	for i := range c.Len() {
		c.Server(i).Stop()
	}
	for i := range c.Len() {
		c.Server(i).Start()
	}
	c.AwaitReady(t)
	store(t, again, "5")
	if got := stored(t, again); got < 5 {
		t.Errorf("%d messages are stored, want 5 or, with repeats, more", got)
	}
}

// TestTLS checks that a client needs a certificate signed by the cluster's authority.
func TestTLS(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, TLS: true, Partitions: 2})
	store(t, newStream(t, c.Connect(t, "usher"), 3), "1")
	if _, err := nats.Connect(c.URL(), nats.UserInfo("usher", "usher")); err == nil {
		t.Error("a client without the authority's certificate is connected")
	}
	if _, err := nats.Connect(c.URL(), nats.UserInfo("usher", "usher"), nats.RootCAs(c.Certificates().CA)); err == nil {
		t.Error("a client without a certificate of its own is connected")
	}
	link := c.NewLink(t)
	nc, err := nats.Connect(link.URL(), c.Options(t, "usher")...)
	if err != nil {
		t.Fatalf("through a link: %v", err)
	}
	nc.Close()
}

// TestLink applies every fault to one client's link to one server.
func TestLink(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{})
	link := c.NewLink(t)
	nc, err := nats.Connect(link.URL(), append(c.Options(t, "usher"), nats.ReconnectWait(10*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js := newStream(t, nc, 1)
	publish := func(within time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		_, err := js.Publish(ctx, "usher.log.0.events", nil, jetstream.WithRetryAttempts(0))
		return err
	}

	link.Set(servers.Downstream, servers.Fault{Lose: servers.Acks(rand.New(rand.NewPCG(1, 2)), 1)})
	if err := publish(300 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with every acknowledgement lost: %v, want none to come", err)
	}
	if got := stored(t, js); got != 1 {
		t.Errorf("%d messages are stored, want the one whose acknowledgement was lost", got)
	}
	link.Heal()
	if err := publish(testutil.Timeout); err != nil {
		t.Errorf("healed: %v", err)
	}

	link.Cut()
	if err := publish(300 * time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("cut off: %v, want no answer", err)
	}
	link.Heal()
	if ack, err := js.Publish(limited(t), "usher.log.0.events", nil); err != nil || ack.Sequence != 4 {
		t.Errorf("healed: stored as %+v, %v; want the fourth: what was held back comes before it", ack, err)
	}

	const delay = 200 * time.Millisecond
	link.Set(servers.Upstream, servers.Fault{Delay: delay})
	start := time.Now()
	if err := publish(testutil.Timeout); err != nil || time.Since(start) < delay {
		t.Errorf("delayed by %v it took %v, %v", delay, time.Since(start), err)
	}
	link.Heal()
	link.Set(servers.Upstream, servers.Fault{BytesPerSecond: 100})
	start = time.Now()
	if err := publish(testutil.Timeout); err != nil || time.Since(start) < delay {
		t.Errorf("at 100 bytes a second it took %v, %v", time.Since(start), err)
	}
	link.Heal()

	link.Refuse()
	if err := publish(300 * time.Millisecond); err == nil {
		t.Error("refused: it was published")
	}
	link.Heal()
	store(t, js, "again")
}
