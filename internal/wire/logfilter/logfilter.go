// Package logfilter tells which ranges of a log cannot hold a key's messages, so that an erasure need not read them.
//
// A filter may match a term that is not in its range, once in 65,536 times, but never misses one that is. Anything
// doubtful gets no filter, and a range without a filter is always read.
package logfilter

import (
	"bytes"

	"github.com/cespare/xxhash/v2"
)

// RangeSize is the number of sequences in a range. Range 0 begins at sequence 1.
const RangeSize = 1024

// RangeOf returns the number of the range that holds a sequence.
func RangeOf(seq uint64) uint64 { return (seq - 1) / RangeSize }

// Bounds returns the first and the last sequence of a range.
func Bounds(number uint64) (first, last uint64) {
	return number*RangeSize + 1, (number + 1) * RangeSize
}

// Term is something that a message can be found by. It is an unkeyed hash, so it must stay in memory.
type Term uint64

// Unreadable is the term of a message without a readable key.
const Unreadable Term = 0

// TermOf returns the term of a key or of a copy's actor.
func TermOf(text string) Term { return Term(xxhash.Sum64String(text)) }

// ActorIn returns the actor of a transfer that is a copy. For any other transfer, it returns nothing or arbitrary text.
func ActorIn(transfer []byte) []byte {
	const member = `"actor":"` // the last of a copy
	at := bytes.LastIndex(transfer, []byte(member))
	if at < 0 {
		return nil
	}
	actor, _, _ := bytes.Cut(transfer[at+len(member):], []byte(`"`))
	return actor
}

// Identity tells a range from others with the same sequences, which a log reuses after a power cut or a restore.
type Identity struct {
	Number uint64
	// End is the timestamp of the range's last message, in Unix nanoseconds. PreviousEnd is that of the range before
	// it, or 0 if that is unknown.
	End, PreviousEnd int64
}

// Range holds the terms of all messages in a range.
type Range struct {
	Identity
	Terms []Term
}

// Collector gathers the terms of a log that is read in order. The zero value is ready, and has read nothing.
type Collector struct {
	seq     uint64 // of the last message
	time    int64  // its timestamp
	current *Range // nil unless each of its messages so far was added
}

// Last returns the sequence of the last message that was added.
func (c *Collector) Last() uint64 { return c.seq }

// Add takes the next message, and returns the range that it completes, or nil. It gives up a range with a gap, because a
// restore can bring a deleted message back.
func (c *Collector) Add(seq uint64, time int64, terms ...Term) *Range {
	number := RangeOf(seq)
	first, last := Bounds(number)
	if seq != c.seq+1 {
		*c = Collector{}
	}
	if seq == first {
		c.current = &Range{Identity: Identity{Number: number, PreviousEnd: c.time}, Terms: make([]Term, 0, RangeSize)}
	}
	c.seq, c.time = seq, time
	r := c.current
	if r == nil {
		return nil
	}
	r.Terms = append(r.Terms, terms...)
	if seq < last {
		return nil
	}
	r.End = time
	c.current = nil
	return r
}
