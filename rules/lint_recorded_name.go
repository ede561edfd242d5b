package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/spelling"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A nameTable retains up to recordedNamesMax entries for each call, with names and paths of up to nameBytesMax.
const (
	recordedNamesMax = 10_000
	nameBytesMax     = 512
)

// nameTable counts events by their call, their name and a page's path.
type nameTable struct {
	readsPaths bool
	entries    map[nameAndPath]*recordedName
	byCall     map[audience.CallType][]*recordedName // in the order of their first events
}

type nameAndPath struct {
	eventName
	path string // of a page call
}

// recordedName is an entry of a [nameTable].
type recordedName struct {
	nameAndPath
	ofName, ofPath spelledText
	count          int
	senders        senders
	// filters are those that mean it, and read values. They are known once dispatched is set.
	filters    []*filterReading
	dispatched bool
}

// spelledText is a name or a path with its keys, which every filter would otherwise compute again.
type spelledText struct{ text, key, prefixKey string }

func spelledTextOf(text string) spelledText {
	return spelledText{text: text, key: spelling.NameKey(text), prefixKey: prefixKey(text)}
}

func nameOf(ev *Event, withPath bool) nameAndPath {
	n := nameAndPath{eventName: eventName{ev.Call, ev.Name}}
	if withPath && ev.Call == audience.Page {
		x := extractor{properties: memberAt(ev.body, "properties"), context: memberAt(ev.body, "context")}
		n.path = x.pagePath()
	}
	return n
}

func newRecordedName(n nameAndPath) *recordedName {
	n.name, n.path = strings.Clone(n.name), strings.Clone(n.path)
	return &recordedName{nameAndPath: n, ofName: spelledTextOf(n.name), ofPath: spelledTextOf(n.path)}
}

// add counts an event. If the table has no room, the entry that it returns is not retained.
func (t *nameTable) add(ev *Event, from origin) *recordedName {
	at := nameOf(ev, t.readsPaths)
	n := t.entries[at]
	if n == nil {
		n = newRecordedName(at)
		if len(t.byCall[at.call]) == recordedNamesMax || max(len(at.name), len(at.path)) > nameBytesMax {
			return n
		}
		if t.entries == nil {
			t.entries, t.byCall = make(map[nameAndPath]*recordedName), make(map[audience.CallType][]*recordedName)
		}
		t.entries[n.nameAndPath] = n
		t.byCall[at.call] = append(t.byCall[at.call], n)
	}
	n.count++
	n.senders.add(from)
	return n
}

func (n *recordedName) dispatch(filters []*filterReading) {
	n.dispatched = true
	for _, f := range filters {
		readsValues := len(f.where) > 0 || f.value != nil || len(f.groups) > 0
		if readsValues && f.match.Call == n.call && (f.selects(n) || f.means(n)) {
			n.filters = append(n.filters, f)
		}
	}
}

// filterReading is the second reading of an event filter.
type filterReading struct {
	match  *audience.Match
	site   site
	member string   // the key of its names
	keys   []string // of match.Names; for a pattern, of its prefix
	// siblings are the filters of its definition, including itself.
	siblings []*filterReading
	borrowed bool // it only selects the events of value
	// ignoresRepeats says that an event which is sent under two names has the same effect as one.
	ignoresRepeats bool

	where  []*comparisonReading
	value  *comparisonReading // of first or last, or nil
	groups []*groupReading
}

func newFilterReading(m *audience.Match, at site) *filterReading {
	f := &filterReading{match: m, site: at, member: "event"}
	if m.Call != audience.Track {
		f.member = audience.CallTypes()[m.Call]
	}
	for _, name := range m.Names {
		key := spelling.NameKey(name)
		if prefix, pattern := audience.NamePrefix(name); pattern {
			key = prefixKey(prefix)
		}
		f.keys = append(f.keys, key)
	}
	return f
}

// prefixKey is the same for the spellings of a name's beginning, and a prefix of that of the name.
func prefixKey(text string) string {
	if spelling.IsURL(text) {
		return spelling.Decoded(text)
	}
	return spelling.NameWords(strings.TrimLeft(text, " "))
}

func (f *filterReading) wantGroups(per *audience.Per, models *modelView) {
	if per != nil && per.Path != "" {
		f.groups = append(f.groups, newGroupReading(per.Place, "per", per.Path, models))
	}
}

// take reads the values of an event that it means, and returns the work.
func (f *filterReading) take(body map[string]any, from origin) (work int) {
	for _, c := range f.where {
		work += c.cost
	}
	if !takeAll(f.where, body, from) {
		return work
	}
	if f.value != nil {
		work += f.value.cost
		if x := f.value.paths[0].in(body); x.kind != missingValue {
			f.value.take(&x, from)
		}
	}
	for _, g := range f.groups {
		g.take(body, from)
	}
	return work + len(f.groups)
}

func (f *filterReading) selects(n *recordedName) bool {
	return len(f.match.Names) == 0 || Names(f.match.Names).Has(n.name)
}

// means reports whether a name, or a page's path, is a spelling of one of the filter's names.
func (f *filterReading) means(n *recordedName) bool {
	return f.spells(n.ofName) || f.spells(n.ofPath)
}

