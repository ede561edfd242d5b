package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

const (
	defaultLease = time.Second
	// leaseMin is the shortest lease: a heartbeat then has 50 ms.
	leaseMin = 200 * time.Millisecond
	// requestMax is how long a request may take; its outcome is then in doubt.
	requestMax = 2 * time.Second
	// recordMin is the least that a member's record lives without a heartbeat.
	// It is for the case that nobody is left to evict, and outlasts the time in
	// which servers elect a leader, or start and read what they store: nobody
	// can store a heartbeat then.
	recordMin    = 5 * time.Minute
	recordLeases = 10
	// nameWaitMin is the least that joining waits for a name to become free,
	// and for members of another evaluation to go.
	nameWaitMin = 10 * time.Second
)

// recordLife is how long a member's record lives without a heartbeat.
func recordLife(lease time.Duration) time.Duration { return max(recordMin, recordLeases*lease) }

// NATS is the source of a cluster whose members meet on NATS, in the two
// buckets of the installation. It lives on the connection that the member
// works with, so that who cannot work loses its lease.
type NATS struct {
	Conn  *nats.Conn
	Lease time.Duration // default 1 s
	// Fresh says that the server has just been started by this process, so
	// that whoever is recorded as a member is not one any more.
	Fresh bool

	nameWait time.Duration // how long joining waits for its name, and for those of another evaluation to go
}

func (n *NATS) lease() time.Duration {
	if n.Lease == 0 {
		return defaultLease
	}
	return max(n.Lease, leaseMin)
}

func (n *NATS) join(ctx context.Context, self Peer, l *loop) (store, error) {
	js, err := jetstream.New(n.Conn)
	if err != nil {
		return nil, err
	}
	s := &records{nc: n.Conn, js: js, loop: l, lease: n.lease(), name: self.Name, id: self.ID}
	if s.key, err = subject.BucketKey(self.Name); err != nil {
		return nil, fmt.Errorf("member's name %q: %w", self.Name, err)
	}
	wait := cmp.Or(n.nameWait, max(nameWaitMin, recordLeases*s.lease))
	members, err := s.bucket(ctx, subject.BucketMembers, wait)
	if err != nil {
		return nil, err
	}
	if _, err := s.bucket(ctx, subject.BucketPartitions, wait); err != nil {
		return nil, err
	}
	if n.Fresh {
		if err := members.Purge(ctx); err != nil {
			return nil, fmt.Errorf("clear old node records: %w", err)
		}
		l.post(func(d *decision, _ time.Duration) { d.fresh = true })
	}
	l.post(func(d *decision, _ time.Duration) { d.roster.patience = wait })
	if err := s.enter(ctx, self, wait); err != nil {
		return nil, err
	}
	if err := s.begin(); err != nil {
		return nil, errors.Join(err, s.leave(s.entered))
	}
	return s, nil
}

// bucket returns the stream of a bucket. It asks again for as long as it may
// wait: a server may be slow, or the stream without a leader for a moment.
func (s *records) bucket(ctx context.Context, name string, wait time.Duration) (jetstream.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		attempt, end := context.WithTimeout(ctx, requestMax)
		stream, err := s.js.Stream(attempt, bucketStream(name))
		end()
		switch {
		case errors.Is(err, jetstream.ErrStreamNotFound):
			return nil, fmt.Errorf("%w: %s; `usher serve` creates them", ErrNoBuckets, name)
		case err == nil && name == subject.BucketMembers && !stream.CachedInfo().Config.AllowMsgTTL:
			return nil, fmt.Errorf("%w: %s has no record expiry, which needs a newer nats-server than %s; upgrade it and restart `usher serve`",
				ErrNoBuckets, name, s.nc.ConnectedServerVersion())
		case err == nil:
			return stream, nil
		}
		select {
		case <-time.After(s.lease / beatsPerLease):
		case <-ctx.Done():
			return nil, fmt.Errorf("look up bucket %s: %w", name, err)
		}
	}
}

// records is the store on NATS.
type records struct {
	nc    *nats.Conn
	js    jetstream.JetStream
	loop  *loop
	lease time.Duration
	name  string
	id    string
	key   string // of the own record

	entered uint64 // the revision of the own record when it was made

	ctx     context.Context // ends with the membership
	cancel  context.CancelFunc
	running sync.WaitGroup
	watches []*watch
	status  chan nats.Status
	events  *nats.Subscription
}

// enter makes the own record. It waits for the name to become free.
func (s *records) enter(ctx context.Context, self Peer, limit time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, ErrNameTaken)
	defer cancel()
	self.Beat = 1
	var other vigil
	var last error // of the last attempt that the time limit did not interrupt
	for {
		sent := s.loop.now()
		revision, err := s.tryEnter(ctx, self, &other)
		switch {
		case err == nil:
			s.entered = revision
			s.loop.post(func(d *decision, _ time.Duration) {
				d.roster.sent = sent
				d.roster.beaten(beat{peer: self, sent: sent}, revision)
			})
			return nil
		case errors.Is(err, errFree):
			continue
		case ctx.Err() == nil || last == nil:
			last = err
		}
		select {
		case <-time.After(s.lease / beatsPerLease):
		case <-ctx.Done():
			return s.notEntered(ctx, last)
		}
	}
}

