package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Positions in the encoded state of evaluation 15.
const (
	momentsField = 6
	recordsField = 7
	membersField = 10
	livesField   = 11
	stateFields  = 12
)

// moment identifies an event: by event time, delay until ingestion, and place in the log.
// A stand-in has only a time, and a Seq that orders it among those of the same time.
type moment struct {
	At        int64
	Late      uint32
	Seq       uint64
	Partition uint16
}

func compareMoments(a, b moment) int {
	return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Late, b.Late), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Seq, b.Seq))
}

// occurrence is an event that a condition remembers.
type occurrence struct {
	moment
	bits   uint64 // a number, a distinct value's hash, or a sequence's steps
	values []any
}

// record is the state of one condition.
type record struct {
	occurrences []occurrence
	hasBits     bool
	inexact     bool
	total       []any // of a lifetime sum or average: how many events, then the terms
}

// user converts the state of one key.
type user struct {
	key      membership.UserKey
	old      *oldSession
	revision *revision
	idle     int64
	texts    map[uint64]uint64
	logged   map[uint64][]occurrence // by condition ID: the occurrences in the retained log

	records  map[uint64]record
	findings []Finding
}

// distantPast dates events of unknown time, before any real one. It differs between
// keys, so that an identity merge does not take two keys' stand-ins for the same events.
func (u *user) distantPast() int64 { return 1 + int64(hash(string(u.key))%(1<<32)) }

// encode returns the session in the format of evaluation 15, with every condition false.
func (u *user) encode() (session []any, err error) {
	state := &u.old.State
	if err := u.convertConditions(); err != nil {
		return nil, err
	}
	members, err := u.members()
	if err != nil {
		return nil, err
	}
	// Traits and context had no times: any later update replaces them. In an identity
	// merge, the user's traits win over those of the anonymous ID.
	early, never := moment{At: 1}, moment{}
	if u.old.UserID != "" {
		early.At++
	}
	traits := []any{}
	for _, t := range state.Traits {
		traits = append(traits, []any{t.Name, t.Value, false, early})
	}
	latest := never
	if state.Visit.Number > 0 || len(state.Context) > 0 {
		latest = early
	}
	moments, records, totals := u.encodeRecords()
	none := []any{}
	return []any{
		4, u.old.Revision, u.old.At, u.old.Seq, u.old.Heard, u.old.UserID, u.old.AnonymousID, orEmpty(u.old.MessageIDs), none,
		[]any{state.Known, u.visits(), none, none, traits, latest, moments, records, totals, orEmpty(state.Context), members, u.lives()},
	}, nil
}

// orEmpty avoids nil, which MessagePack encodes differently from an empty list.
func orEmpty[T any](list []T) []T { return append([]T{}, list...) }

// sessionStart is when the latest session began.
func (u *user) sessionStart() int64 { return min(u.old.State.Visit.Start, u.sessionLast()) }

// sessionLast is its last activity. A session that a session ID ended is moved back, so
// that it has timed out.
func (u *user) sessionLast() int64 {
	if v := &u.old.State.Visit; v.Open {
		return v.Last
	}
	return min(u.old.State.Visit.Last, u.old.At-u.idle)
}

func (u *user) visits() []any {
	v := &u.old.State.Visit
	if v.Number == 0 {
		return []any{0}
	}
	atStart := moment{Seq: 1}
	visit := []any{u.sessionStart(), u.sessionLast() - u.sessionStart(), v.Events, v.Pages, v.ID, atStart, atStart, true}
	for _, e := range v.Entry {
		value, ok := e.Value.(string)
		if !ok {
			value = text(e.Value)
		}
		visit = append(visit, e.Property, value)
	}
	return []any{v.Number - 1, visit}
}

// members renames held conditions, which are named by their IDs.
func (u *user) members() ([]member, error) {
	out, seen := []member{}, map[string]bool{}
	for _, m := range u.old.State.Members {
		if digits, held := strings.CutPrefix(m.Name, "held "); held {
			id, _ := strconv.ParseUint(digits, 16, 64) // an invalid one is not found
			c, _, err := find[*audience.Held](u, id)
			if err != nil {
				return nil, err
			}
			m.Name = fmt.Sprintf("held %016x", c.id)
		}
		if !seen[m.Name] {
			out, seen[m.Name] = append(out, m), true
		}
	}
	return out, nil
}

// lives replaces the counter of max_entries with entry times inside its period.
func (u *user) lives() []any {
	const day = 24 * 60 * 60 * 1000
	out := []any{}
	for _, l := range u.old.State.Lives {
		life := []any{l.Name, l.Exited, l.Turned, l.ExitAt}
		at := u.distantPast()
		entries := l.Entries
		switch d, ok := u.revision.stored.Definition(membership.AudienceKey(l.Name)); {
		case !ok || d.MaxEntries == nil:
			entries = 0
		case d.MaxEntries.Per == audience.PerDay:
			at = l.Period * day
		case d.MaxEntries.Per == audience.PerSession && l.Period == int64(u.old.State.Visit.Number):
			at = u.sessionStart()
		case d.MaxEntries.Per == audience.PerSession:
			entries = 0
		}
		for range entries {
			life = append(life, at)
		}
		out = append(out, life)
	}
	return out
}

// encodeRecords lists each moment once, and the conditions by ID with indices into that list.
func (u *user) encodeRecords() (moments []moment, records, totals []any) {
	moments = []moment{}
	records = []any{}
	totals = []any{}
	for _, r := range u.records {
		for _, o := range r.occurrences {
			moments = append(moments, o.moment)
		}
	}
	slices.SortFunc(moments, compareMoments)
	moments = slices.Compact(moments)
	for _, id := range slices.Sorted(maps.Keys(u.records)) {
		r := u.records[id]
		if r.total != nil {
			totals = append(totals, append([]any{id}, r.total...))
			continue
		}
		slices.SortStableFunc(r.occurrences, func(a, b occurrence) int { return compareMoments(a.moment, b.moment) })
		references := []int{}
		bits := []uint64{}
		values := []any{}
		for _, o := range r.occurrences {
			i, _ := slices.BinarySearchFunc(moments, o.moment, compareMoments)
			references, values = append(references, 2*i), append(values, o.values...)
			if r.hasBits {
				bits = append(bits, o.bits)
			}
		}
		records = append(records, []any{id, false, r.inexact, membership.Never, references, bits, values})
	}
	for i := len(moments) - 1; i > 0; i-- {
		moments[i].At -= moments[i-1].At
	}
	return moments, records, totals
}
