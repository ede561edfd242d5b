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
	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	defaultLease = time.Second
	// leaseMin is the shortest lease, which leaves 50 ms per heartbeat.
	leaseMin = 200 * time.Millisecond
	// requestTimeout bounds a request. After it, the outcome is unknown.
	requestTimeout = 2 * time.Second
	// recordTTLMin is the minimum lifetime of a node record without a heartbeat. Expiry matters only if no
	// node is left to evict. It outlasts a leader election or a server's start-up recovery, during which no
	// heartbeat can be stored.
	recordTTLMin = 5 * time.Minute
	recordLeases = 10
	// nameWaitMin is the minimum time that Join waits for its name to become free, and for nodes of another
	// evaluation version to stop.
	nameWaitMin = 10 * time.Second
)

// recordTTL returns the lifetime of a node record without a heartbeat.
func recordTTL(lease time.Duration) time.Duration { return max(recordTTLMin, recordLeases*lease) }

// NATS is the [Source] that stores the records in the installation's two buckets. Give it the connection that
// the node works on, so that a node that cannot work loses its lease.
type NATS struct {
	Conn  *nats.Conn
	Lease time.Duration // default 1 s
	// Fresh means that this process has just started the server, so that all stored node records are stale.
	Fresh bool

	nameWait time.Duration // overrides the wait that nameWaitMin describes, for tests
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
	s := &natsStore{nc: n.Conn, js: js, loop: l, lease: n.lease(), name: self.Name, id: self.ID}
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
		l.post(func(d *coordinator, _ time.Duration) { d.fresh = true })
	}
	l.post(func(d *coordinator, _ time.Duration) { d.membership.versionWaitMax = wait })
	revision, err := s.register(ctx, self, wait)
	if err != nil {
		return nil, err
	}
	if err := s.startWatches(); err != nil {
		return nil, errors.Join(err, s.leave(revision))
	}
	return s, nil
}

// bucket returns a bucket's stream. It retries for up to wait, because a server may be slow or the stream
// briefly without a leader.
func (s *natsStore) bucket(ctx context.Context, name string, wait time.Duration) (jetstream.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		attempt, end := context.WithTimeout(ctx, requestTimeout)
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
		if retry.Sleep(ctx, s.lease/beatsPerLease) != nil {
			return nil, fmt.Errorf("look up bucket %s: %w", name, err)
		}
	}
}

// natsStore is the store on NATS.
type natsStore struct {
	nc    *nats.Conn
	js    jetstream.JetStream
	loop  *loop
	lease time.Duration
	name  string
	id    string
	key   string // of this node's record

	ctx     context.Context // ends with the membership
	cancel  context.CancelFunc
	running sync.WaitGroup
	watches []*watch
	status  chan nats.Status
	events  *nats.Subscription
}

// register creates this node's record and returns its revision. It waits up to limit for the name to become free.
func (s *natsStore) register(ctx context.Context, self Peer, limit time.Duration) (uint64, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, ErrNameTaken)
	defer cancel()
	self.Beat = 1
	var other nameWaiter
	var last error // of the last attempt that the time limit did not interrupt
	for {
		sent := s.loop.now()
		revision, err := s.tryRegister(ctx, self, &other)
		switch {
		case err == nil:
			s.loop.post(func(d *coordinator, _ time.Duration) {
				d.membership.sent = sent
				d.membership.onBeatStored(heartbeat{peer: self, sent: sent}, revision)
			})
			return revision, nil
		case errors.Is(err, errNameFree):
			continue
		case ctx.Err() == nil || last == nil:
			last = err
		}
		if retry.Sleep(ctx, s.lease/beatsPerLease) != nil {
			return 0, s.registerError(ctx, last)
		}
	}
}

// errNameFree means that registration can be retried at once.
var errNameFree = errors.New("the name is free")

// tryRegister tries to create this node's record, and after a conflict reads the existing one. The caller
// retries if either request times out.
func (s *natsStore) tryRegister(ctx context.Context, self Peer, other *nameWaiter) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	revision, err := s.writeSelf(ctx, self, other.expected)
	if err == nil {
		return revision, nil
	}
	var m change
	if errors.Is(err, errConflict) {
		m, err = s.readLast(ctx, subject.BucketMembers, s.key)
	}
	if err != nil {
		other.interrupt()
		return 0, err
	}
	return 0, cmp.Or(other.observe(m, s.loop.now(), s.lease), errNameFree)
}

