package backlog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// keptBytesMax bounds the entries that [KeepFew] holds.
const keptBytesMax = 64 << 20

// Keep says what a load holds in memory. It has to read a record's whole history to know that an entry is current.
type Keep int

const (
	// KeepAll holds every entry.
	KeepAll Keep = iota
	// KeepKeys holds only the entries' subjects, and so may pass on [Message.Bare] ones.
	KeepKeys
	// KeepFew reads a large audience twice: first for the sequences of its entries, and then for those entries.
	KeepFew
)

// Load passes on each record's last message, unless that is an exit, in the order of the stream. It ends at the first
// error of each.
func (r *Reader) Load(ctx context.Context, keep Keep, each func(*Message) error) error {
	defer r.progress.done.Store(true)
	set, err := r.read(ctx, keep)
	if err != nil {
		return err
	}
	return r.deliver(ctx, set, func(m *Message) error {
		r.progress.done.Store(true)
		return each(m)
	})
}

// Entries is [Reader.Load] for a caller that does not follow. The entries are in no order.
//
// A record keeps its last 64 transitions. If Ann has that many during the load, her entry is gone before it is read.
// Entries then also reads the transitions since [Open], which have a later one.
func (r *Reader) Entries(ctx context.Context) ([]*Message, error) {
	byRecord := make(map[string]*Message)
	apply := func(m *Message) error {
		switch {
		case !isExit(m.Data):
			byRecord[m.Subject] = m
		case !r.bridges(m.Data):
			delete(byRecord, m.Subject)
		}
		return nil
	}
	err := r.Load(ctx, KeepAll, apply)
	if err == nil && r.overtaken.Load() {
		err = r.scanSinceOpen(ctx, apply)
	}
	return slices.Collect(maps.Values(byRecord)), err
}

