package recordfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"runtime"
	"slices"
)

// Kind says what a record holds.
type Kind uint8

// The kinds of record.
const (
	Whole    Kind = iota + 1 // the key's value
	Partial                  // the beginning of the key's value
	Withheld                 // only a sequence: the key and its value must not be stored
	commit                   // a [Commit]
	filler                   // takes the place of an erased version
)

// Record is one version of a key's value.
type Record struct {
	Kind Kind
	Seq  uint64 // a higher one replaces a lower one
	Key  string
	Data []byte

	previous int64 // the offset of the key's previous version plus one, or 0 if there is none
}

// A stored record is a header, the key and the data. The header has, in little-endian order, the CRC-32C of
// all that follows it (4 bytes), the record's size (4), the sequence (8), the key's length (2), the kind (1) and
// the link to the key's previous version (6).
const headerSize = 25

// checksum uses another polynomial than the earlier format without links, so a file of that format opens empty.
func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var errDamaged = errors.New("damaged record")

// IsDamage reports whether an error comes from a file that was changed or deleted, rather than from its disk.
func IsDamage(err error) bool {
	return errors.Is(err, errDamaged) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, fs.ErrNotExist)
}

func (r *Record) size() int { return headerSize + len(r.Key) + len(r.Data) }

func (r *Record) appendTo(b []byte) []byte {
	start := len(b)
	b = append(b, 0, 0, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(r.size()))
	b = binary.LittleEndian.AppendUint64(b, r.Seq)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(r.Key)))
	b = append(b, byte(r.Kind))
	b = binary.LittleEndian.AppendUint32(b, uint32(r.previous))
	b = binary.LittleEndian.AppendUint16(b, uint16(r.previous>>32))
	b = append(b, r.Key...)
	b = append(b, r.Data...)
	binary.LittleEndian.PutUint32(b[start:], checksum(b[start+4:]))
	return b
}

// reader reads records in the order in which they are stored.
type reader struct {
	in         *bufio.Reader
	at         int64 // offset of the next record
	end        int64
	buf        []byte
	sinceYield int // bytes
}

// yieldAfter is the number of bytes after which a reader yields its processor. Otherwise each hop of a live event
// would wait for the end of a time slice.
const yieldAfter = 64 << 10

func newReader(f io.ReaderAt, from, to, buffer int64) *reader {
	return &reader{in: bufio.NewReaderSize(io.NewSectionReader(f, from, to-from), int(min(to-from, buffer))), at: from, end: to}
}

// skipTo moves forward to an offset.
func (r *reader) skipTo(at int64) error {
	_, err := r.in.Discard(int(at - r.at))
	r.at = at
	return err
}

// next reads a record, whose data is valid until the next call.
func (r *reader) next() (Record, error) {
	header, err := r.in.Peek(headerSize)
	if err != nil {
		return Record{}, err
	}
	size, keyEnd := int(binary.LittleEndian.Uint32(header[4:])), headerSize+int(binary.LittleEndian.Uint16(header[16:]))
	if size < keyEnd || int64(size) > r.end-r.at {
		return Record{}, errDamaged
	}
	b := slices.Grow(r.buf[:0], size)[:size]
	r.buf = b
	if _, err := io.ReadFull(r.in, b); err != nil {
		return Record{}, err
	}
	if checksum(b[4:]) != binary.LittleEndian.Uint32(b) {
		return Record{}, errDamaged
	}
	r.at += int64(size)
	r.sinceYield += size
	if r.sinceYield >= yieldAfter {
		r.sinceYield = 0
		runtime.Gosched()
	}
	return Record{
		Kind:     Kind(b[18]),
		Seq:      binary.LittleEndian.Uint64(b[8:]),
		Key:      string(b[headerSize:keyEnd]),
		Data:     b[keyEnd:],
		previous: int64(binary.LittleEndian.Uint32(b[19:])) | int64(binary.LittleEndian.Uint16(b[23:]))<<32,
	}, nil
}