func (s *natsStore) registerError(ctx context.Context, last error) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, ErrNameTaken) && errors.Is(last, errAlive) {
		return fmt.Errorf("%w: %q; stop the other node, or choose another name with --name", ErrNameTaken, s.name)
	}
	if errors.Is(cause, ErrNameTaken) { // the time ran out for another reason than the name
		cause = errNotStored
	}
	return fmt.Errorf("announce member %q: %w: %w", s.name, cause, last)
}

// errNotStored means that the record could not be written in time.
var errNotStored = errors.New("NATS did not store the node's record; check that the bucket has a leader and that this user can publish on $KV.usher_members.>")

// nameWaiter observes the record of another node with the same name until that node is known to be dead.
// There may be no other node to evict it.
type nameWaiter struct {
	expected uint64 // the revision that may be overwritten
	revision uint64 // of the other node's record
	since    time.Duration
	reads    int // consecutive reads that found it unchanged
}

// interrupt restarts the wait: while the servers do not respond, the other node cannot renew its record
// either.
func (v *nameWaiter) interrupt() { v.revision = 0 }

// errAlive means that the other node may be alive.
var errAlive = errors.New("the other node with this name is alive")

// observe takes the record as read from the leader. A nil result means that the
// record may be overwritten at the expected revision.
func (v *nameWaiter) observe(m change, now, lease time.Duration) error {
	switch {
	case m.deleted:
		v.expected = m.revision
		return nil
	case m.revision != v.revision:
		v.revision = m.revision
		v.since = now
		v.reads = 0
		return errAlive
	}
	v.reads++
	if v.reads < ownBeatsMin || now-v.since < silenceMax(lease) {
		return errAlive
	}
	v.expected = m.revision
	return nil
}

// startWatches follows both buckets, the connection's state and the servers' disconnect events.
func (s *natsStore) startWatches() error {
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.watches = []*watch{
		{store: s, bucket: subject.BucketMembers, deliver: s.loop.updatePeers},
		{store: s, bucket: subject.BucketPartitions, deliver: s.loop.updateOwners},
	}
	for _, w := range s.watches {
		s.running.Go(func() { w.run(s.ctx) })
	}
	s.status = s.nc.StatusChanged(nats.CONNECTED)
	s.running.Go(s.followConnection)
	// If the servers do not export the event, a dead node is detected only by its silence.
	var err error
	if s.events, err = s.nc.Subscribe(subject.Disconnected, s.disconnected); err != nil {
		return fmt.Errorf("listen to the servers' events: %w", err)
	}
	return nil
}

// followConnection restarts the watches and renews the lease after a reconnect, because deliveries were lost
// meanwhile.
func (s *natsStore) followConnection() {
	for {
		select {
		case <-s.ctx.Done():
			return
		case _, ok := <-s.status:
			if !ok {
				return // the connection is closed
			}
			s.rewatch()
			s.loop.post(func(d *coordinator, _ time.Duration) { d.membership.beatNow = true })
		}
	}
}

func (s *natsStore) rewatch() {
	for _, w := range s.watches {
		w.reopen()
	}
}

func (s *natsStore) connected() bool { return s.nc.IsConnected() }

// disconnected posts a server's report that a client has gone. It ignores other reasons, such as a server
// shutdown or a slow consumer, because those clients reconnect.
func (s *natsStore) disconnected(m *nats.Msg) {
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
	s.loop.post(func(d *coordinator, now time.Duration) {
		d.membership.onDisconnect(now, event.Server.ID, event.Client.ID)
	})
}

func (s *natsStore) leave(revision uint64) error {
	s.cancel()
	s.running.Wait()
	s.nc.RemoveStatusListener(s.status)
	_ = s.events.Unsubscribe() // fails if there is no subscription or connection
	if revision == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	_, err := s.remove(ctx, s.key, revision)
	if !errors.Is(err, errConflict) {
		return err
	}
	// The last heartbeat, whose outcome was unknown, may have changed the revision.
	m, err := s.readLast(ctx, subject.BucketMembers, s.key)
	if err != nil {
		return err
	}
	if p := decodePeer(m.data); p == nil || p.ID != s.id {
		return nil
	}
	_, err = s.remove(ctx, s.key, m.revision)
	return err
}
