package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// A live copy of an imported event feeds conditions at the imported event's position, so it is deduplicated
// like a repeated import.

// SetLedger sets the ledger of the current key, until the next [Evaluator.Begin].
func (e *Evaluator) SetLedger(l *ImportLedger) { e.ledger = l }

// Ledger returns the ledger of the current key, with the changes of this step.
func (e *Evaluator) Ledger() *ImportLedger { return e.ledger }

// liveCopy describes the current live event, if it is a copy of an imported one.
type liveCopy struct {
	of    importEntry
	again bool // another copy has arrived before
}

// sameTimes returns the first and the last time of a live event that equal an imported
// event's. A whole second may have been truncated or rounded.
func sameTimes(imported int64) (first, last int64) {
	if imported%1000 != 0 {
		return imported, imported
	}
	return imported - 500, imported + 999
}

// FindImported looks for the imported original of the event that [Evaluator.Count] takes next.
// The id is the hash of its messageId, or 0. It returns the time at which the event counts and
// the original's ledger entry, if there is one. The rejection says that the ledger cannot tell.
func (e *Evaluator) FindImported(ev *Event, id uint64) (at int64, entry *ImportLedger, _ *membership.Rejection) {
	at, e.liveCopy = min(ev.Timestamp, e.now), nil
	if e.ledger == nil {
		return at, nil, nil
	}
	original := e.ledger.original(importedName(ev), id, at)
	if original == nil {
		if e.ledger.dropped(at) {
			return at, nil, &membership.Rejection{Reason: membership.ReasonImportOverlap, Detail: fmt.Sprintf(
				"the event may have been imported: the user has over %d imported events, and those up to %s are no longer listed",
				ImportedMax, membership.FormatTime(e.ledger.floor.at))}
		}
		return at, nil, nil
	}
	e.liveCopy = &liveCopy{*original, original.ingested != 0}
	if !e.liveCopy.again {
		entry = original.copied(e.now, at)
		e.ledger = e.ledger.with(entry)
	}
	return original.mark.at, entry, nil
}

// copied returns a ledger that has only this entry, with a live copy.
func (x *importEntry) copied(ingested, at int64) *ImportLedger {
	return &ImportLedger{entries: []importEntry{{mark: x.mark, id: x.id, ingested: ingested, liveAt: at}}}
}

// dropped reports whether a dropped entry may have the time of a live event.
func (l *ImportLedger) dropped(at int64) bool {
	return l != nil && l.floor != nil && at < l.floor.at+1000
}

// original returns the entry of a live event's name that has its id, or else its time; nil
// if there is none. A whole second stands for only one copy with a more precise time.
func (l *ImportLedger) original(name, id uint64, at int64) *importEntry {
	for i := 0; id != 0 && i < len(l.entries); i++ {
		if x := &l.entries[i]; x.id == id && x.mark.name() == name {
			return x
		}
	}
	var repeated *importEntry
	for _, imported := range [...]int64{at, at - at%1000, at + 500 - (at+500)%1000} {
		i, _ := l.search(importMark{imported, name << ordinalBits})
		for ; i < len(l.entries) && l.entries[i].mark.at == imported && l.entries[i].mark.name() == name; i++ {
			if x := &l.entries[i]; x.ingested == 0 {
				return x
			} else if at == imported || at == x.liveAt {
				repeated = x
			}
		}
	}
	return repeated
}

// feedCopy feeds the live copy of an imported event. Conditions that take no imports see it
// as any other live event.
func (e *Evaluator) feedCopy() {
	live, original := e.position, &e.liveCopy.of
	for _, f := range e.fed {
		cond := &e.set.conds[f.cond]
		e.position = live
		if cond.spans.lookback > 0 {
			if e.liveCopy.again || slices.Contains(original.sums, cond.id) {
				continue
			}
			e.position = original.mark.position()
		}
		if cond.stateful.feed(e, f.cond, f.as) {
			e.touch(f.cond)
		}
	}
	e.position, e.liveCopy = live, nil
}
