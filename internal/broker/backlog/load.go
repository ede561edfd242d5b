package backlog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/leader"
)

const (
	// listedMax bounds the records that a load has the server list. It stores nothing meanwhile.
	listedMax = 50_000
	// readsPerFile is how many single reads are still cheaper than indexing a file.
	readsPerFile = 50
	// scatteredShare is the part of all files, as a divisor, that many single reads may use. They come in no order, so
	// those files must stay in the server's cache together.
	scatteredShare = 16
	// keptBytesMax bounds the entries that [KeepFew] holds.
	keptBytesMax = 64 << 20
)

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
	entries, found, err := r.readFew(ctx)
	if err != nil {
		return err
	}
	if !found {
		return r.loadHistory(ctx, newEntrySet(keep), each)
	}
	r.seek(r.layout.last)
	for _, m := range entries {
		if err := each(m); err != nil {
			return err
		}
	}
	return nil
}

// readFew reads the records one by one, if that spares the server most of its files. Otherwise found is false.
func (r *Reader) readFew(ctx context.Context) (entries []*Message, found bool, err error) {
	if r.layout.isShort(0) || r.consumer.pending > listedMax || !r.store.permitted(ctx) {
		return nil, false, nil
	}
	var listed *jetstream.StreamInfo
	err = r.persist(ctx, func() (err error) {
		listed, err = r.store.info(ctx, jetstream.WithSubjectFilter(r.filter))
		return err
	})
	files := int(r.layout.filesFrom(0))
	if err != nil || len(listed.State.Subjects) > files*readsPerFile {
		return nil, false, err
	}
	used := map[uint64]bool{}
	for record := range listed.State.Subjects {
		m, err := r.readLast(ctx, record)
		if err != nil {
			return nil, false, err
		}
		if m == nil {
			continue
		}
		used[m.Seq/r.layout.perFile] = true
		if len(listed.State.Subjects) > files && len(used) > files/scatteredShare {
			return nil, false, nil
		}
		if !isExit(m.Data) {
			entries = append(entries, &Message{Seq: m.Seq, Subject: m.Subject, Header: m.Header(), Data: m.Data})
		}
	}
	slices.SortFunc(entries, func(a, b *Message) int { return cmp.Compare(a.Seq, b.Seq) })
	return entries, true, nil
}

// readLast returns the message that was a record's last at [Open], or nil. If Ann has exited since, that is her entry,
// and [Reader.Follow] passes on the exit.
func (r *Reader) readLast(ctx context.Context, record string) (m *leader.Message, err error) {
	for q := (leader.Query{Last: record}); q != (leader.Query{}); q = (leader.Query{Seq: m.Predecessor()}) {
		err = r.persist(ctx, func() (err error) {
			began := time.Now()
			if m, err = r.store.get(ctx, q); err != nil {
				return err
			}
			return pauseAfter(ctx, began)
		})
		if err != nil || m == nil || m.Seq <= r.layout.last {
			return m, err
		}
	}
	return nil, nil
}

// loadHistory finds the entries by reading all matching messages in the order of the files.
func (r *Reader) loadHistory(ctx context.Context, set *entrySet, each func(*Message) error) error {
	if err := r.preferLeader(ctx); err != nil {
		return err
	}
	announced := r.consumer.pending
	if err := r.scan(ctx, set.add); err != nil {
		return err
	}
	seqs := set.finish()
	// Ben entered and exited long ago. If his record expires or is erased after the scan has read the entry, it never
	// sees the exit. A record is deleted oldest first, so a second scan no longer finds the entry either.
	if set.kept == nil || (set.added != announced && r.mayHaveDeleted(ctx)) {
		set.kept = nil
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
	kept      map[uint64]*Message  // by sequence; nil once they have exceeded the bound of KeepFew
	keptBytes int
	added     uint64
}

func newEntrySet(keep Keep) *entrySet {
	seeds := [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}
	return &entrySet{keep: keep, seeds: seeds, seqs: map[[2]uint64]uint64{}, kept: map[uint64]*Message{}}
}

func (s *entrySet) add(m *Message) error {
	s.added++
	record := [2]uint64{maphash.String(s.seeds[0], m.Subject), maphash.String(s.seeds[1], m.Subject)}
	if replaced := s.kept[s.seqs[record]]; replaced != nil {
		s.keptBytes -= len(replaced.Data)
		delete(s.kept, replaced.Seq)
	}
	if isExit(m.Data) {
		delete(s.seqs, record)
		return nil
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
	return nil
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
