package extsort

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// RecordMax bounds a key and a value, so that a damaged length cannot exhaust memory.
const RecordMax = 64 << 20

// ErrRecord means that stored data is damaged.
var ErrRecord = errors.New("a damaged record")

// AppendRecord encodes a record: the lengths of its key and value as varints, then both. Sync state
// files have this format too, so it must not change.
func AppendRecord(to, key, value []byte) []byte {
	to = binary.AppendUvarint(to, uint64(len(key)))
	to = binary.AppendUvarint(to, uint64(len(value)))
	return append(append(to, key...), value...)
}

// Reader decodes the records that [AppendRecord] encoded.
type Reader struct {
	from   *bufio.Reader
	buffer []byte
	// Key and Value are the current record. They are valid until the next call of Next.
	Key, Value []byte
}

// NewReader returns a reader that is before the first record.
func NewReader(from io.Reader) *Reader { return &Reader{from: bufio.NewReaderSize(from, 1<<16)} }

// Next reads a record. It returns io.EOF after the last one, and io.ErrUnexpectedEOF for a truncated one.
func (r *Reader) Next() error {
	key, err := binary.ReadUvarint(r.from)
	if err != nil {
		return err
	}
	value, err := binary.ReadUvarint(r.from)
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	if err != nil {
		return err
	}
	if key > RecordMax || value > RecordMax {
		return fmt.Errorf("%w: %d and %d bytes", ErrRecord, key, value)
	}
	size := int(key + value)
	r.buffer = slices.Grow(r.buffer[:0], size)[:size]
	if _, err := io.ReadFull(r.from, r.buffer); errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	} else if err != nil {
		return err
	}
	r.Key, r.Value = r.buffer[:key], r.buffer[key:]
	return nil
}
