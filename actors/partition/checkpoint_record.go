package partition

import (
	"reflect"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Checkpoint says from where a new owner replays: everything at or below Seq
// is done and saved. It is one record, never mixed from two.
type Checkpoint struct {
	Seq      uint64 // of the last message that is done and saved
	Time     int64  // that message's own timestamp, Unix nanoseconds
	LogTime  int64  // log time there, Unix milliseconds
	Revision uint64 // of the rule set in force there

	// Evaluation is by which every key has been decided at Seq. Uncompared tells that
	// the registers have not been compared with the sessions since.
	Evaluation int
	Uncompared bool

	// The last transition this partition's owner saw acknowledged, to notice
	// that the transitions stream lost its tail. Zero if there was none.
	Transition StoredTransition

	// Losses counts how often the transitions stream was found to have lost
	// its tail. A snapshot taken before the last of them may name sequences
	// that now hold something else.
	Losses uint64

	// Taken are the last transfers taken from each partition, at or before Seq.
	Taken []Taken

	// Nobody are the keys that were erased without an erasure list, for as long as the
	// log is kept.
	Nobody []Nobody

	// Dropped is the first sequence at which the log may still hold a message that the
	// erasure list drops, 0 if there is none at or before Seq.
	Dropped uint64

	// Erasing are the erasures under way. All of them lie at or before Seq,
	// and whoever begins here goes on with them.
	Erasing []Erase
}

// StoredTransition identifies one message of the transitions stream: what
// stands at a sequence. An acknowledgement carries no timestamp, so register
// and position, which no other transition has, stand in its place.
type StoredTransition struct {
	Sequence uint64
	Register RegisterKey
	Position membership.Position
}

// Later reports whether c lies after d, by (log time, sequence).
func (c Checkpoint) Later(d Checkpoint) bool {
	return c.LogTime > d.LogTime || c.LogTime == d.LogTime && c.Seq > d.Seq
}

// Passed reports whether c lies at or after an erasure and names none of its key, so that no
// owner needs what the erasure deletes.
func (c Checkpoint) Passed(e Erase) bool {
	named := slices.ContainsFunc(c.Erasing, func(x Erase) bool { return x.Key == e.Key })
	return !named && c.reaches(logPos{seq: e.Before.Seq, logTime: e.Before.At})
}

// same reports whether c says what d does. Of the same place another owner may tell of other
// erasures.
func (c Checkpoint) same(d Checkpoint) bool {
	lists := slices.Equal(c.Taken, d.Taken) && slices.Equal(c.Nobody, d.Nobody) && slices.Equal(c.Erasing, d.Erasing)
	c.Taken, c.Nobody, c.Erasing = d.Taken, d.Nobody, d.Erasing
	return lists && reflect.DeepEqual(c, d)
}

// reaches reports whether the message at a place is done and saved.
func (c *Checkpoint) reaches(at logPos) bool {
	return c.LogTime > at.logTime || c.LogTime == at.logTime && c.Seq >= at.seq
}
