package backlog

import (
	"bytes"
	"context"
	"encoding/json"
	"hash/maphash"
	"maps"
	"slices"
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
	set := newEntrySet(keep)
	complete, err := r.readRecords(ctx, set)
	if err == nil && !complete {
		set = newEntrySet(keep)
		err = r.readHistory(ctx, set)
	}
	if err != nil {
		return err
	}
	return r.deliver(ctx, set, each)
}

// readHistory adds all matching messages, in the order of the files.
func (r *Reader) readHistory(ctx context.Context, set *entrySet) error {
	if err := r.preferLeader(ctx); err != nil {
		return err
	}
	announced, read := r.consumer.pending, uint64(0)
	err := r.scan(ctx, func(m *Message) error {
		read++
		set.add(m)
		return nil
	})
	// Ben entered and exited long ago. If his record expires or is erased after the scan has read the entry, it never
	// sees the exit. A record is deleted oldest first, so a second scan no longer finds the entry either.
	if err == nil && read != announced && r.mayHaveDeleted(ctx) {
		set.kept = nil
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
		m.Bare, m.Header, m.Data = true, nil, nil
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
