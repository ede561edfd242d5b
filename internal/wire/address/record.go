package address

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Record holds the refusals of an address, for every id that has it. It names neither the address nor a user. Its
// times are Unix milliseconds.
type Record struct {
	BlockedAt int64                            `json:"blockedAt,omitempty"` // 0 unless it is blocked
	OptOuts   map[string]int64                 `json:"optOuts,omitempty"`   // the latest of each consent
	Lists     map[membership.AudienceKey]int64 `json:"lists,omitempty"`     // the number of the latest upload that named it
}

// Change is an edit of a [Record]. Its removals apply first. Applying it twice in a row is harmless.
type Change struct {
	Block bool `json:"block,omitempty"`
	// OptOuts and Lists replace only lower values.
	OptOuts map[string]int64                 `json:"optOuts,omitempty"`
	Lists   map[membership.AudienceKey]int64 `json:"lists,omitempty"`

	// Clear removes everything, and the other fields a part.
	Clear        bool                     `json:"clear,omitempty"`
	Unblock      bool                     `json:"unblock,omitempty"`
	ClearOptOuts []string                 `json:"clearOptOuts,omitempty"`
	ClearLists   []membership.AudienceKey `json:"clearLists,omitempty"`
}

// Empty reports whether the record holds nothing.
func (r Record) Empty() bool { return r.BlockedAt == 0 && len(r.OptOuts)+len(r.Lists) == 0 }

// With returns the record after a change that arrived at an instant. It does not modify the maps of r.
func (r Record) With(c *Change, at int64) Record {
	if c.Clear {
		r = Record{}
	}
	if c.Unblock {
		r.BlockedAt = 0
	}
	if c.Block {
		r.BlockedAt = cmp.Or(r.BlockedAt, at)
	}
	r.OptOuts = edited(r.OptOuts, c.ClearOptOuts, c.OptOuts)
	r.Lists = edited(r.Lists, c.ClearLists, c.Lists)
	return r
}

// edited returns a copy of some times without the removed names, and with the later of each added time.
func edited[K ~string](times map[K]int64, removed []K, added map[K]int64) map[K]int64 {
	next := make(map[K]int64, len(times)+len(added))
	maps.Copy(next, times)
	for _, name := range removed {
		delete(next, name)
	}
	for name, at := range added { // the order does not matter
		next[name] = max(next[name], at)
	}
	if len(next) == 0 {
		return nil
	}
	return next
}

// The numbers of encoded fields.
const recordFields, changeFields = 3, 7

// Write encodes the record. Equal records give equal bytes.
func (r Record) Write(w *rules.SnapshotWriter) {
	w.List(recordFields)
	w.Int(r.BlockedAt)
	writeTimes(w, r.OptOuts)
	writeTimes(w, r.Lists)
}

// ReadRecord reads what [Record.Write] wrote.
func ReadRecord(r *rules.SnapshotReader) Record {
	r.Fields(recordFields)
	return Record{BlockedAt: r.Int(), OptOuts: readTimes[string](r), Lists: readTimes[membership.AudienceKey](r)}
}

// Transfer returns the transfer that brings the change to an address's key. It does not name its sender.
func (c *Change) Transfer(to membership.UserKey) *rules.Transfer {
	w := rules.NewSnapshotWriter(nil)
	w.List(changeFields)
	w.Bool(c.Block)
	writeTimes(w, c.OptOuts)
	writeTimes(w, c.Lists)
	w.Bool(c.Clear)
	w.Bool(c.Unblock)
	writeNames(w, c.ClearOptOuts)
	writeNames(w, c.ClearLists)
	return &rules.Transfer{Kind: rules.AddressTransfer, To: to, AddressChange: w.Bytes()}
}

// ChangeOf is the inverse of [Change.Transfer].
func ChangeOf(t *rules.Transfer) (*Change, error) {
	r := rules.NewSnapshotReader(t.AddressChange)
	r.Fields(changeFields)
	c := &Change{
		Block: r.Bool(), OptOuts: readTimes[string](r), Lists: readTimes[membership.AudienceKey](r),
		Clear: r.Bool(), Unblock: r.Bool(), ClearOptOuts: readNames[string](r), ClearLists: readNames[membership.AudienceKey](r),
	}
	return c, r.End()
}

func writeTimes[K ~string](w *rules.SnapshotWriter, times map[K]int64) {
	w.List(2 * len(times))
	for _, name := range slices.Sorted(maps.Keys(times)) {
		w.Text(string(name))
		w.Int(times[name])
	}
}

func readTimes[K ~string](r *rules.SnapshotReader) (times map[K]int64) {
	for range r.List() / 2 {
		if times == nil {
			times = make(map[K]int64)
		}
		name := K(r.Text())
		times[name] = r.Int()
	}
	return times
}

func writeNames[K ~string](w *rules.SnapshotWriter, names []K) {
	w.List(len(names))
	for _, name := range names {
		w.Text(string(name))
	}
}

func readNames[K ~string](r *rules.SnapshotReader) (names []K) {
	for range r.List() {
		names = append(names, K(r.Text()))
	}
	return names
}
