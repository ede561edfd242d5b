package usher

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// reloadWaitMax bounds the backoff between the attempts to reload a [MemberSet].
const reloadWaitMax = 5 * time.Second

// MemberSet holds the members of one audience in memory, and keeps them up to date. Create one with
// [Client.MemberSet]. It is safe for concurrent use.
type MemberSet struct {
	view    atomic.Pointer[memberView] // always completely loaded
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// MemberSet loads the members of an audience, and returns once it has them all. The audience need not exist yet.
// ctx bounds only this call: the set then follows entries, exits and erasures until [MemberSet.Stop], which the
// caller must call.
//
// The notice of an erasure can be lost, so the set is loaded again after a reconnection, and if an hourly comparison
// with the nodes fails. It keeps answering meanwhile, and needs more than twice its memory. If the credentials may not
// subscribe to those notices, the error wraps [nats.ErrPermissionViolation].
func (c *Client) MemberSet(ctx context.Context, audience AudienceKey) (*MemberSet, error) {
	if !validAudience(audience) {
		return nil, fmt.Errorf("member set of %q: %w", audience, ErrAudience)
	}
	c.doubts.listens.Store(true)
	view, err := c.loadView(ctx, audience)
	if err != nil {
		return nil, fmt.Errorf("member set of %s: %w", audience, err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s := &MemberSet{cancel: cancel}
	s.view.Store(view)
	s.running.Go(func() { s.run(ctx, c, audience) })
	return s, nil
}

// Has reports whether a user is a member. It sends no request, and trails the stored transitions slightly.
func (s *MemberSet) Has(key UserKey) bool { return s.view.Load().members.has(key) }

// Len returns the number of members.
func (s *MemberSet) Len() int { return s.view.Load().members.size() }

// Err returns nil while the set follows its audience. Otherwise Has and Len report the last known members, and
// the error says why. The set recovers by itself from [ErrStale]. After [ErrUnreadable] it has skipped a message,
// and follows the others. [ErrClosed] is final: the set was stopped, or its connection closed.
func (s *MemberSet) Err() error {
	view := s.view.Load()
	if err := view.fault.Load(); err != nil {
		return *err
	}
	return nil
}

// Stop ends the updates and releases the subscriptions. It may be called more than once.
func (s *MemberSet) Stop() {
	s.cancel()
	s.running.Wait()
}

// run replaces the view whenever it is due, until the set is stopped or the connection closed.
func (s *MemberSet) run(ctx context.Context, c *Client, audience AudienceKey) {
	for {
		old := s.view.Load()
		if err := old.awaitReload(ctx, audience, time.Tick(viewAgeMax)); err != nil {
			old.markStale(err)
		}
		next := c.reloadView(ctx, audience, old.markStale)
		if next == nil {
			old.stop()
			old.fault.Store(new(ErrClosed))
			return
		}
		s.view.Store(next)
		old.stop()
	}
}

// reloadView retries [Client.loadView], and reports each failure. It returns nil once ctx has ended or the
// connection is closed.
func (c *Client) reloadView(ctx context.Context, audience AudienceKey, failed func(error)) *memberView {
	for attempt := 0; ctx.Err() == nil; attempt++ {
		view, err := c.loadView(ctx, audience)
		if err == nil || c.nc.IsClosed() {
			return view
		}
		failed(err)
		_ = retry.Sleep(ctx, retry.Backoff(attempt, retryWaitMin, reloadWaitMax)) // the loop checks ctx
	}
	return nil
}

// memberTable holds members with the stream sequences of their entries, by which an erasure names them.
type memberTable struct {
	mu      sync.RWMutex
	entries map[UserKey]uint64
	keys    map[uint64]UserKey // the inverse of entries
	applied uint64             // the sequence of the latest transition
	// erased has the sequences that were after applied when they were erased, because a notice can overtake its
	// transitions. Those of other audiences stay until dropErased.
	erased map[uint64]bool
}

func newMemberTable() *memberTable {
	return &memberTable{entries: map[UserKey]uint64{}, keys: map[uint64]UserKey{}, erased: map[uint64]bool{}}
}

func (m *memberTable) has(key UserKey) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, found := m.entries[key]
	return found
}

func (m *memberTable) size() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return len(m.entries)
}

// apply takes the transitions in the order of their sequences.
func (m *memberTable) apply(seq uint64, key UserKey, kind TransitionType) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied = seq
	m.remove(m.entries[key])
	if kind == Entered && !m.erased[seq] {
		m.entries[key] = seq
		m.keys[seq] = key
	}
	delete(m.erased, seq)
}

func (m *memberTable) erase(seqs []uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, seq := range seqs {
		m.remove(seq)
		if seq > m.applied {
			m.erased[seq] = true
		}
	}
}

func (m *memberTable) dropErased() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.erased)
}

// differences returns the keys that are either members or listed, but not both. It removes the members from listed.
func (m *memberTable) differences(listed map[UserKey]struct{}) (keys []UserKey) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for key := range m.entries {
		m.mu.RUnlock() // or a transition would wait for the whole loop, and every call of Has behind it
		if _, both := listed[key]; !both {
			keys = append(keys, key)
		}
		delete(listed, key)
		m.mu.RLock()
	}
	return slices.AppendSeq(keys, maps.Keys(listed))
}

// remove removes the member whose entry has a sequence, if there is one. The caller holds the lock.
func (m *memberTable) remove(seq uint64) {
	if key, found := m.keys[seq]; found {
		delete(m.entries, key)
		delete(m.keys, seq)
	}
}
