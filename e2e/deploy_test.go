package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// singleConfPartitions is the partition count of deploy/nats/single.conf.
const singleConfPartitions = 16

func TestSingleConfMapsToPartitions(t *testing.T) {
	t.Parallel()
	c := startSingleConf(t)
	node, producer := c.Connect(t, "usher"), c.Connect(t, "producer")
	logs, err := node.SubscribeSync("usher.log.>")
	if err != nil {
		t.Fatal(err)
	}
	flush(t, node)
	for _, key := range []string{"k1", "u_42", "ada@example.org", "Zoë *>", "$1"} {
		token, err := subject.Encode(key)
		if err != nil {
			t.Fatal(err)
		}
		p := subject.Partition(token, singleConfPartitions)
		for from, want := range map[string]string{
			subject.Events(token): subject.Log(p, subject.KindEvents),
			subject.Traits(token): subject.Log(p, subject.KindTraits),
		} {
			if err := producer.Publish(from, []byte(key)); err != nil {
				t.Fatal(err)
			}
			m, err := logs.NextMsg(testutil.Timeout)
			if err != nil {
				t.Fatalf("%s did not arrive: %v", from, err)
			}
			if m.Subject != want || string(m.Data) != key {
				t.Errorf("%s arrived as %q on %s, want %q on %s", from, m.Data, m.Subject, key, want)
			}
		}
	}
}

// TestSingleConfStores publishes as a producer does and wants the
// acknowledgement of the partition's log.
func TestSingleConfStores(t *testing.T) {
	t.Parallel()
	c := startSingleConf(t)
	node := stream(t, c.Connect(t, "usher"))
	p := subject.Partition("k1", singleConfPartitions)
	create(t, node, jetstream.StreamConfig{Name: subject.LogStream(p), Subjects: []string{subject.LogAll(p)}})
	ack, err := stream(t, c.Connect(t, "producer")).Publish(t.Context(), "events.k1", []byte(`{"userId":"k1"}`))
	if err != nil {
		t.Fatalf("publish events.k1: %v", err)
	}
	if ack.Stream != subject.LogStream(p) || ack.Sequence != 1 {
		t.Errorf("events.k1 was stored as %d of %s, want 1 of %s", ack.Sequence, ack.Stream, subject.LogStream(p))
	}
}

