package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

func TestMembersShareOut(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a := s.joinNode("a", nil)
	await(t, "one holds all", func() bool { return s.board.placed(a) })
	b := s.joinNode("b", nil)
	await(t, "two share", func() bool { return s.board.placed(a, b) })
	c := s.joinNode("c", nil)
	await(t, "three share", func() bool { return s.board.placed(a, b, c) })
	s.board.checkLeases(t)

	await(t, "b knows it", func() bool { return b.knows(a, b, c) })
	before := b.owners()
	if err := b.retire(t.Context()); err != nil {
		t.Fatal(err)
	}
	await(t, "the others have it all", func() bool { return s.board.placed(a, c) && a.knows(a, c) })
	s.board.checkLeases(t)
	b.end()
	left := []string{a.id, c.id}
	await(t, "they see that it has left", func() bool { return slices.Equal(a.sees(), left) && slices.Equal(c.sees(), left) })
	for p, o := range a.owners() {
		if o.ID != a.id && o.ID != c.id {
			t.Errorf("partition %d is recorded for %q", p, o.ID)
		}
		if before[p].ID == b.id && (o.From != "b" || o.Cause != Leave) {
			t.Errorf("partition %d came from %q by %q, want from b by %q", p, o.From, o.Cause, Leave)
		}
	}
	if err := c.retire(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := a.retire(t.Context()); err != nil {
		t.Fatal(err)
	}
	await(t, "nobody owns anything", func() bool {
		return !slices.ContainsFunc(a.owners(), func(o Ownership) bool { return o.ID != "" })
	})
	s.board.checkLeases(t)
}

func TestDeadMemberIsEvicted(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a, b := s.joinNode("a", nil), s.joinNode("b", nil)
	await(t, "two share", func() bool { return s.board.placed(a, b) })
	b.die()
	await(t, "the other has it all", func() bool { return s.board.placed(a) && a.knows(a) })
	for p, o := range a.owners() {
		if o.From == "b" && o.Cause != Evicted {
			t.Errorf("partition %d came from b by %q, want %q", p, o.Cause, Evicted)
		}
	}
	s.board.checkLeases(t)
}

// pause freezes a node until resume, as if its process had been stopped.
func (m *testNode) pause() (resume func()) {
	held := make(chan struct{})
	m.post(func(*coordinator, time.Duration) { <-held })
	return func() { close(held) }
}

func TestPausedMemberIsFenced(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a, b := s.joinNode("a", nil), s.joinNode("b", nil)
	await(t, "two share", func() bool { return s.board.placed(a, b) })
	resume := b.pause()
	await(t, "the other takes it all", func() bool {
		return !slices.ContainsFunc(a.owners(), func(o Ownership) bool { return o.ID != a.id })
	})
	if b.leased() {
		t.Error("another owns everything, and the paused member is leased")
	}
	resume()
	if cause := <-b.fencing; !errors.Is(cause, ErrFenced) {
		t.Errorf("fenced for %v, want %v", cause, ErrFenced)
	}
	if err := b.retire(t.Context()); !errors.Is(err, ErrFenced) {
		t.Errorf("retire: %v, want %v", err, ErrFenced)
	}
	b.end()
	back := s.joinNode("b", nil)
	await(t, "it comes back as a new member", func() bool { return s.board.placed(a, back) })
}

// TestLeaseRunsOutAlone: an expired lease is renewed if the node was not evicted.
func TestLeaseRunsOutAlone(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a := s.joinNode("a", nil)
	await(t, "one holds all", func() bool { return s.board.placed(a) })
	resume := a.pause()
	await(t, "its lease runs out", func() bool { return !a.leased() })
	resume()
	await(t, "it is leased again", a.leased)
	if !s.board.placed(a) || s.board.takes != testPartitions {
		t.Errorf("after %d takes it does not hold all still", s.board.takes)
	}
}

func TestServerRestartEvictsNobody(t *testing.T) {
	t.Parallel()
	s := newTestServerAt(t, freePort(t))
	a, b, c := s.joinNode("a", nil), s.joinNode("b", nil), s.joinNode("c", nil)
	seats := []*testNode{a, b, c}
	await(t, "three share", func() bool { return s.board.placed(seats...) && a.knows(seats...) })
	before := a.owners()
	for range 2 {
		s.stop(0)
		for _, m := range seats {
			await(t, "the lease has run out", func() bool { return !m.leased() })
		}
		s.start(0)
		for _, m := range seats {
			await(t, "the lease is renewed", m.leased)
		}
		await(t, "they see each other", func() bool {
			return slices.Equal(a.sees(), []string{a.id, b.id, c.id})
		})
	}
	if got := a.owners(); !slices.Equal(got, before) {
		t.Errorf("owners: got %+v, want as before %+v", got, before)
	}
	for _, m := range seats {
		select {
		case cause := <-m.fencing:
			t.Errorf("%s: %v", m.id, cause)
		default:
		}
	}
}

// TestServersOfACluster stops one of three servers: first the leader of the node records, then that of the
// owner records. No node is evicted, and nodes can still join and leave.
func TestServersOfACluster(t *testing.T) {
	t.Parallel()
	s := newTestCluster(t)
	seats := []*testNode{s.joinNode("a", nil), s.joinNode("b", nil)}
	await(t, "two share", func() bool { return s.board.placed(seats...) && seats[0].knows(seats...) })
	for i, bucket := range []string{subject.BucketMembers, subject.BucketPartitions} {
		before := seats[0].owners()
		down := s.leader(bucket)
		if down < 0 {
			t.Fatalf("%s has no leader", bucket)
		}
		s.stop(down)
		await(t, "another leads", func() bool { return s.leader(bucket) >= 0 })
		for _, m := range seats {
			await(t, "the lease is renewed", m.leased)
		}
		if got := seats[0].owners(); !slices.Equal(got, before) {
			t.Errorf("owners: got %+v, want as before %+v", got, before)
		}
		seats = append(seats, s.joinNode(fmt.Sprintf("c%d", i), nil))
		await(t, "one more shares", func() bool { return s.board.placed(seats...) && seats[0].knows(seats...) })
		s.start(down)
		await(t, "all servers are there", func() bool {
			return !slices.ContainsFunc(s.servers, func(srv *server.Server) bool { return !srv.JetStreamIsCurrent() })
		})
	}
	for _, m := range seats {
		select {
		case cause := <-m.fencing:
			t.Errorf("%s: %v", m.id, cause)
		default:
		}
	}
	s.board.checkLeases(t)
	dead := seats[len(seats)-1]
	seats = seats[:len(seats)-1]
	dead.die()
	await(t, "the others have it all", func() bool { return s.board.placed(seats...) })
}

// TestCutMemberIsNoticed: with the servers' disconnect events, a disconnected node is evicted long before its
// lease would expire.
func TestCutMemberIsNoticed(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	const lease = time.Hour
	a := s.joinNode("a", &NATS{Lease: lease})
	p := newProxy(t, s.servers[0].Addr().String())
	b := s.joinNode("b", &NATS{Conn: s.connect(fmt.Sprintf("nats://app:app@%s", p.listener.Addr())), Lease: time.Second})
	await(t, "they see each other", func() bool { return len(a.sees()) == 2 && len(b.sees()) == 2 })
	p.sever()
	await(t, "it is evicted", func() bool { return slices.Equal(a.sees(), []string{a.id}) })
	await(t, "it knows that it may be", func() bool { return !b.leased() })
	p.heal()
	if cause := <-b.fencing; !errors.Is(cause, ErrFenced) {
		t.Errorf("fenced for %v, want %v", cause, ErrFenced)
	}
}

// TestDeletionsAreNotMissed: a node that reconnects sees the changes that it missed.
func TestDeletionsAreNotMissed(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	p := newProxy(t, s.servers[0].Addr().String())
	const lease = time.Hour
	a := s.joinNode("a", &NATS{Conn: s.connect(fmt.Sprintf("nats://app:app@%s", p.listener.Addr())), Lease: lease})
	b, c := s.joinNode("b", &NATS{Lease: lease}), s.joinNode("c", &NATS{Lease: lease})
	await(t, "a sees all", func() bool { return len(a.sees()) == 3 })
	for _, m := range []*testNode{b, c} { // they would evict a for its disconnect
		if err := m.store.(*natsStore).events.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
		if err := m.nc.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	p.sever()
	await(t, "a is cut off", func() bool { return !a.nc.IsConnected() })
	b.end()
	d := s.joinNode("d", &NATS{Lease: lease})
	p.heal()
	await(t, "a sees who is left and who is new", func() bool {
		return slices.Equal(a.sees(), []string{a.id, c.id, d.id})
	})
}

func TestNameIsTaken(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a := s.joinNode("a", nil)
	_, err := s.trySit(t.Context(), "a", &NATS{nameWait: 3 * testLease})
	if !errors.Is(err, ErrNameTaken) {
		t.Errorf("join with the name of a live member: %v, want %v", err, ErrNameTaken)
	}
	a.die()
	back := s.joinNode("a", nil)
	await(t, "it has what its name had", func() bool { return s.board.placed(back) })
}

// TestNotEntered: ErrNameTaken is returned only if another node has the name.
func TestNotEntered(t *testing.T) {
	t.Parallel()
	s := &natsStore{name: "a"}
	ctx, cancel := context.WithTimeoutCause(t.Context(), 0, ErrNameTaken)
	defer cancel()
	if err := s.registerError(ctx, errAlive); !errors.Is(err, ErrNameTaken) {
		t.Errorf("another lives: %v, want %v", err, ErrNameTaken)
	}
	if err := s.registerError(ctx, context.DeadlineExceeded); errors.Is(err, ErrNameTaken) || !errors.Is(err, errNotStored) {
		t.Errorf("no answer: %v, want %v", err, errNotStored)
	}
}

// TestOtherEvaluation: a build of another evaluation version is refused, takes no partitions and leaves no
// record.
func TestOtherEvaluation(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a := s.joinNode("a", nil)
	await(t, "one holds all", func() bool { return s.board.placed(a) })
	takes := s.board.takes
	b, err := join(t.Context(), &NATS{Conn: s.connect(s.url("app")), Lease: testLease, nameWait: 3 * testLease},
		Peer{Name: "b", ID: "b", Evaluation: 1}, testPartitions, slog.New(slog.DiscardHandler), func(*coordinator) {})
	if !errors.Is(err, ErrEvaluation) {
		t.Errorf("join with another evaluation: %v, want %v", err, ErrEvaluation)
	}
	if err := b.leave(); err != nil {
		t.Error(err)
	}
	key, err := subject.BucketKey("b")
	if err != nil {
		t.Fatal(err)
	}
	if m, err := a.store.(*natsStore).readLast(t.Context(), subject.BucketMembers, key); err != nil || !m.deleted {
		t.Errorf("its record: %+v, %v; want it removed", m, err)
	}
	if !s.board.placed(a) || s.board.takes != takes {
		t.Errorf("%d partitions have changed hands", s.board.takes-takes)
	}
	if err := a.retire(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.end()
	c, err := s.trySitAs(t.Context(), Peer{Name: "c", Evaluation: 1}, nil)
	if err != nil {
		t.Fatalf("join when the others have left: %v", err)
	}
	await(t, "the new build has it all", func() bool { return s.board.placed(c) })
}

// TestFresh: after a full restart, a node does not wait for the previous nodes.
func TestFresh(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	const lease = time.Hour
	a := s.joinNode("a", &NATS{Lease: lease})
	await(t, "one holds all", func() bool { return s.board.placed(a) })
	a.die()
	b := s.joinNode("b", &NATS{Lease: lease, Fresh: true})
	await(t, "another holds all", func() bool { return s.board.placed(b) })
}

func TestNoBuckets(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	nc := s.connect(s.url("app"))
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	if err := js.DeleteStream(t.Context(), "KV_usher_partitions"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.trySit(t.Context(), "a", nil); !errors.Is(err, ErrNoBuckets) {
		t.Errorf("join: %v, want %v", err, ErrNoBuckets)
	}
}

func TestJoinEndsWithItsContext(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a := s.joinNode("a", nil)
	ctx, cancel := context.WithCancelCause(t.Context())
	cause := errors.New("no more time")
	cancel(cause)
	if _, err := s.trySit(ctx, "a", nil); !errors.Is(err, cause) && !errors.Is(err, context.Canceled) {
		t.Errorf("join: %v, want %v", err, cause)
	}
	await(t, "the other is as before", a.leased)
}

// TestJoinPastALostAnswer: a stream that changes its leader drops some requests. Joining does not hang on
// one.
func TestJoinPastALostAnswer(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	js, err := jetstream.New(s.connect(s.url("app")))
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.Stream(t.Context(), bucketStream(subject.BucketMembers))
	if err != nil {
		t.Fatal(err)
	}
	answering := stream.CachedInfo().Config
	silent := answering
	silent.NoAck = true
	if _, err := js.UpdateStream(t.Context(), silent); err != nil {
		t.Fatal(err)
	}
	joined := make(chan error, 1)
	go func() {
		_, err := s.trySit(t.Context(), "a", nil)
		joined <- err
	}()
	await(t, "the record is stored", func() bool {
		info, err := stream.Info(t.Context())
		return err == nil && info.State.LastSeq > 0
	})
	if _, err := js.UpdateStream(t.Context(), answering); err != nil {
		t.Fatal(err)
	}
	if err := <-joined; err != nil {
		t.Errorf("join: %v", err)
	}
}
