package rules

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"hash/fnv"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An import gives conditions the events from before they began to count. Its difficulty is to count no event twice.
// For example, in TestImportCountsEachOrderOnce a condition has counted Ann's orders live since 10:00:
//
//	10:01  Her order of 09:59 arrives late, and counts.
//	10:05  She orders again, so the count is 2.
//	11:00  An import brings her orders of 09:00, 09:59 and 10:05, with the [ImportCutoff] 10:00.
//
// [Importer.Count] adds only the order of 09:00, so the count is 3. The order of 10:05 is after the cutoff. The order
// of 09:59 is before it, but the condition already holds a live event of that time (liveDuplicates).
//
// If the import is repeated at 11:30, the count stays 3. An imported event's position depends on its time and name,
// and not on the log, so the condition finds that it already has the order of 09:00.
//
// A live copy can also arrive after the import. The key's [ImportLedger] detects that: see import_live_copy.go.

// ImportType is the type of a message that carries historical events of one key, and
// ImportName the name under which it is listed among events.
const (
	ImportType = "import"
	ImportName = "(import)"
)

// importPartition is the partition in an imported event's position. That position does not depend on the log,
// so a condition recognizes an event that is imported again.
const importPartition = math.MaxUint16

// An imported event's sequence is the hash of its name, then its ordinal among the key's
// events of that name and millisecond.
const (
	ordinalBits = 20
	// ImportOrdinalsMax bounds the imported events of one key, name and millisecond.
	ImportOrdinalsMax = 1 << ordinalBits
)

// Import is the member "import" of a message of type [ImportType].
type Import struct {
	Cutoffs []ImportCutoff `json:"cutoffs"`
	// Events are the objects in the member "events". They have no ids and are sorted by
	// time, and those of one name are adjacent.
	Events []string `json:"-"`
	// IDs holds eight bytes for each event, big-endian: the FNV-1a hash of its messageId, or 0.
	// It is empty if no event has one.
	IDs []byte `json:"ids,omitempty"`
	// Ordinal counts the events of the first one's time and name in earlier messages.
	Ordinal uint64 `json:"ordinal,omitempty"`
	// More defers the key's evaluation until the next message of the import.
	More bool `json:"more,omitempty"`
	// Ingested holds, by index in Events, the ingestion time of an event's live copy, or 0 if it is known to
	// have none. Other events are compared with a condition's occurrences.
	Ingested map[int]int64 `json:"ingested,omitempty"`
	// Seconds says that the timestamps are truncated to seconds.
	Seconds bool `json:"seconds,omitempty"`
	// Owner claims the key, if that is an owned entity.
	Owner *Owner `json:"owner,omitempty"`
}

// ImportCutoff lists the conditions that take the events before an instant. Others take none.
type ImportCutoff struct {
	Before int64 `json:"before"`
	// Live is the ingestion time from which they have counted live events. It replaces
	// Before for an event with a known live copy.
	Live       int64    `json:"live"`
	Conditions []uint64 `json:"conditions"`
	// Events, if set, limits the cutoff to the events of one [Selector], given as its text. An edit that adds names
	// leaves a condition with several cutoffs. Of those that apply to an event, the one with the earliest Live counts.
	Events string `json:"events,omitempty"`
}

// finishImport reads an import message. Web pages cannot send one.
func (x *extractor) finishImport() bool {
	message := readImport(x.sc.s)
	if x.ev.Public || message == nil {
		return x.reject(membership.ReasonUnknownType, `the type "import" is reserved for usher import`)
	}
	x.ev.Call = audience.Track
	x.ev.Name = ImportName
	x.ev.Import = message
	return true
}

// readImport returns the member "import" of a valid JSON object, or nil if that is no
// [Import]. Its events share the body's memory.
func readImport(body string) (message *Import) {
	sc := scanner{s: body}
	sc.peek()
	for ok := sc.open('}'); ok; ok = sc.more('}') {
		if name, _ := sc.name(); name != "import" || sc.peek() != '{' {
			sc.skip()
			continue
		}
		var events []string
		others := []byte{'{'}
		for ok := sc.open('}'); ok; ok = sc.more('}') {
			from := sc.i
			if name, _ := sc.name(); name != "events" || sc.peek() != '[' {
				sc.skip()
				others = append(append(others, body[from:sc.i]...), ',')
				continue
			}
			for ok := sc.open(']'); ok; ok = sc.more(']') {
				sc.peek()
				start := sc.i
				sc.skip()
				events = append(events, body[start:sc.i])
			}
		}
		others[len(others)-1] = '}'
		message = &Import{Events: events}
		if json.Unmarshal(others, message) != nil {
			return nil
		}
	}
	return message
}