// TestSingleConfStray publishes on a subject that is no valid key, first without a node and then with one.
func TestSingleConfStray(t *testing.T) {
	t.Parallel()
	c := startSingleConf(t)
	conn, err := bus.Connect(t.Context(), bus.Config{URL: c.URL(), User: "usher", Password: "usher"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Install(t.Context(), bus.Installation{Partitions: singleConfPartitions}); err != nil {
		t.Fatal(err)
	}
	producer := c.Connect(t, "producer")
	const wrong, body = "events.ann@example.com", `{"event":"X","userId":"ann@example.com"}`
	if err := producer.Publish(wrong, []byte(body)); err != nil { // no node runs, and the producer expects no response
		t.Fatal(err)
	}
	flush(t, producer)
	if err := conn.RefuseStrays(); err != nil {
		t.Fatal(err)
	}
	flush(t, conn.NATS())
	if _, err := stream(t, producer).Publish(t.Context(), wrong, []byte(body)); err == nil || !strings.Contains(err.Error(), "events.ann@example%2Ecom") {
		t.Errorf("publish %s: %v, want what to write instead", wrong, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	stored := 0
	conn.RejectStrays(ctx, singleConfPartitions, func() {
		if stored++; stored == 2 {
			cancel()
		}
	})
	rejected, err := stream(t, conn.NATS()).Stream(t.Context(), subject.StreamRejected)
	if err != nil {
		t.Fatal(err)
	}
	for seq := range uint64(2) {
		m, err := rejected.GetMsg(t.Context(), seq+1)
		if err != nil || string(m.Data) != body || m.Header.Get(subject.HeaderReason) != "bad_subject" {
			t.Errorf("stored as rejected: %+v, %v", m, err)
		}
	}
}

// TestSingleConfSubscriber uses the SDK with the subscriber's permissions.
func TestSingleConfSubscriber(t *testing.T) {
	t.Parallel()
	c := startSingleConf(t)
	conn, err := bus.Connect(t.Context(), bus.Config{URL: c.URL(), User: "usher", Password: "usher"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.OfferConsumers(); err != nil {
		t.Fatal(err)
	}
	node := stream(t, conn.NATS())
	create(t, node, jetstream.StreamConfig{
		Name: subject.StreamTransitions, Subjects: []string{subject.TransitionsAll},
		RePublish: &jetstream.RePublish{Source: subject.TransitionsAll, Destination: subject.AudiencesAll},
	})
	client, err := usher.FromConn(c.Connect(t, "subscriber"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	watcher, err := client.Watch(t.Context(), "vip")
	if err != nil {
		t.Fatal(err)
	}
	entered := `{"type":"entered","audience":"vip","version":1,"key":"k1","sessionId":"s","n":1,"position":"1795428000123-1-0",` +
		`"at":"2026-11-23T10:00:00.123Z","cause":"event","expiresAt":null,"because":[]}`
	if _, err := node.Publish(t.Context(), subject.Transition("vip", "k1"), []byte(entered)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if got, err := watcher.Next(ctx); err != nil || got.Key != "k1" {
		t.Errorf("the watcher got %+v, %v; want k1", got, err)
	}
	if got, err := client.Members(ctx, "vip"); err != nil || len(got) != 1 || got[0].Key != "k1" {
		t.Errorf("Members = %+v, %v; want k1", got, err)
	}
	durable, err := stream(t, c.Connect(t, "subscriber")).CreateConsumer(ctx, subject.StreamTransitions, jetstream.ConsumerConfig{Durable: "mail", AckPolicy: jetstream.AckExplicitPolicy})
	if err != nil {
		t.Fatalf("durable consumer: %v", err)
	}
	m, err := durable.Next(jetstream.FetchMaxWait(testutil.Timeout))
	if err != nil {
		t.Fatalf("durable consumer: %v", err)
	}
	if err := m.DoubleAck(ctx); err != nil {
		t.Errorf("acknowledge: %v", err)
	}
}

func TestSingleConfRefuses(t *testing.T) {
	t.Parallel()
	c := startSingleConf(t)
	for _, tt := range []struct{ user, verb, subject string }{
		{"producer", "publish", "usher.log.0.events"},
		{"producer", "publish", "usher.log.0.tick"},
		{"producer", "publish", "usher.log.0.rules"},
		{"producer", "publish", "transitions.vip.k1"},
		{"producer", "publish", "audiences.vip.k1"},
		{"producer", "publish", "$JS.API.STREAM.DELETE.LOG_0"},
		{"producer", "subscribe", "events.*"},
		{"producer", "subscribe", "audiences.>"},
		{"subscriber", "publish", "events.k1"},
		{"subscriber", "publish", "transitions.vip.k1"},
		{"subscriber", "publish", "audiences.vip.k1"},
		{"subscriber", "publish", "$JS.API.STREAM.PURGE.TRANSITIONS"},
		{"subscriber", "publish", "$JS.API.STREAM.MSG.DELETE.TRANSITIONS"},
		{"subscriber", "publish", "$JS.API.CONSUMER.CREATE.LOG_0"},
		{"subscriber", "subscribe", "transitions.>"},
		{"subscriber", "subscribe", "usher.log.>"},
	} {
		t.Run(fmt.Sprintf("%s %s %s", tt.user, tt.verb, tt.subject), func(t *testing.T) {
			refused := make(chan error, 1)
			nc := c.Connect(t, tt.user, nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { refused <- err }))
			if tt.verb == "publish" {
				if err := nc.Publish(tt.subject, nil); err != nil {
					t.Fatal(err)
				}
			} else if _, err := nc.SubscribeSync(tt.subject); err != nil {
				t.Fatal(err)
			}
			// The server answers in order: the refusal is read before the pong.
			flush(t, nc)
			select {
			case err := <-refused:
				if !errors.Is(err, nats.ErrPermissionViolation) {
					t.Errorf("got %v, want a refusal", err)
				}
			case <-time.After(testutil.Timeout):
				t.Error("the server permitted it")
			}
		})
	}
}

// startSingleConf runs the unchanged files, on free ports.
func startSingleConf(t *testing.T) *servers.Cluster {
	t.Helper()
	return servers.Start(t, servers.Config{})
}

func stream(t *testing.T, nc *nats.Conn) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	return js
}

func create(t *testing.T, js jetstream.JetStream, config jetstream.StreamConfig) jetstream.Stream {
	t.Helper()
	created, err := js.CreateStream(t.Context(), config)
	if err != nil {
		t.Fatalf("create %s: %v", config.Name, err)
	}
	return created
}

func flush(t *testing.T, nc *nats.Conn) {
	t.Helper()
	if err := nc.FlushTimeout(testutil.Timeout); err != nil {
		t.Fatal(err)
	}
}
