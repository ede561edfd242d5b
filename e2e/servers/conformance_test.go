package servers_test

import (
	"context"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/bustest"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// site is an installation with three replicas on a cluster of three.
type site struct {
	t       *testing.T
	cluster *servers.Cluster
	conn    *bus.Conn
	bus     *bus.Bus
	js      jetstream.JetStream
}

// newSite sets up an installation on a cluster that has none.
func newSite(t *testing.T, c *servers.Cluster, partitions int, cfg bus.Config) *site {
	t.Helper()
	s := &site{t: t, cluster: c}
	cfg.User, cfg.Password = "usher", "usher"
	var err error
	if s.conn, err = bus.Connect(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.conn.Close)
	if err := s.conn.OfferConsumers(); err != nil {
		t.Fatal(err)
	}
	if _, err := s.conn.Install(t.Context(), bus.Installation{Partitions: partitions, Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	if s.bus, err = s.conn.Open(context.Background()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.bus.Close)
	if s.js, err = jetstream.New(s.conn.NATS()); err != nil {
		t.Fatal(err)
	}
	return s
}

// remove deletes every stream, so that the next test finds a fresh cluster. A stream can outlast one attempt
// while the servers recover.
func (s *site) remove() {
	deadline := time.Now().Add(testutil.Timeout)
	for names := s.streams(); len(names) > 0; names = s.streams() {
		if time.Now().After(deadline) {
			s.t.Errorf("the streams %q remain after their deletion", names)
			return
		}
		if s.deleteStreams(names); s.t.Failed() {
			return
		}
	}
}

func (s *site) streams() (names []string) {
	s.persist("list the streams", func(ctx context.Context) error {
		names = names[:0]
		list := s.js.StreamNames(ctx)
		for name := range list.Name() {
			names = append(names, name)
		}
		return list.Err()
	})
	return names
}

func (s *site) deleteStreams(names []string) {
	var deleting sync.WaitGroup
	for _, name := range names {
		deleting.Go(func() {
			s.persist("delete "+name, func(ctx context.Context) error {
				if err := s.js.DeleteStream(ctx, name); !errors.Is(err, jetstream.ErrStreamNotFound) {
					return err
				}
				return nil
			})
		})
	}
	deleting.Wait()
}

// publish stores the message once, however often it is sent.
func (s *site) publish(m *nats.Msg) (seq uint64) {
	s.t.Helper()
	if m.Header == nil {
		m.Header = nats.Header{}
	}
	m.Header.Set(nats.MsgIdHdr, nuid.Next())
	s.persist("publish on "+m.Subject, func(ctx context.Context) error {
		ack, err := s.js.PublishMsg(ctx, m)
		if err == nil {
			seq = ack.Sequence
		}
		return err
	})
	return seq
}

func (s *site) persist(what string, do func(context.Context) error) {
	s.t.Helper()
	if err := persist(what, do); err != nil {
		s.t.Errorf("%v", err)
	}
}

func (s *site) produce(p int, kind partition.MessageKind, enc membership.Encoding, payload []byte) uint64 {
	m := nats.NewMsg(subject.Log(p, kind))
	m.Data = payload
	if enc == membership.MessagePack {
		m.Header.Set("Content-Type", "application/msgpack")
	}
	return s.publish(m)
}

func (s *site) stream(name string) (stream jetstream.Stream) {
	s.t.Helper()
	s.persist("look at "+name, func(ctx context.Context) (err error) {
		stream, err = s.js.Stream(ctx, name)
		return err
	})
	return stream
}

func (s *site) purge(p int, below uint64) {
	log := s.stream(subject.LogStream(p))
	s.persist("purge", func(ctx context.Context) error { return log.Purge(ctx, jetstream.WithPurgeSequence(below)) })
}

func (s *site) rejected(p int) (stored int) {
	stream := s.stream(subject.StreamRejected)
	s.persist("count what is rejected", func(ctx context.Context) error {
		info, err := stream.Info(ctx, jetstream.WithSubjectFilter(subject.Rejected(p)))
		if err == nil {
			stored = int(info.State.Subjects[subject.Rejected(p)])
		}
		return err
	})
	return stored
}

func (s *site) damage(p int, key membership.UserKey) {
	inst, err := s.conn.Installation(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	s.publish(&nats.Msg{Subject: inst.Snapshots().Prefix(p) + base64.RawURLEncoding.EncodeToString([]byte(key)), Data: []byte("damaged")})
}

func (s *site) define(docs ...*audience.Definition) uint64 {
	change, err := s.conn.Definitions().Apply(s.t.Context(), docs, bus.ApplyOptions{PruneMissing: true})
	if err != nil {
		s.t.Fatal(err)
	}
	return change.Revision
}

// mark copies every server's files while all are frozen, and restores
// all of it.
func (s *site) mark() (restore func()) {
	s.t.Helper()
	s.cluster.AwaitReady(s.t)
	saved := s.t.TempDir()
	s.cluster.FreezeAll()
	s.each(func(server *servers.Server) error {
		return os.CopyFS(filepath.Join(saved, server.Name), os.DirFS(server.Store))
	})
	s.cluster.ThawAll()
	return func() {
		s.cluster.KillAll()
		s.each(func(server *servers.Server) error {
			if err := os.RemoveAll(server.Store); err != nil {
				return err
			}
			return os.CopyFS(server.Store, os.DirFS(filepath.Join(saved, server.Name)))
		})
		s.cluster.StartAll()
		s.cluster.AwaitReady(s.t)
		s.awaitConnection()
	}
}

func (s *site) each(do func(*servers.Server) error) {
	s.t.Helper()
	for i := range s.cluster.Len() {
		if err := do(s.cluster.Server(i)); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *site) awaitConnection() {
	s.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(testutil.Timeout); !s.conn.NATS().IsConnected(); {
		if time.Now().After(end) {
			s.t.Fatal("the connection does not come back")
		}
		<-tick.C
	}
}

func (s *site) fixture() *bustest.Fixture {
	return &bustest.Fixture{
		Bus: s.bus, Produce: s.produce, Purge: s.purge, Retain: s.retain, ForgetKeys: s.forgetKeys,
		Rejected: s.rejected, Damage: s.damage, Define: s.define, Mark: s.mark,
	}
}

// TestConformance runs the bus conformance suite with three replicas of every stream, on the shipped
// configuration files.
func TestConformance(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Partitions: bustest.Partitions})
	bustest.Run(t, func(t *testing.T) *bustest.Fixture {
		s := newSite(t, c, bustest.Partitions, bus.Config{URL: c.URL()})
		t.Cleanup(s.remove)
		return s.fixture()
	})
}

func (s *site) retain(p int, before int64) {
	s.t.Helper()
	s.persist("retain", func(ctx context.Context) error {
		_, err := s.bus.PurgeLog(ctx, p, time.Unix(0, before))
		return err
	})
}

func (s *site) forgetKeys(p int, silent audience.Millis) int {
	s.t.Helper()
	forgotten, err := s.bus.ForgetKeys(s.t.Context(), p, silent) // it retries, and outlasts an attempt of persist
	if err != nil {
		s.t.Errorf("forget keys: %v", err)
	}
	return forgotten
}
