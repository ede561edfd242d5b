package memory

import (
	"sync"

	"github.com/usher-audiences/usher/actors/partition"
)

// Shared is a [Bus] that is safe for concurrent use. Each log reader has its own goroutine, so a slow one
// delays no other. All other callbacks run on the calling goroutine, before the call returns.
type Shared struct {
	mu        sync.Mutex
	changed   *sync.Cond
	bus       *Bus
	callbacks []func() // callbacks to run once mu is released
}

// Share wraps a bus, which must then be used only through the result.
func Share(b *Bus) *Shared {
	s := &Shared{bus: b}
	s.changed = sync.NewCond(&s.mu)
	return s
}

// Do calls use with exclusive access to the bus. Callbacks that it triggers for the methods of Shared run
// after use returns.
func (s *Shared) Do(use func(*Bus)) {
	s.mu.Lock()
	use(s.bus)
	callbacks := s.callbacks
	s.callbacks = nil
	s.changed.Broadcast()
	s.mu.Unlock()
	for _, callback := range callbacks {
		callback()
	}
}

// deferred delays a callback until the lock is released.
func deferred[A any](s *Shared, done func(A)) func(A) {
	return func(a A) { s.callbacks = append(s.callbacks, func() { done(a) }) }
}

// sharedReader pulls one message at a time from a paused reader, along with any LogOpened that a reset
// delivers in between.
type sharedReader struct {
	shared          *Shared
	reader          *reader
	queue           []partition.Input
	paused, stopped bool
}

// Read delivers from a goroutine that ends when the reader is stopped.
func (s *Shared) Read(p int, r partition.Read, deliver func(partition.Input)) partition.Reader {
	rd := &sharedReader{shared: s}
	rd.reader = &reader{bus: s.bus, p: p, reading: r.Reading, at: r.After, paused: true,
		deliver: func(in partition.Input) { rd.queue = append(rd.queue, in) }}
	s.Do(func(b *Bus) {
		b.readers = append(b.readers, rd.reader)
		rd.reader.open()
	})
	go rd.run(deliver)
	return rd
}

func (r *sharedReader) run(deliver func(partition.Input)) {
	r.shared.mu.Lock()
	defer r.shared.mu.Unlock()
	for !r.stopped {
		if len(r.queue) == 0 && (r.paused || !r.reader.deliverNext()) {
			r.shared.changed.Wait()
			continue
		}
		in := r.queue[0]
		r.queue = r.queue[1:]
		r.shared.mu.Unlock()
		deliver(in)
		r.shared.mu.Lock()
	}
}

func (r *sharedReader) Pause()  { r.shared.Do(func(*Bus) { r.paused = true }) }
func (r *sharedReader) Resume() { r.shared.Do(func(*Bus) { r.paused = false }) }

func (r *sharedReader) Stop() {
	r.shared.Do(func(*Bus) {
		r.stopped = true
		r.reader.Stop()
	})
}

func (r *sharedReader) End() (last uint64) {
	r.shared.Do(func(*Bus) { last = r.reader.End() })
	return last
}

// The remaining methods call the bus's under the lock.

// ReadRange is [Bus.ReadRange].
func (s *Shared) ReadRange(p int, r partition.ReadRange, done func(partition.RangeRead)) {
	s.Do(func(b *Bus) { b.ReadRange(p, r, deferred(s, done)) })
}

// AppendTick is [Bus.AppendTick].
func (s *Shared) AppendTick(p int, t partition.AppendTick, done func(partition.TickAppended)) {
	s.Do(func(b *Bus) { b.AppendTick(p, t, deferred(s, done)) })
}

// AppendTransfer is [Bus.AppendTransfer].
func (s *Shared) AppendTransfer(t partition.AppendTransfer, done func(partition.TransferStored)) {
	s.Do(func(b *Bus) { b.AppendTransfer(t, deferred(s, done)) })
}

// AppendRules is [Bus.AppendRules].
func (s *Shared) AppendRules(p int, r partition.AppendRules, done func(partition.RulesAppended)) {
	s.Do(func(b *Bus) { b.AppendRules(p, r, deferred(s, done)) })
}

// Reject is [Bus.Reject].
func (s *Shared) Reject(p int, r partition.Reject, done func(partition.RejectStored)) {
	s.Do(func(b *Bus) { b.Reject(p, r, deferred(s, done)) })
}

// Publish is [Bus.Publish].
func (s *Shared) Publish(p partition.Publish, done func(partition.Published)) {
	s.Do(func(b *Bus) { b.Publish(p, deferred(s, done)) })
}

// ReadRegister is [Bus.ReadRegister].
func (s *Shared) ReadRegister(r partition.ReadRegister, done func(partition.RegisterRead)) {
	s.Do(func(b *Bus) { b.ReadRegister(r, deferred(s, done)) })
}

// CheckTransition is [Bus.CheckTransition].
func (s *Shared) CheckTransition(c partition.CheckTransition, done func(partition.TransitionChecked)) {
	s.Do(func(b *Bus) { b.CheckTransition(c, deferred(s, done)) })
}

// ReadSnapshot is [Bus.ReadSnapshot].
func (s *Shared) ReadSnapshot(p int, r partition.ReadSnapshot, done func(partition.SnapshotRead)) {
	s.Do(func(b *Bus) { b.ReadSnapshot(p, r, deferred(s, done)) })
}

// SaveSnapshot is [Bus.SaveSnapshot].
func (s *Shared) SaveSnapshot(p int, saved partition.SaveSnapshot, done func(partition.SnapshotSaved)) {
	s.Do(func(b *Bus) { b.SaveSnapshot(p, saved, deferred(s, done)) })
}

// ScanSnapshots is [Bus.ScanSnapshots].
func (s *Shared) ScanSnapshots(p int, scan partition.ScanSnapshots, each func(partition.SnapshotsScanned)) {
	s.Do(func(b *Bus) { b.ScanSnapshots(p, scan, deferred(s, each)) })
}

// CompareRegisters is [Bus.CompareRegisters].
func (s *Shared) CompareRegisters(p int, c partition.CompareRegisters, each func(partition.RegistersCompared)) {
	s.Do(func(b *Bus) { b.CompareRegisters(p, c, deferred(s, each)) })
}

// ReadCheckpoint is [Bus.ReadCheckpoint].
func (s *Shared) ReadCheckpoint(p int, done func(partition.CheckpointRead)) {
	s.Do(func(b *Bus) { b.ReadCheckpoint(p, deferred(s, done)) })
}

// SaveCheckpoint is [Bus.SaveCheckpoint].
func (s *Shared) SaveCheckpoint(p int, c partition.SaveCheckpoint, done func(partition.CheckpointSaved)) {
	s.Do(func(b *Bus) { b.SaveCheckpoint(p, c, deferred(s, done)) })
}

// ReadRuleSet is [Bus.ReadRuleSet].
func (s *Shared) ReadRuleSet(r partition.ReadRuleSet, done func(partition.RuleSetRead)) {
	s.Do(func(b *Bus) { b.ReadRuleSet(r, deferred(s, done)) })
}

// Watch is [Bus.Watch].
func (s *Shared) Watch(each func(partition.RevisionAvailable)) (stop func()) {
	var unwatch func()
	s.Do(func(b *Bus) { unwatch = b.Watch(deferred(s, each)) })
	return func() { s.Do(func(*Bus) { unwatch() }) }
}

// Erase is [Bus.Erase].
func (s *Shared) Erase(p int, e partition.Erase, done func(partition.Erased)) {
	s.Do(func(b *Bus) { b.Erase(p, e, deferred(s, done)) })
}
