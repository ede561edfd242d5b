package traitsync

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// A file of records holds, for each, the lengths of its key and its value, as
// varints, and both.

// recordMax bounds a key and a value: a damaged length must not take memory.
const recordMax = 64 << 20

var errRecord = errors.New("a damaged record")

func appendRecord(to, key, value []byte) []byte {
	to = binary.AppendUvarint(to, uint64(len(key)))
	to = binary.AppendUvarint(to, uint64(len(value)))
	return append(append(to, key...), value...)
}

// records reads what appendRecord wrote.
type records struct {
	from   *bufio.Reader
	buffer []byte
	// key and value are of the record read last, until the next is read.
	key, value []byte
}

func readRecords(from io.Reader) *records { return &records{from: bufio.NewReaderSize(from, 1<<16)} }

// next reads a record; it returns io.EOF after the last, and io.ErrUnexpectedEOF
// within one.
func (r *records) next() error {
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
	if key > recordMax || value > recordMax {
		return fmt.Errorf("%w: %d and %d bytes", errRecord, key, value)
	}
	size := int(key + value)
	if cap(r.buffer) < size {
		r.buffer = make([]byte, size+size/2)
	}
	r.buffer = r.buffer[:size]
	if _, err := io.ReadFull(r.from, r.buffer); errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	} else if err != nil {
		return err
	}
	r.key, r.value = r.buffer[:key], r.buffer[key:]
	return nil
}
