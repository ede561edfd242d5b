package importer

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/source/extsort"
	"github.com/usher-audiences/usher/rules/audience"
)

// buckets is how many parts the users are divided into. One part is in memory at a time.
const buckets = 128

// record is an event of a key, or a sign-in of an anonymous key, from the source or the log.
type record struct {
	key       string
	at        int64
	call      audience.CallType
	name      string
	messageID string
	body      string // the event without ids
	user      string // of a sign-in, which has no body
	sender    string // of an owned entity's event; see [Batch.scoped]
	ingested  int64  // 0 unless it is from the log
}

func compareRecords(a, b record) int {
	if order := cmp.Or(strings.Compare(a.key, b.key), cmp.Compare(a.at, b.at)); order != 0 {
		return order
	}
	return cmp.Or(cmp.Compare(a.call, b.call), strings.Compare(a.name, b.name),
		strings.Compare(a.messageID, b.messageID), strings.Compare(a.body, b.body), strings.Compare(a.user, b.user))
}

// hash is the same in every run. Sums of hashes identify sets of events.
func hash(at int64, texts ...string) uint64 {
	h := fnv.New64a()
	for _, text := range texts {
		_, _ = h.Write([]byte(text)) // does not fail
		_, _ = h.Write([]byte{0})
	}
	x := (h.Sum64() ^ uint64(at)) * 0x9e3779b97f4a7c15
	return (x ^ x>>32) * 0x9e3779b97f4a7c15
}

// spool groups records by key in temporary files.
type spool struct {
	files   [buckets]extsort.Temporary
	writers [buckets]*bufio.Writer
	counts  [buckets]int
	buffer  []byte
}

func (s *spool) add(r *record) error {
	i := hash(0, r.key) >> 32 % buckets
	if s.writers[i] == nil {
		file, err := extsort.NewTemporary("")
		if err != nil {
			return fmt.Errorf("create a temporary file: %w", err)
		}
		s.files[i], s.writers[i] = file, bufio.NewWriterSize(file, 32<<10)
	}
	b := append(binary.AppendVarint(binary.AppendVarint(s.buffer[:0], r.ingested), r.at), byte(r.call))
	for _, text := range [...]string{r.key, r.name, r.messageID, r.body, r.user, r.sender} {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	s.buffer = b
	s.counts[i]++
	_, err := s.writers[i].Write(b)
	return err
}

// each calls visit with the records of each key of a bucket, sorted by time and name.
func (s *spool) each(bucket int, visit func([]record) error) error {
	all, err := s.load(bucket)
	if err != nil {
		return fmt.Errorf("read a temporary file: %w", err)
	}
	slices.SortFunc(all, compareRecords)
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].key == all[0].key {
			n++
		}
		if err := visit(all[:n]); err != nil {
			return err
		}
		all = all[n:]
	}
	return nil
}

func (s *spool) load(bucket int) ([]record, error) {
	file := s.files[bucket]
	if file.File == nil {
		return nil, nil
	}
	if err := s.writers[bucket].Flush(); err != nil {
		return nil, err
	}
	size, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil, err
	}
	data := make([]byte, size)
	if _, err := file.ReadAt(data, 0); err != nil {
		return nil, err
	}
	all, texts := make([]record, 0, s.counts[bucket]), string(data) // which the records share
	for len(data) > 0 {
		ingested, n := binary.Varint(data)
		data = data[n:]
		at, n := binary.Varint(data)
		r := record{ingested: ingested, at: at, call: audience.CallType(data[n])}
		data = data[n+1:]
		for _, text := range [...]*string{&r.key, &r.name, &r.messageID, &r.body, &r.user, &r.sender} {
			length, n := binary.Uvarint(data)
			*text, data = texts[len(texts)-len(data)+n:][:length], data[n:][length:]
		}
		all = append(all, r)
	}
	return all, nil
}