// spells reports whether a text is a spelling of one of the filter's names, or begins with one of a pattern's prefix.
func (f *filterReading) spells(recorded spelledText) bool {
	for i, name := range f.match.Names {
		if isPattern(name) && recorded.key != "" && strings.HasPrefix(recorded.prefixKey, f.keys[i]) {
			return true
		}
	}
	return f.spellsWhole(recorded)
}

// spellsWhole is spells without the patterns.
func (f *filterReading) spellsWhole(recorded spelledText) bool {
	for i, name := range f.match.Names {
		if !isPattern(name) && recorded.key != "" && f.keys[i] == recorded.key {
			return true
		}
	}
	return false
}

// tellsApart reports whether another filter of the definition has a name, and none of this one's.
func (f *filterReading) tellsApart(name string) bool {
	return slices.ContainsFunc(f.siblings, func(other *filterReading) bool {
		names := other.match.Names
		shared := func(own string) bool { return slices.Contains(names, own) }
		return other.match.Call == f.match.Call && slices.Contains(names, name) && !slices.ContainsFunc(f.match.Names, shared)
	})
}

// misreading returns the finding about the names that the filter misses, or nil.
func (f *filterReading) misreading(table *nameTable) *misreading {
	if len(f.match.Names) == 0 {
		return nil
	}
	t := new(readingCounts)
	var missed []*recordedName
	for _, n := range table.byCall[f.match.Call] {
		switch {
		case f.selects(n):
			t.count(true, true, n.count)
		case f.means(n) && !f.tellsApart(n.name):
			t.count(false, true, n.count)
			t.missed.add(n.shown(f), n.count)
			t.senders.merge(&n.senders)
			missed = append(missed, n)
		}
	}
	if t.differences() == 0 {
		return nil
	}
	bare := audience.Match{Call: f.match.Call, Names: f.match.Names}
	m := &misreading{at: f.match.Place, site: f.site, label: clipShown(bare.Label()), unit: "events", counts: t, matches: t.written > 0}
	if f.match.Call != audience.Track {
		m.unit = "views"
	}
	m.nameAll(t.missed.texts(), t.missed.others)
	f.advise(m, missed)
	return m
}

// shown returns a missed name for a message.
func (n *recordedName) shown(f *filterReading) string {
	if f.onlyByPath(n) {
		return "those named " + quoted(clipShown(n.name))
	}
	return quoted(clipShown(n.name))
}

// onlyByPath reports whether a page call has a name that the filter does not mean, but a path that it does.
func (f *filterReading) onlyByPath(n *recordedName) bool {
	return !f.spells(n.ofName) && f.spells(n.ofPath)
}

// advise suggests adding the missed names if they are spellings of whole names, and nothing can then count twice.
// A shop may send each order both as Order Completed and as order_completed, but a page view has one path.
func (f *filterReading) advise(m *misreading, missed []*recordedName) {
	var added []string
	whole, onlyPaths := true, true
	for _, n := range missed {
		added = append(added, n.name)
		whole = whole && f.spellsWhole(n.ofName) && !isPattern(n.name)
		onlyPaths = onlyPaths && spelling.IsURL(n.name)
	}
	added = sortedSet(added)
	sentUnderOneName := onlyPaths || (!m.matches && len(added) == 1)
	switch {
	case slices.ContainsFunc(missed, f.onlyByPath):
		m.stateFact(`a page that has a name is selected by it, and by its path only with page: "*" and a where on path`)
	case !whole:
		m.stateFact("a prefix is compared exactly")
	case len(added) > spellingsMax:
		m.fixSender()
	case !f.ignoresRepeats && !sentUnderOneName:
		m.stateFact("only listed names count, and an event that is sent under two of them would count twice")
		renamed := m.counts.missed.count > 2*len(added)*m.counts.written // too many to be second copies
		m.doubtful = !renamed
	default:
		m.advice, m.button = "add "+quotedAll(added)+" to its names", "Add the other names"
		m.changes = []audience.EditChange{f.site.set(f.member, plainList(slices.Concat(f.match.Names, added)))}
	}
}

// namesPath reports whether a match selects a page by its path.
func namesPath(m *audience.Match) bool {
	return m.Call == audience.Page && slices.ContainsFunc(m.Names, spelling.IsURL)
}

// missedPage describes a page call that a match does not select, although it has one of its paths, or returns nil.
func missedPage(m *audience.Match, ev *Event) *membership.NearMiss {
	if ev.Call != audience.Page || !namesPath(m) {
		return nil
	}
	f, n := newFilterReading(m, site{}), newRecordedName(nameOf(ev, true))
	if !f.means(n) {
		return nil
	}
	bare := audience.Match{Call: m.Call, Names: m.Names}
	miss := &membership.NearMiss{Filter: clipShown(bare.Label())}
	miss.Found, miss.Hint = fmt.Sprintf("the path is %q", clipShown(ev.Name)), "paths are compared exactly: list both spellings"
	if !spelling.IsURL(ev.Name) {
		miss.Found, miss.Hint = fmt.Sprintf("the page is named %q", clipShown(ev.Name)), "a page that has a name is selected by it: list that name"
	}
	return miss
}