// scanSinceOpen passes on the messages from the end of the load to the stream's present end.
func (r *Reader) scanSinceOpen(ctx context.Context, each func(*Message) error) error {
	r.seek(r.layout.last)
	err := r.persist(ctx, func() error {
		now, err := r.store.info(ctx)
		if err == nil {
			r.layout = layoutOf(&now.State)
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.scan(ctx, each)
}

// errListed ends a scan that has become needless.
var errListed = errors.New("the records were read one by one")

// read returns the complete set of entries, from either the records or their history.
func (r *Reader) read(ctx context.Context, keep Keep) (*entrySet, error) {
	listed, scanned := newEntrySet(keep), newEntrySet(keep)
	history := r.consumer.pending
	if min(history, r.opened.State.NumSubjects) <= r.listedMax {
		if complete, err := r.readRecords(ctx, listed, history); complete || err != nil {
			return listed, err
		}
		return scanned, r.readHistory(ctx, scanned, nil)
	}
	// There may be too many records to list. The scan's first messages tell.
	err := r.readHistory(ctx, scanned, func(sample []string) error {
		if !r.hasFewRecords(ctx, sample, history) {
			return nil
		}
		complete, err := r.readRecords(ctx, listed, history)
		if complete {
			return errListed
		}
		return err
	})
	if errors.Is(err, errListed) {
		return listed, nil
	}
	return scanned, err
}

// readHistory adds all matching messages, in the order of the files. It passes the records of the first ones to
// sampled, unless that is nil, and ends if that fails.
func (r *Reader) readHistory(ctx context.Context, set *entrySet, sampled func(records []string) error) error {
	if err := r.preferLeader(ctx); err != nil {
		return err
	}
	announced, read := r.consumer.pending, uint64(0)
	var sample []string
	err := r.scan(ctx, func(m *Message) error {
		read++
		r.progress.set(read, announced)
		if !r.bridges(m.Data) {
			set.add(m)
		}
		if sampled == nil || read > sampleLength {
			return nil
		}
		sample = append(sample, m.Subject)
		if read < sampleLength {
			return nil
		}
		return sampled(sample)
	})
	// Ben entered and exited long ago. If his record expires or is erased after the scan has read the entry, it never
	// sees the exit. A record is deleted oldest first, so a second scan no longer finds the entry either.
	if err == nil && read != announced && r.mayHaveDeleted(ctx) {
		set.kept = nil
		r.overtaken.Store(true)
	}
	return err
}

// deliver passes on the entries of a complete set.
func (r *Reader) deliver(ctx context.Context, set *entrySet, each func(*Message) error) error {
	seqs := set.finish()
	if set.kept == nil {
		return r.reread(ctx, seqs, each)
	}
	for _, seq := range seqs {
		if err := each(set.kept[seq]); err != nil {
			return err
		}
	}
	return nil
}

// mayHaveDeleted reports whether the stream may have lost any message since [Open].
func (r *Reader) mayHaveDeleted(ctx context.Context) bool {
	now, err := r.store.info(ctx)
	return err != nil || now.State.LastSeq-now.State.Msgs != r.opened.State.LastSeq-r.opened.State.Msgs
}

// reread passes on the messages with these sorted sequences, if they still exist.
func (r *Reader) reread(ctx context.Context, seqs []uint64, each func(*Message) error) error {
	r.seek(0)
	if err := r.preferLeader(ctx); err != nil {
		return err
	}
	return r.scan(ctx, func(m *Message) error {
		if _, found := slices.BinarySearch(seqs, m.Seq); !found {
			return nil
		}
		return each(m)
	})
}

// entrySet has the entries that no later message has replaced so far.
type entrySet struct {
	keep      Keep
	seeds     [2]maphash.Seed
	seqs      map[[2]uint64]uint64 // by a hash of the subject, which is long enough to rule out collisions
	kept      map[uint64]*Message  // by sequence; nil if they have to be read again
	keptBytes int
}

func newEntrySet(keep Keep) *entrySet {
	seeds := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	return &entrySet{keep: keep, seeds: seeds, seqs: map[[2]uint64]uint64{}, kept: map[uint64]*Message{}}
}

func (s *entrySet) add(m *Message) {
	record := [2]uint64{maphash.String(s.seeds[0], m.Subject), maphash.String(s.seeds[1], m.Subject)}
	if replaced := s.kept[s.seqs[record]]; replaced != nil {
		s.keptBytes -= len(replaced.Data)
		delete(s.kept, replaced.Seq)
	}
	if isExit(m.Data) {
		delete(s.seqs, record)
		return
	}
	s.seqs[record] = m.Seq
	if s.keep == KeepKeys && bytes.HasPrefix(m.Data, []byte(entryPrefix)) {
		m.Bare = true
		m.Header = nil
		m.Data = nil
	}
	s.keptBytes += len(m.Data)
	if s.keep == KeepFew && s.keptBytes > keptBytesMax {
		s.kept = nil
	}
	if s.kept != nil {
		s.kept[m.Seq] = m
	}
}

// finish returns the sorted sequences, and frees their index.
func (s *entrySet) finish() []uint64 {
	seqs := slices.AppendSeq(make([]uint64, 0, len(s.seqs)), maps.Values(s.seqs))
	slices.Sort(seqs)
	s.seqs = nil
	return seqs
}

// Nodes start a transition with its type, which saves decoding it.
const (
	entryPrefix = `{"type":"entered"`
	exitPrefix  = `{"type":"exited"`
)

// isExit is false for an unreadable message, so that the caller gets to report it.
func isExit(data []byte) bool {
	switch {
	case bytes.HasPrefix(data, []byte(entryPrefix)):
		return false
	case bytes.HasPrefix(data, []byte(exitPrefix)):
		return true
	}
	var t struct{ Type string }
	return json.Unmarshal(data, &t) == nil && t.Type == "exited"
}

// bridges reports whether a transition is an exit that [Reader.BridgeChanges] ignores.
func (r *Reader) bridges(data []byte) bool {
	if !r.BridgeChanges || !isExit(data) || !bytes.Contains(data, []byte(membership.CauseChanged)) {
		return false
	}
	var t struct{ Cause membership.Cause } // a carried field can have the same name and value
	return json.Unmarshal(data, &t) == nil && t.Cause == membership.CauseChanged
}
