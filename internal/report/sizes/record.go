// Package sizes records each audience's size, entries and exits for 90 days.
//
// Entries and exits are counted from the transitions stream, not by the nodes that publish
// them. One record, the head, holds the stream position together with the counts of the current
// hour, and is replaced by compare-and-set. So each transition counts once, whichever nodes
// crash or record at the same time. A finished hour moves to one record per audience.
//
// The records are in the definitions bucket, which backups include. They hold no personal data.
package sizes

import (
	"encoding/json"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// AudiencesMax bounds the audiences that are recorded. Those that never had a member do not count.
	AudiencesMax = 5000
	// headBytesMax bounds the audiences' part of the head, which is one NATS message.
	headBytesMax = 900 << 10

	hour = int64(60 * 60 * 1000)
	day  = 24 * hour
	// Points are hourly for hourlyFor, and then daily until keptFor.
	hourlyFor = 7 * day
	keptFor   = 90 * day

	headKind, headKey = "size-head", "current"
	archiveKind       = "size-history"
)

// Moves counts an audience's transitions.
type Moves struct {
	Entered uint64 `json:"entered"`
	Exited  uint64 `json:"exited"`
	Timed   uint64 `json:"timed" doc:"exits that were caused by time alone"`
}

func (m *Moves) add(more Moves) {
	m.Entered += more.Entered
	m.Exited += more.Exited
	m.Timed += more.Timed
}

// Point is an audience during one hour or one UTC day.
type Point struct {
	At   int64  `json:"at" doc:"start of the period, in Unix milliseconds"`
	Size uint64 `json:"size" doc:"members at the end of the period"`
	Moves
}

// head is the position in the transitions stream, and everything counted but not yet archived.
type head struct {
	Since int64  `json:"since"` // when recording began
	Seq   uint64 `json:"seq"`   // of the last transition counted; 0 to start at Time
	Time  int64  `json:"time"`  // when that transition was stored
	Hour  int64  `json:"hour"`  // start of the hour being counted
	// Next is set once Hour is final, and is the hour to count after archiving it.
	Next int64 `json:"next,omitempty"`
	// Overflow is set once an audience was left out because of a limit.
	Overflow  bool                              `json:"overflow,omitempty"`
	Audiences map[membership.AudienceKey]*tally `json:"audiences"`
}

// tally is one audience in the head.
type tally struct {
	size, archivedSize uint64
	hour, total        Moves
	partial            bool // it may have had transitions while there was no room for it
}

// MarshalJSON writes a list, which keeps the head small.
func (t *tally) MarshalJSON() ([]byte, error) {
	partial := uint64(0)
	if t.partial {
		partial = 1
	}
	return json.Marshal([...]uint64{t.size, t.archivedSize, t.hour.Entered, t.hour.Exited, t.hour.Timed, t.total.Entered, t.total.Exited, t.total.Timed, partial})
}

// UnmarshalJSON reads what MarshalJSON wrote.
func (t *tally) UnmarshalJSON(data []byte) error {
	var n [9]uint64
	err := json.Unmarshal(data, &n)
	*t = tally{n[0], n[1], Moves{n[2], n[3], n[4]}, Moves{n[5], n[6], n[7]}, n[8] != 0}
	return err
}

// tallyBytes is the room reserved for a tally beside its key.
const tallyBytes = 80

// changed reports whether the current hour needs a point.
func (t *tally) changed() bool { return t.hour != Moves{} || t.size != t.archivedSize }

// archive holds an audience's finished periods, oldest first. A period without a change has no point.
type archive struct {
	Through int64   `json:"through"` // the last hour that was added
	Before  uint64  `json:"before"`  // the size before the first point
	Points  []Point `json:"points"`
}

// add appends an hour unless it is there already, and reports whether it did.
func (a *archive) add(p Point) bool {
	if p.At <= a.Through {
		return false
	}
	a.Through, a.Points = p.At, append(a.Points, p)
	a.compact(p.At)
	return true
}

// compact merges old hours into days, and drops expired days.
func (a *archive) compact(now int64) {
	today := floor(now, day)
	var kept []Point
	for _, p := range a.Points {
		if p.At < today-hourlyFor {
			p.At = floor(p.At, day)
		}
		switch last := len(kept) - 1; {
		case p.At < today-keptFor:
			a.Before = p.Size
		case last >= 0 && kept[last].At == p.At:
			kept[last].Size = p.Size
			kept[last].add(p.Moves)
		default:
			kept = append(kept, p)
		}
	}
	a.Points = slices.Clip(kept)
}

func floor(at, step int64) int64 { return at - at%step }
