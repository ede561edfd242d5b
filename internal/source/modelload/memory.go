package modelload

import (
	"encoding/base64"
	"encoding/binary"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/usher-audiences/usher/internal/model"
)

// Some differences between a source and the stored rows say nothing about the world. Suppose that an export is cut off
// on Monday, and whole again on Tuesday. Its second half has not sold out, and is not back in stock a day later. So a
// run stores such differences in a silent load, before its news.

const (
	// returnsWithin is how long after its removal a row counts as returning, and not as new.
	returnsWithin = 30 * 24 * time.Hour
	// removedMax and skippedMax bound the ids of a [Memory], so that it fits into one record.
	removedMax = 100_000
	skippedMax = 10_000
)

// Memory is what earlier runs tell the next one about single rows. The zero value knows of none.
type Memory struct {
	// Removed has the removals of the last 30 days, the newest day first.
	Removed []Removal `json:"removed,omitempty"`
	// Skipped are the ids whose stored rows may be out of date or cut off, and SkippedCount is how many there were. Only
	// the count is kept of more than skippedMax.
	Skipped      idSet `json:"skipped,omitempty"`
	SkippedCount int   `json:"skippedCount,omitempty"`
	// Unreadable is the [Reading.Unreadable] of the last run.
	Unreadable int `json:"unreadable,omitempty"`
}

// Removal is the ids that were removed on one day, in UTC.
type Removal struct {
	Day time.Time `json:"day"`
	IDs idSet     `json:"ids"`
}

// idSet holds the hashes of some ids, sorted. A collision makes one row's change silent.
type idSet []uint32

func hashOf(id string) uint32 { return uint32(xxhash.Sum64String(id)) }

func union(sets ...idSet) idSet {
	all := slices.Concat(sets...)
	slices.Sort(all)
	return slices.Compact(all)
}

func (s idSet) has(hash uint32) bool {
	_, found := slices.BinarySearch(s, hash)
	return found
}

// MarshalText encodes the set as base64.
func (s idSet) MarshalText() ([]byte, error) {
	data, err := binary.Append(nil, binary.BigEndian, []uint32(s))
	return base64.StdEncoding.AppendEncode(nil, data), err
}

// UnmarshalText decodes the result of MarshalText.
func (s *idSet) UnmarshalText(text []byte) error {
	data, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	*s = make(idSet, len(data)/4)
	_, err = binary.Decode(data, binary.BigEndian, []uint32(*s))
	return err
}

// Plan divides the differences of a run.
type Plan struct {
	// Quiet is the table after the differences that are no news. Those from it to [Reading.Table] are news.
	Quiet *model.Table
	// During must be stored before any load, and After once all are. A run that follows a crash in between then
	// divides the remaining differences in the same way.
	During, After Memory
}

// Plan returns the differences that are no news, whatever the run is: rows that are removed, return, or were repaired,
// and a last row that may be cut off.
func (r *Reading) Plan(memory *Memory, now time.Time) Plan {
	recent := slices.DeleteFunc(slices.Clone(memory.Removed), func(removal Removal) bool {
		return now.Sub(removal.Day) > returnsWithin+24*time.Hour
	})
	var removed, skipped idSet
	for id := range r.Skipped {
		skipped = append(skipped, hashOf(id))
	}
	cutOff := r.cutOff(memory)
	if cutOff != "" {
		skipped = append(skipped, hashOf(cutOff))
	}
	// These repairs concern rows whose ids the memory lacks.
	repairsKeys := r.Unreadable < memory.Unreadable
	repairsAny := memory.SkippedCount > skippedMax && len(skipped) < memory.SkippedCount

	var quiet []model.Change
	for d := range model.Diff(r.stored, r.Table) {
		hash := hashOf(d.ID)
		isNew := d.Before == ""
		returns := isNew && slices.ContainsFunc(recent, func(removal Removal) bool { return removal.IDs.has(hash) })
		repaired := memory.Skipped.has(hash) || repairsAny || (isNew && repairsKeys)
		if d.After == "" {
			removed = append(removed, hash)
		}
		if d.After == "" || returns || repaired || d.ID == cutOff {
			quiet = append(quiet, model.Change{ID: d.ID, Row: d.After})
		}
	}

	after := Memory{Removed: withRemovals(recent, union(removed), now), Unreadable: r.Unreadable}
	after.setSkipped(union(skipped), len(skipped))
	during := Memory{Removed: after.Removed, Unreadable: max(after.Unreadable, memory.Unreadable)}
	either := union(memory.Skipped, after.Skipped)
	during.setSkipped(either, max(len(either), memory.SkippedCount, after.SkippedCount))
	return Plan{Quiet: r.stored.With(quiet), During: during, After: after}
}

// cutOff returns the id of a file's last row if the file may end in the middle of it, as when a price of 19.99 arrives
// as 1. That is so if no line break follows it and rows are missing, and then until it changes.
func (r *Reading) cutOff(memory *Memory) string {
	before, _ := r.stored.Row(r.unended)
	after, _ := r.Table.Row(r.unended)
	still := before == after && memory.Skipped.has(hashOf(r.unended))
	if r.missing > 0 || still {
		return r.unended
	}
	return ""
}

func (m *Memory) setSkipped(ids idSet, count int) {
	m.SkippedCount = count
	if count <= skippedMax {
		m.Skipped = ids
	}
}

// withRemovals adds today's removals. It keeps each id only on its latest day, and drops the oldest beyond removedMax.
func withRemovals(recent []Removal, ids idSet, now time.Time) (all []Removal) {
	today := Removal{Day: now.UTC().Truncate(24 * time.Hour), IDs: ids}
	if len(recent) > 0 && !recent[0].Day.Before(today.Day) {
		today = Removal{Day: recent[0].Day, IDs: union(ids, recent[0].IDs)}
		recent = recent[1:]
	}
	room := removedMax
	for i, removal := range slices.Concat([]Removal{today}, recent) {
		if i > 0 {
			removal.IDs = slices.DeleteFunc(slices.Clone(removal.IDs), ids.has)
		}
		removal.IDs = removal.IDs[:min(len(removal.IDs), room)]
		room -= len(removal.IDs)
		if len(removal.IDs) > 0 {
			all = append(all, removal)
		}
	}
	return all
}