// Importer feeds the events of one import message to conditions. It affects neither
// sessions, traits nor the latest context.
type Importer struct {
	e       *Evaluator
	message *Import
	read    int // how many of its events
	event   Event
	mark    importMark // of event
	ordinal uint64
	began   int64 // the time of the first event
	earlier int   // events of that time in earlier messages
	ended   bool
	refused *membership.Rejection

	targets map[condIndex]*importTarget
	ledger  *ImportLedger
	added   []importEntry // of the events so far
	sums    []uint64      // that have taken the current event
}

// importTarget is a condition during one import message.
type importTarget struct {
	cutoffs []*ImportCutoff
	before  int64 // the latest of them

	state *State       // whose occurrences live holds
	live  []occurrence // those before the cutoff that came from the log
	at    int64        // of the latest event that matched
	tied  int          // how many matched at that instant
}

// cutoffOf returns the cutoff for an event, or nil if the condition takes none of its name. t may be nil.
func (t *importTarget) cutoffOf(ev *Event) (found *ImportCutoff) {
	if t == nil {
		return nil
	}
	for _, c := range t.cutoffs {
		applies := c.Events == "" || audience.NameCovers(c.Events, Selector{ev.Call, ev.Name}.String())
		if applies && (found == nil || c.Live < found.Live) {
			found = c
		}
	}
	return found
}

// Import begins an import message at its first event.
func (e *Evaluator) Import(message *Import) *Importer {
	im := &Importer{e: e, message: message, ordinal: message.Ordinal, ledger: e.ledger.clone(), targets: make(map[condIndex]*importTarget)}
	im.added = make([]importEntry, 0, len(message.Events))
	for i := range message.Cutoffs {
		cutoff := &message.Cutoffs[i]
		for _, id := range cutoff.Conditions {
			c, ok := e.set.condition(id)
			if !ok || e.set.conds[c].spans.lookback == 0 {
				continue
			}
			t := cmp.Or(im.targets[c], &importTarget{before: firstInstant})
			t.cutoffs, t.before = append(t.cutoffs, cutoff), max(t.before, min(cutoff.Before, e.now))
			im.targets[c] = t
		}
	}
	im.advance(true)
	im.began, im.earlier = im.mark.at, int(message.Ordinal%ImportOrdinalsMax)
	return im
}

// Next returns the time of the event that [Importer.Count] takes, or false after the last.
func (im *Importer) Next() (at int64, ok bool) { return im.mark.at, !im.ended }

func (im *Importer) advance(first bool) {
	im.ended = im.read == len(im.message.Events)
	if im.ended {
		return
	}
	fields, _ := strings.CutPrefix(im.message.Events[im.read], "{")
	im.read++
	im.refused = im.e.set.decodeInto(&im.event, `{"userId":"-",`+fields)
	undated := im.event.Timestamp == membership.Never
	outOfOrder := !first && im.event.Timestamp < im.mark.at
	if im.refused == nil && (undated || outOfOrder) {
		im.refused = &membership.Rejection{Reason: membership.ReasonBadTimestamp, Detail: "imported events need timestamps in ascending order"}
	}
	im.ended = im.refused != nil
	if im.ended {
		return
	}
	name := importedName(&im.event)
	switch {
	case first:
	case im.mark.at == im.event.Timestamp && im.mark.name() == name:
		im.ordinal++
	default:
		im.ordinal = 0
	}
	im.mark = importMark{im.event.Timestamp, name<<ordinalBits | im.ordinal%ImportOrdinalsMax}
}

// importedName returns the hash of an event's call and name, for its position.
func importedName(ev *Event) uint64 {
	h := fnv.New32a()
	_, _ = h.Write(append([]byte{byte(ev.Call)}, ev.Name...)) // does not fail
	return uint64(h.Sum32())
}

// Count feeds the next event to the current state.
func (im *Importer) Count() {
	e, ev := im.e, &im.event
	e.position, im.sums = im.mark.position(), im.sums[:0]
	e.cel.reset(ev, e.position.at)
	for i := range ev.values {
		e.values[ev.values[i].slot] = &ev.values[i]
	}
	e.matched = e.set.events.match(e, ev, e.position.at, e.matched[:0])
	e.gatherFed()
	copied := im.liveCopy()
	for _, f := range e.fed {
		t := im.targets[f.cond]
		c := t.cutoffOf(ev)
		if c == nil {
			continue
		}
		beforeCutoff := im.mark.at < min(c.Before, e.now)
		hasLiveCopy := copied > 0 && im.mark.at <= e.now
		if beforeCutoff || hasLiveCopy {
			im.feed(f, t, c.Live, copied)
		}
	}
	for i := range ev.values {
		e.values[ev.values[i].slot] = nil
	}
	e.cel.reset(nil, 0)
	if im.mark.at <= e.now {
		im.list(copied)
	}
	im.advance(false)
}

