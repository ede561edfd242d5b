package destination

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"

	"github.com/usher-audiences/usher/internal/campaign"
)

// pageReasonsMax bounds the distinct failure texts of a page. Further failures are
// stored without their text.
const pageReasonsMax = 32

var errPageDamaged = errors.New("a page of delivery outcomes is damaged")

// ending is how a delivery ended.
type ending struct {
	Outcome Outcome `json:"outcome"`
	Reason  string  `json:"reason,omitempty"`
	// OpenFor is for how many milliseconds after its time a skipped entry is tried again. Guest lowers its priority.
	OpenFor int64 `json:"openFor,omitempty"`
	Guest   bool  `json:"guest,omitempty"`
	// Deferral is set for a pending entry, which waits for its channel's hours. A skipped one keeps its Nights.
	campaign.Deferral
}

// logEntry is the outcome of one transition. It names no user.
type logEntry struct {
	seq uint64
	// at is the transition's time. A restore can give a sequence to another
	// transition, which at usually tells apart: see isDeliveryOf.
	at      int64
	settled int64 // Unix milliseconds, like at
	stored  int64 // when NATS stored the transition; pages do not keep it
	ending
}

// isDeliveryOf reports whether the transition that now has e's sequence, with these times, was delivered.
//
// A backup copies the outcomes after the transitions. So it can list Ann's entry 7 as delivered, and lack that entry.
// After the restore Bob's may become 7, and all entries of an announcement have one time. But his is stored after hers
// was settled.
func (e *logEntry) isDeliveryOf(at, stored int64) bool {
	return e.Outcome == OutcomeDelivered && e.at == at && e.settled >= stored
}

// storedPage holds entries in order of sequence. Each row is four varints: the
// differences of seq and at to the previous row, settled minus at, and an index
// into Endings.
type storedPage struct {
	Start   uint64   `json:"start"` // tells a page from the one that had its slot before
	Endings []ending `json:"endings"`
	Rows    []byte   `json:"rows"`
}

func encodePage(start uint64, entries []logEntry) []byte {
	page := storedPage{Start: start}
	var previous logEntry
	for _, e := range entries {
		if e.Outcome == OutcomeFailed && len(page.Endings) >= pageReasonsMax && !slices.Contains(page.Endings, e.ending) {
			e.Reason = ""
		}
		i := slices.Index(page.Endings, e.ending)
		if i < 0 {
			i, page.Endings = len(page.Endings), append(page.Endings, e.ending)
		}
		for _, n := range [...]int64{int64(e.seq - previous.seq), e.at - previous.at, e.settled - e.at, int64(i)} {
			page.Rows = binary.AppendVarint(page.Rows, n)
		}
		previous = e
	}
	data, _ := json.Marshal(page) // it has no value that can fail
	return data
}

// decodePage returns no entries if data is nil or another page.
func decodePage(start uint64, data []byte) ([]logEntry, error) {
	var page storedPage
	if data != nil && json.Unmarshal(data, &page) != nil {
		return nil, errPageDamaged
	}
	var entries []logEntry
	var e logEntry
	for rows := page.Rows; page.Start == start && len(rows) > 0; {
		var row [4]int64
		for i := range row {
			n, size := binary.Varint(rows)
			if size <= 0 {
				return nil, errPageDamaged
			}
			row[i], rows = n, rows[size:]
		}
		if row[3] < 0 || row[3] >= int64(len(page.Endings)) {
			return nil, errPageDamaged
		}
		e.seq, e.at = e.seq+uint64(row[0]), e.at+row[1]
		e.settled, e.ending = e.at+row[2], page.Endings[row[3]]
		entries = append(entries, e)
	}
	return entries, nil
}

func bySequence(a, b logEntry) int { return cmp.Compare(a.seq, b.seq) }

// mergeEntries keeps one entry for each sequence: the latest, except that a delivery
// stands. A transition that is repeated after a failover may be skipped the second time.
func mergeEntries(stored, added []logEntry) []logEntry {
	all := slices.Concat(stored, added)
	slices.SortStableFunc(all, bySequence)
	merged := all[:0]
	for _, e := range all {
		switch last := len(merged) - 1; {
		case last < 0 || merged[last].seq != e.seq:
			merged = append(merged, e)
		case !merged[last].isDeliveryOf(e.at, e.stored):
			merged[last] = e
		}
	}
	return merged
}
