// Package snapshotparts has the format of a snapshot that is too large for one message. Its main record holds the
// beginning, and a header that names the parts with the rest. Each part is a message below the record's subject.
package snapshotparts

import (
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
)

// Header holds a record's [Parts].
const Header = "Usher-Parts"

// Parts names the parts of one record. The zero value is that of a record without any.
type Parts struct {
	ID    string // new for each save
	Count int
}

// Of returns the parts that a record's headers name.
func Of(h nats.Header) Parts {
	id, count, ok := strings.Cut(h.Get(Header), " ")
	if !ok {
		return Parts{}
	}
	n, _ := strconv.Atoi(count) // a damaged count leaves the data cut off, which its decoder reports
	return Parts{ID: id, Count: n}
}

// String returns the value of [Header].
func (p Parts) String() string { return p.ID + " " + strconv.Itoa(p.Count) }

// Subject returns the subject of a record's part i, from 0.
func (p Parts) Subject(record string, i int) string {
	return record + "." + p.ID + "." + strconv.Itoa(i)
}

// Join appends a record's parts to its data, which it does not modify. get returns nil for a missing part: the
// result then ends before that part, and is not whole.
func (p Parts) Join(record string, data []byte, get func(string) ([]byte, error)) (joined []byte, whole bool, err error) {
	getNow := func(subject string, done func([]byte, error)) { done(get(subject)) }
	p.JoinAsync(record, data, getNow, func(j []byte, w bool, e error) {
		joined = j
		whole = w
		err = e
	})
	return joined, whole, err
}

// AsyncGet reads the part with a subject, and calls done once.
type AsyncGet func(subject string, done func(part []byte, err error))

// JoinAsync is [Parts.Join] for a caller that must not block.
func (p Parts) JoinAsync(record string, data []byte, get AsyncGet, done func(joined []byte, whole bool, err error)) {
	data = slices.Clip(data)
	var next func(i int)
	next = func(i int) {
		if i >= p.Count {
			done(data, true, nil)
			return
		}
		get(p.Subject(record, i), func(part []byte, err error) {
			switch {
			case err != nil:
				done(nil, false, err)
			case part == nil:
				done(data, false, nil)
			default:
				data = append(data, part...)
				next(i + 1)
			}
		})
	}
	next(0)
}

// Filter returns the subject filter that selects a record's parts.
func (p Parts) Filter(record string) string { return record + "." + p.ID + ".*" }