// list adds the current event's entry for the ledger.
func (im *Importer) list(copied int64) {
	x := importEntry{mark: im.mark, ingested: max(copied, 0)}
	if ids := im.message.IDs; len(ids) >= 8*im.read {
		x.id = binary.BigEndian.Uint64(ids[8*(im.read-1):])
	}
	slices.Sort(im.sums)
	if n := len(im.added); n > 0 && slices.Equal(im.added[n-1].sums, im.sums) {
		x.sums = im.added[n-1].sums
	} else {
		x.sums = slices.Clone(im.sums)
	}
	im.added = append(im.added, x)
}

// unknownCopy says that an event may or may not have arrived live.
const unknownCopy = -1

// liveCopy returns the ingestion time of the current event's live copy, 0 if it has none,
// or unknownCopy. The ledger keeps it for imports that run after the log has dropped the copy.
func (im *Importer) liveCopy() int64 {
	if ingested := im.ledger.entry(im.mark).ingested; ingested != 0 {
		return ingested
	}
	if ingested, ok := im.message.Ingested[im.read-1]; ok {
		return ingested
	}
	return unknownCopy
}

// resolution returns how many milliseconds a timestamp stands for.
func (im *Importer) resolution() int64 {
	if im.message.Seconds {
		return 1000
	}
	return 1
}

func (im *Importer) feed(f fed, t *importTarget, liveSince, copied int64) {
	e, cond := im.e, &im.e.set.conds[f.cond]
	sums := cond.sumsLifetime
	if t.state != e.state {
		t.state, t.live = e.state, e.liveBefore(f.cond, t.before+im.resolution()-1)
		if sums {
			t.live = im.ledger.total(cond.id).noteLive(t.live)
		}
	}
	if t.at != im.mark.at {
		t.at = im.mark.at
		t.tied = 0
		if t.at == im.began {
			t.tied = im.earlier
		}
	}
	countedLive := copied > 0 && copied >= liveSince
	if countedLive || (copied != 0 && t.tied < liveDuplicates(cond, f.as, t.live, t.at, t.at+im.resolution())) {
		t.tied++
		return // it also arrived live
	}
	if sums && im.ledger.took(cond.id, im.mark) {
		return
	}
	unlisted := cond.roomForImports && im.ledger.dropped(im.mark.at) // an earlier import may have folded it
	if (copied == unknownCopy || unlisted) && im.mayBeFolded(f.cond) {
		e.state.setSlices(f.cond, e.state.slicesOf(f.cond).withLoss(im.mark.at))
		e.touch(f.cond)
		return
	}
	before := e.state.summands(f.cond)
	cond.stateful.feed(e, f.cond, f.as)
	e.touch(f.cond)
	if sums && e.state.summands(f.cond) > before { // not if the value was missing
		im.sums = append(im.sums, cond.id)
	}
}

// mayBeFolded reports whether a condition lacks the current event, and may have it or its live copy among its slices.
func (im *Importer) mayBeFolded(c condIndex) bool {
	e := im.e
	if !e.state.slicesOf(c).mayHold(im.mark.at, im.mark.at+im.resolution()-1) {
		return false
	}
	i, _ := e.state.search(c)
	o := newOccurrence(&e.position, 0)
	return !e.hasEvent(i, &o)
}

// liveBefore returns one occurrence of each logged event before an instant that a condition retains.
func (e *Evaluator) liveBefore(c condIndex, before int64) []occurrence {
	live := slices.DeleteFunc(e.state.occurrences(c), func(o occurrence) bool { return o.imported() || o.at >= before })
	return slices.CompactFunc(live, func(a, b occurrence) bool { return a.moment == b.moment })
}

// liveDuplicates counts the live events from at to before until that feed a condition as an imported one does.
func liveDuplicates(c *condition, as marks, live []occurrence, at, until int64) (n int) {
	imported := occurrence{bits: uint64(as), since: c.markBits == 0 && as&since != 0}
	for _, o := range after(live, at) {
		if o.at >= until {
			break
		}
		if c.sameRole(o, imported) {
			n++
		}
	}
	return n
}

// End adds the events to the key's ledger, or returns why one could not be read.
func (im *Importer) End() *membership.Rejection {
	slices.SortFunc(im.added, func(a, b importEntry) int { return compareMarks(a.mark, b.mark) })
	im.ledger.add(im.added)
	im.e.ledger = im.ledger.compact()
	im.foldUnlisted()
	return im.refused
}

// foldUnlisted lets large counts fold the events that the ledger no longer lists. It spares the last event's quarter of
// an hour, where a slice would keep out the events of the next message.
func (im *Importer) foldUnlisted() {
	if im.ledger.floor == nil {
		return
	}
	until := sliceStart(min(im.ledger.floor.at, im.mark.at))
	for _, c := range slices.Sorted(maps.Keys(im.targets)) {
		if cond := &im.e.set.conds[c]; cond.roomForImports {
			cond.leaf.(slicedLeaf).foldBefore(im.e, c, until)
		}
	}
}
