package partition

import (
	"reflect"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Checkpoint is the position from which a new owner replays: every message up to Seq is done and saved. It is
// stored as one record, so its fields are always consistent.
type Checkpoint struct {
	Seq      uint64 // of the last message that is done and saved
	Time     int64  // that message's raw timestamp, Unix nanoseconds
	LogTime  int64  // ingestion time at Seq, Unix milliseconds
	Revision uint64 // of the rule set that is active at Seq

	// Evaluation is the version that has evaluated every key at Seq. Uncompared reports that membership
	// records have not been reconciled since that version changed.
	Evaluation int
	Uncompared bool

	// Transition is the last one that the owner saw acknowledged, or zero. The next owner checks it to detect
	// a lost tail of the transitions stream.
	Transition StoredTransition

	// Losses counts the detected losses of the transitions stream's tail. A snapshot from before the last one
	// may name sequences that were reused.
	Losses uint64

	// Taken holds the last transfer accepted from each partition, at or before Seq. The next owner uses it to
	// recognize a transfer that was sent twice.
	Taken []Taken

	// Nobody lists the keys that were erased without an erasure list, for the log's retention.
	Nobody []Nobody

	// Dropped is the first sequence at which the log may still hold a message that the
	// erasure list drops, 0 if there is none at or before Seq.
	Dropped uint64

	// Erasing lists the erasures in progress, all at or before Seq. The next owner finishes them.
	Erasing []Erase

	// Sessions covers the steps up to Seq and Beyond, and possibly later ones.
	Sessions LongSessions

	// Beyond is zero unless the next message is a rule change whose sweep is unfinished. It then says how far
	// the later messages are done and saved, so that the next owner can skip them.
	Beyond Served
}

// Served is a later position than a checkpoint's. Every message up to it is done and saved, except for the
// checkpoint's next message, a rule change.
type Served struct {
	Revision uint64 `json:"revision"` // of that change
	// These are as in [Checkpoint].
	Seq     uint64  `json:"seq"`
	Time    int64   `json:"time"`
	LogTime int64   `json:"logTime"`
	Taken   []Taken `json:"taken,omitempty"`
}

// StoredTransition identifies the message at one sequence of the transitions stream. An acknowledgement has
// no timestamp, so the membership record and position, which are unique, identify it instead.
type StoredTransition struct {
	Sequence uint64
	Register RegisterKey
	Position membership.Position
}

// Later reports whether c lies after d, by (ingestion time, sequence).
func (c Checkpoint) Later(d Checkpoint) bool {
	if c.LogTime != d.LogTime {
		return c.LogTime > d.LogTime
	}
	return c.Seq > d.Seq
}

// Passed reports whether c lies at or after an erasure and names no erasure of its key. No owner then needs
// the erased data.
func (c Checkpoint) Passed(e Erase) bool {
	named := slices.ContainsFunc(c.Erasing, func(x Erase) bool { return x.Key == e.Key })
	return !named && c.reaches(logPos{seq: e.Before.Seq, logTime: e.Before.At})
}

// same reports whether c equals d in all fields. Another owner's checkpoint at the same position may name
// other erasures.
func (c Checkpoint) same(d Checkpoint) bool {
	lists := slices.Equal(c.Taken, d.Taken) && slices.Equal(c.Nobody, d.Nobody) && slices.Equal(c.Erasing, d.Erasing)
	c.Taken = d.Taken
	c.Nobody = d.Nobody
	c.Erasing = d.Erasing
	return lists && reflect.DeepEqual(c, d)
}

// reaches reports whether the message at a position is done and saved.
func (c *Checkpoint) reaches(at logPos) bool {
	if c.LogTime != at.logTime {
		return c.LogTime > at.logTime
	}
	return c.Seq >= at.seq
}

// coversMore reports whether c relies on snapshots that d does not.
func (c *Checkpoint) coversMore(d *Checkpoint) bool {
	servedMore := c.Seq == d.Seq && c.Beyond.Seq > d.Beyond.Seq
	return c.Later(*d) || servedMore
}
