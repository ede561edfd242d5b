package traitsync

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/source"
)

// A cell is one trait of one user. The ledger keeps a digest of every cell that a sync has set, so that an
// update holds only the cells that changed: resending an unchanged one would overwrite a newer value from
// another producer.
type cell struct {
	name   string
	value  []byte // JSON; nil is null
	digest digest
}

// digest is a 48-bit hash of a cell's value, or one of the markers below.
type digest uint64

const (
	neverSet digest = iota // the cell is empty and this sync never gave it a value
	cleared                // the cell is empty and had a value before
	inDoubt                // the cell was being sent when a run was interrupted
	digestMin
)

// cellDigests is the stored form of a user's cells: a format byte, then the hash of the name and the digest
// of each cell. It is empty in entries of the first ledger format, which recorded only a hash of the whole
// row.
type cellDigests []byte

const (
	cellsFormat = 1
	digestBytes = 6
)

func digestOf(sum uint64) digest { return max(digest(sum>>16), digestMin) }

func appendDigest(to []byte, d digest) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(to, uint16(d>>32)), uint32(d))
}

func readDigest(b []byte) digest {
	return digest(binary.BigEndian.Uint16(b))<<32 | digest(binary.BigEndian.Uint32(b[2:]))
}

func (c cellDigests) with(name string, d digest) cellDigests {
	if d == neverSet {
		return c
	}
	return appendDigest(appendDigest(c, digestOf(xxhash.Sum64String(name))), d)
}

func (c cellDigests) of(name string) digest {
	want := digestOf(xxhash.Sum64String(name))
	for at := 1; at+2*digestBytes <= len(c); at += 2 * digestBytes {
		if readDigest(c[at:]) == want {
			return readDigest(c[at+digestBytes:])
		}
	}
	return neverSet
}

// cells returns the user's columns, then the lists, then an empty cell for each of the given names that the
// row lacks.
func (p *userRows) cells(lists, names []string) ([]cell, error) {
	if p.large > 0 {
		return nil, usher.ErrTooLarge
	}
	cells, err := rowCells(p.row)
	if err != nil {
		return nil, err
	}
	for i, name := range lists {
		cells = append(cells, cell{name, slices.Concat([]byte("["), p.lists[i], []byte("]")), digestOf(p.hashes[i+1])})
	}
	for _, name := range names {
		if !slices.ContainsFunc(cells, func(c cell) bool { return c.name == name }) {
			cells = append(cells, cell{name: name})
		}
	}
	return cells, nil
}

func rowCells(row []byte) (cells []cell, err error) {
	if _, err := jsontext.NewDecoder(bytes.NewBuffer(row)).ReadValue(); err != nil {
		return nil, err
	}
	for name, value := range source.Members(row) {
		c := cell{name: string(name)}
		if string(value) != "null" {
			c.value, c.digest = bytes.Clone(value), digestOf(xxhash.Sum64(value))
		}
		cells = append(cells, c)
	}
	return cells, nil
}

// selection says which of a user's cells an update holds.
type selection int

const (
	changedCells selection = iota // those that differ from the ledger
	ownedCells                    // all but the empty ones that this sync never set
	allCells
)

// diff selects the cells to send. It also returns the digests to store while they are
// in flight, and once the log has them.
func diff(cells []cell, before cellDigests, which selection) (send []cell, pending, settled cellDigests) {
	pending, settled = cellDigests{cellsFormat}, cellDigests{cellsFormat}
	for _, c := range cells {
		was, now := before.of(c.name), c.digest
		if c.value == nil && was != neverSet {
			now = cleared
		}
		settled = settled.with(c.name, now)
		selectedAsOwned := which == ownedCells && now != neverSet
		if now != was || which == allCells || selectedAsOwned {
			send, now = append(send, c), inDoubt
		}
		pending = pending.with(c.name, now)
	}
	return send, pending, settled
}
