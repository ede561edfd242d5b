package rules

import (
	"encoding/json"
	"hash/fnv"
	"math"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// ImportType is the type of a message that carries historical events of one key, and
// ImportName the name under which it is listed among events.
const (
	ImportType = "import"
	ImportName = "(import)"
)

// importPartition stands for the partition in the place of an imported event. That place
// does not depend on the log, so a condition recognizes an event that is imported again.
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
	// Events have no ids. They are sorted by time, and those of one name are adjacent.
	Events []json.RawMessage `json:"events"`
	// Ordinal counts the events of the first one's time and name in earlier messages.
	Ordinal uint64 `json:"ordinal,omitempty"`
	// More defers the key's evaluation until the next message of the import.
	More bool `json:"more,omitempty"`
}

// ImportCutoff lists the conditions that take the events before an instant. Others take none.
type ImportCutoff struct {
	Before     int64    `json:"before"`
	Conditions []uint64 `json:"conditions"`
}

// finishImport reads an import message. Web pages cannot send one.
func (x *extractor) finishImport() bool {
	var message struct {
		Import *Import `json:"import"`
	}
	if x.ev.Public || json.Unmarshal([]byte(x.sc.s), &message) != nil || message.Import == nil {
		return x.reject(membership.ReasonUnknownType, `the type "import" is reserved for usher import`)
	}
	x.ev.Call, x.ev.Name, x.ev.Import = audience.Track, ImportName, message.Import
	return true
}

// Importer feeds the events of one import message to conditions. It affects neither
// sessions, traits nor the latest context.
type Importer struct {
	e       *Evaluator
	rest    []json.RawMessage
	event   Event
	mark    importMark // of event
	ordinal uint64
	began   int64 // the time of the first event
	earlier int   // events of that time in earlier messages
	ended   bool
	refused *membership.Rejection

	targets map[condIndex]*importTarget
	ledger  *ImportLedger
}

// importTarget is a condition during one import message.
type importTarget struct {
	before int64
	total  *importedTotal // nil unless it is a total that an event has matched
	added  []importMark   // to the total

	state *State       // whose occurrences live holds
	live  []occurrence // those before the cutoff that came from the log
	at    int64        // of the latest event that matched
	tied  int          // how many matched at that instant
}

// Import begins an import message at its first event. The ledger may be nil.
func (e *Evaluator) Import(message *Import, ledger *ImportLedger) *Importer {
	im := &Importer{e: e, rest: message.Events, ordinal: message.Ordinal, ledger: ledger.clone(), targets: make(map[condIndex]*importTarget)}
	for _, cutoff := range message.Cutoffs {
		for _, id := range cutoff.Conditions {
			if c, ok := e.set.condition(id); ok && e.set.conds[c].span() > 0 {
				im.targets[c] = &importTarget{before: min(cutoff.Before, e.now)}
			}
		}
	}
	im.advance(true)
	im.began, im.earlier = im.mark.at, int(message.Ordinal%ImportOrdinalsMax)
	return im
}

// Next returns the time of the event that [Importer.Count] takes, or false after the last.
func (im *Importer) Next() (at int64, ok bool) { return im.mark.at, !im.ended }

func (im *Importer) advance(first bool) {
	if im.ended = len(im.rest) == 0; im.ended {
		return
	}
	fields, _ := strings.CutPrefix(string(im.rest[0]), "{")
	im.rest = im.rest[1:]
	im.refused = im.e.set.decodeInto(&im.event, `{"userId":"-",`+fields)
	if at := im.event.Timestamp; im.refused == nil && (at == membership.Never || !first && at < im.mark.at) {
		im.refused = &membership.Rejection{Reason: membership.ReasonBadTimestamp, Detail: "imported events need timestamps in ascending order"}
	}
	if im.ended = im.refused != nil; im.ended {
		return
	}
	h := fnv.New32a()
	_, _ = h.Write(append([]byte{byte(im.event.Call)}, im.event.Name...)) // does not fail
	name := uint64(h.Sum32())
	switch {
	case first:
	case im.mark.at == im.event.Timestamp && im.mark.name() == name:
		im.ordinal++
	default:
		im.ordinal = 0
	}
	im.mark = importMark{im.event.Timestamp, name<<ordinalBits | im.ordinal%ImportOrdinalsMax}
}

// Count feeds the next event to the state at hand.
func (im *Importer) Count() {
	e, ev := im.e, &im.event
	e.place = place{at: im.mark.at, logged: im.mark.at, seq: im.mark.seq, part: importPartition}
	e.cel.reset(ev)
	for i := range ev.values {
		e.values[ev.values[i].slot] = &ev.values[i]
	}
	e.matched = e.set.events.match(e, ev, e.place.at, e.matched[:0])
	e.gatherFed()
	for _, f := range e.fed {
		if t := im.targets[f.cond]; t != nil && im.mark.at < t.before {
			im.feed(f, t)
		}
	}
	for i := range ev.values {
		e.values[ev.values[i].slot] = nil
	}
	e.cel.reset(nil)
	im.advance(false)
}

func (im *Importer) feed(f fed, t *importTarget) {
	e, cond := im.e, &im.e.set.conds[f.cond]
	if t.state != e.state {
		t.state, t.live = e.state, e.liveBefore(f.cond, t.before)
		if cond.sumsLifetime() {
			t.total = im.ledger.total(cond.id)
			t.live = t.total.noteLive(t.live)
		}
	}
	if t.at != im.mark.at {
		if t.at, t.tied = im.mark.at, 0; t.at == im.began {
			t.tied = im.earlier
		}
	}
	if t.tied < liveTwins(cond, f.as, t.live, t.at) {
		t.tied++
		return // it also arrived live
	}
	if t.total != nil && t.total.has(im.mark) {
		return
	}
	before := e.state.summands(f.cond)
	cond.feeds.feed(e, f.cond, f.as)
	e.touch(f.cond)
	if t.total != nil && e.state.summands(f.cond) > before { // not if the value was missing
		t.added = append(t.added, im.mark)
	}
}

// liveBefore returns one occurrence of each logged event before an instant that a condition
// remembers.
func (e *Evaluator) liveBefore(c condIndex, before int64) []occurrence {
	i, ok := e.state.search(c)
	if !ok {
		return nil
	}
	live := slices.DeleteFunc(e.state.appendRemembered(nil, i), func(o occurrence) bool { return o.part == importPartition || o.at >= before })
	return slices.CompactFunc(live, func(a, b occurrence) bool { return a.moment == b.moment })
}

// liveTwins counts the live events of an instant that feed a condition as an imported one does.
func liveTwins(c *condition, as marks, live []occurrence, at int64) (n int) {
	_, sequence := c.leaf.(*sequenceLeaf)
	for _, o := range after(live, at) {
		if o.at > at {
			break
		}
		if sequence && o.bits&stepsMarked == uint64(as) || !sequence && o.since == (as&since != 0) {
			n++
		}
	}
	return n
}

// End returns the key's new ledger, or why an event could not be read.
func (im *Importer) End() (*ImportLedger, *membership.Rejection) {
	for _, total := range im.ledger.totals {
		if c, ok := im.e.set.condition(total.id); ok && im.targets[c] != nil {
			total.add(im.targets[c].added)
		}
	}
	return im.ledger.compact(), im.refused
}
