package traitsync

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/source/extsort"
)

// userRows holds all rows of one key.
type userRows struct {
	key    []byte
	row    []byte   // a JSON object; nil if only lists have the key
	rows   int      // in the main table; with a cursor, those that differ and tie for the newest
	lists  [][]byte // each list's objects, separated by commas
	hashes []uint64 // of row and lists; the order of a list does not matter
	large  int      // the number of a list that is too large for a message, or 0; its further rows are dropped

	// The rest is for a sync with a cursor.
	rank        int64 // of row
	hasUnranked bool  // a row has no cursor value
}

// userIterator groups sorted rows by key.
type userIterator struct {
	rows   *extsort.Iterator
	skip   int          // length of the page number that precedes each key
	ranked bool         // each row has a rank
	newest []newestRows // by the number of the table
	p      userRows
	key    []byte // of the next user
	value  []byte
	err    error
}

// sortedUsers returns an iterator at the first user.
func (r *reading) sortedUsers() (*userIterator, error) {
	rows, err := r.rows.Sorted()
	if err != nil {
		return nil, err
	}
	p := &userIterator{rows: rows, p: userRows{lists: make([][]byte, len(r.Lists)), hashes: make([]uint64, len(r.Lists)+1)}}
	p.newest = make([]newestRows, len(r.Lists)+1)
	for i, name := range r.listNames() {
		p.newest[i+1].limit = r.Newest[name].Rows
	}
	if r.pages != nil {
		p.skip, p.ranked = pageBytes, r.People.Cursor != nil
	}
	p.key, p.value, p.err = rows.Next()
	return p, nil
}

// next returns the next user, valid until the next call, or io.EOF.
func (ps *userIterator) next() (*userRows, error) {
	if ps.err != nil {
		return nil, ps.err
	}
	p := &ps.p
	p.key = append(p.key[:0], ps.key[ps.skip:]...)
	p.row = nil
	p.rows = 0
	p.large = 0
	p.hasUnranked = false
	clear(p.hashes)
	for i := range p.lists {
		p.lists[i] = p.lists[i][:0]
	}
	for ps.err == nil && bytes.Equal(ps.key[ps.skip:], p.key) {
		number, row := int(ps.value[0]), ps.value[1:]
		switch {
		case ps.ranked:
			p.addVersion(cutRank(row))
		case ps.newest[number].limit > 0:
			ps.newest[number].add(cutRank(row))
		default:
			p.add(number, row)
		}
		ps.key, ps.value, ps.err = ps.rows.Next()
	}
	if ps.err != nil && !errors.Is(ps.err, io.EOF) {
		return nil, ps.err
	}
	for number := range ps.newest {
		for _, row := range ps.newest[number].take() {
			p.add(number, row.object)
		}
	}
	return p, nil
}

func cutRank(row []byte) (rank int64, object []byte) {
	return int64(binary.BigEndian.Uint64(row)), row[rankBytes:]
}

// add takes a row of the table with that number.
func (p *userRows) add(number int, object []byte) {
	p.hashes[number] += xxhash.Sum64(object)
	if number == 0 {
		p.rows++
		p.row = append(p.row[:0], object...)
		return
	}
	list := p.lists[number-1]
	if len(list)+len(object) > usher.MessageMax {
		p.large = number
		return
	}
	if len(list) > 0 {
		list = append(list, ',')
	}
	p.lists[number-1] = append(list, object...)
}

// addVersion takes a row of a table with a cursor, which may hold a row per change. The newest row wins.
func (p *userRows) addVersion(rank int64, object []byte) {
	p.hasUnranked = p.hasUnranked || rank == unranked
	switch {
	case p.rows == 0 || rank > p.rank:
		p.row = append(p.row[:0], object...)
		p.rows = 1
		p.rank = rank
		p.hashes[0] = xxhash.Sum64(object)
	case rank == p.rank && !bytes.Equal(object, p.row):
		p.rows++
		p.hashes[0] += xxhash.Sum64(object)
	}
}

// supersedesUnranked reports whether the newest row replaces one without a cursor value.
func (p *userRows) supersedesUnranked() bool { return p.hasUnranked && p.rank != unranked }

// hash summarizes the user's trait values. The seed covers their names.
func (p *userRows) hash(seed uint64) hash {
	words := binary.BigEndian.AppendUint64(make([]byte, 0, 64), seed)
	for _, h := range p.hashes {
		words = binary.BigEndian.AppendUint64(words, h)
	}
	if p.supersedesUnranked() { // the ledger records it
		words = append(words, 1)
	}
	return max(hash(xxhash.Sum64(words)), hashUnset+1)
}

// message returns the trait update that sets the cells. A zero time leaves it undated.
func message(key []byte, cells []cell, at time.Time, imported bool, marks []byte) []byte {
	m := appendString([]byte(`{"userId":`), string(key))
	if !at.IsZero() {
		m = appendString(append(m, `,"timestamp":`...), at.UTC().Format(time.RFC3339Nano))
	}
	if imported {
		m = append(m, `,"imported":true`...)
	}
	m = append(m, marks...)
	if len(cells) > 0 && cells[0].name == ownerCell {
		m = append(append(m, `,"owner":`...), cells[0].value...)
		cells = cells[1:]
	}
	m = append(m, `,"traits":{`...)
	for i, c := range cells {
		if i > 0 {
			m = append(m, ',')
		}
		m = append(append(appendString(m, c.name), ':'), c.value...)
		if c.value == nil {
			m = append(m, "null"...)
		}
	}
	return append(m, "}}"...)
}

func appendString(to []byte, text string) []byte {
	to, _ = jsontext.AppendQuote(to, text) // invalid UTF-8 is replaced
	return to
}