// errFree says that a name that was taken may be had now.
var errFree = errors.New("the name is free")

// tryEnter tries to make the own record, and looks at the one that is in the
// way. Either may not be answered, and is tried again then.
func (s *records) tryEnter(ctx context.Context, self Peer, other *vigil) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestMax)
	defer cancel()
	revision, err := s.writeSelf(ctx, self, other.expected)
	if err == nil {
		return revision, nil
	}
	var m *stored
	if errors.Is(err, errRefused) {
		m, err = s.readLast(ctx, subject.BucketMembers, s.key)
	}
	if err != nil {
		other.interrupt()
		return 0, err
	}
	return 0, cmp.Or(other.look(m, s.loop.now(), s.lease), errFree)
}

func (s *records) notEntered(ctx context.Context, last error) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, ErrNameTaken) && errors.Is(last, errAlive) {
		return fmt.Errorf("%w: %q; stop the other node, or choose another name with --name", ErrNameTaken, s.name)
	}
	if errors.Is(cause, ErrNameTaken) { // which is not what it was
		cause = errNotStored
	}
	return fmt.Errorf("announce member %q: %w: %w", s.name, cause, last)
}

// errNotStored says that a record could not be written in time.
var errNotStored = errors.New("NATS did not store the node's record; check that the bucket has a leader and that this user can publish on $KV.usher_members.>")

// vigil watches over the record of another member of the same name, until it
// is known to be dead. There may be nobody else to find that out.
type vigil struct {
	expected uint64 // the revision that may be overwritten
	revision uint64 // of the other's record
	since    time.Duration
	looks    int // how often it has been the same
}

// interrupt has the time begin again: while nothing is answered, the other
// cannot renew its record either.
func (v *vigil) interrupt() { v.revision = 0 }

// errAlive says that the other member may be alive.
var errAlive = errors.New("the other node with this name is alive")

// look takes the record as its leader has it, nil for none. With no error it
// may be overwritten if it is still at the expected revision.
func (v *vigil) look(m *stored, now, lease time.Duration) error {
	switch {
	case m == nil:
		v.expected = 0
		return nil
	case m.deleted():
		v.expected = m.Seq
		return nil
	case m.Seq != v.revision:
		v.revision, v.since, v.looks = m.Seq, now, 0
		return errAlive
	}
	v.looks++
	if v.looks < ownBeatsMin || now-v.since < silenceMax(lease) {
		return errAlive
	}
	v.expected = m.Seq
	return nil
}

// begin begins to watch.
func (s *records) begin() error {
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.watches = []*watch{
		newWatch(s, subject.BucketMembers, &memberRecords{loop: s.loop}),
		newWatch(s, subject.BucketPartitions, &partitionRecords{loop: s.loop}),
	}
	for _, w := range s.watches {
		s.running.Go(func() { w.run(s.ctx) })
	}
	s.status = s.nc.StatusChanged(nats.CONNECTED)
	s.running.Go(s.followConnection)
	// Where the servers do not export the event, nothing comes, and a dead
	// member is noticed by its silence.
	var err error
	if s.events, err = s.nc.Subscribe(subject.Disconnected, s.disconnected); err != nil {
		return fmt.Errorf("listen to the servers' events: %w", err)
	}
	return nil
}

// followConnection watches again, and renews the lease, when the connection is
// back: what was delivered meanwhile is lost.
func (s *records) followConnection() {
	for {
		select {
		case <-s.ctx.Done():
			return
		case _, ok := <-s.status:
			if !ok {
				return // closed for good
			}
			s.rewatch()
			s.loop.post(func(d *decision, _ time.Duration) { d.roster.hurry = true })
		}
	}
}

func (s *records) rewatch() {
	for _, w := range s.watches {
		w.again()
	}
}

func (s *records) connected() bool { return s.nc.IsConnected() }

// disconnected passes on that a client has gone. A server that shuts down
// also says so of its clients, which then come back elsewhere, as do those
// that it has found too slow.
func (s *records) disconnected(m *nats.Msg) {
	var event struct {
		Server struct {
			ID string `json:"id"`
		} `json:"server"`
		Client struct {
			ID uint64 `json:"id"`
		} `json:"client"`
		Reason string `json:"reason"`
	}
	if json.Unmarshal(m.Data, &event) != nil || !slices.Contains([]string{"Client Closed", "Read Error", "Write Error"}, event.Reason) {
		return
	}
	s.loop.post(func(d *decision, now time.Duration) { d.roster.disconnected(now, event.Server.ID, event.Client.ID) })
}

func (s *records) leave(revision uint64) error {
	if s.cancel != nil {
		s.cancel()
		s.running.Wait()
		s.nc.RemoveStatusListener(s.status)
	}
	if s.events != nil {
		_ = s.events.Unsubscribe() // fails only when the connection is closed
	}
	if revision == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestMax)
	defer cancel()
	_, err := s.remove(ctx, s.key, revision)
	if !errors.Is(err, errRefused) {
		return err
	}
	// The outcome of the last heartbeat was not known.
	m, err := s.readLast(ctx, subject.BucketMembers, s.key)
	if err != nil {
		return err
	}
	if p := m.peer(); p == nil || p.ID != s.id {
		return nil
	}
	_, err = s.remove(ctx, s.key, m.Seq)
	return err
}
