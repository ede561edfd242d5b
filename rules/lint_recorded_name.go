package rules

import (
	"cmp"
	"fmt"
	"regexp"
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
	partial    bool                                  // some events have no entry
}

type nameAndPath struct {
	eventName
	path       string // of a page call
	isProperty bool   // the path is the property path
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
		n.isProperty = n.path != "" && n.path == textAt(memberAt(x.properties, "path"))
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
			t.partial = true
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

func (f *filterReading) wantGroups(per *audience.Per) {
	if per != nil && per.Path != "" {
		f.groups = append(f.groups, newGroupReading(per.Place, "per", per.Path))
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
	return f.spelled(n.ofName) != "" || f.spelled(n.ofPath) != ""
}

// spelled returns a name or pattern that selects a text, if that is a spelling of one of the filter's names.
func (f *filterReading) spelled(recorded spelledText) string {
	text := recorded.text
	if recorded.key == "" {
		return ""
	}
	for i, name := range f.match.Names {
		if !isPattern(name) {
			if f.keys[i] == recorded.key {
				return text
			}
			continue
		}
		if !strings.HasPrefix(recorded.prefixKey, f.keys[i]) {
			continue
		}
		if audience.NameCovers(name, text) {
			return name
		}
		for end := range text {
			if end > 0 && prefixKey(text[:end]) == f.keys[i] {
				return text[:end] + "*"
			}
		}
		return text
	}
	return ""
}

// tellsApart reports whether another filter of the definition has a name, and none of this one's.
func (f *filterReading) tellsApart(name string) bool {
	return slices.ContainsFunc(f.siblings, func(other *filterReading) bool {
		names := other.match.Names
		shared := func(own string) bool { return slices.Contains(names, own) }
		return other.match.Call == f.match.Call && slices.Contains(names, name) && !slices.ContainsFunc(f.match.Names, shared)
	})
}

// ownPaths returns the keys of the paths whose named page calls all have a name that the filter means.
func (f *filterReading) ownPaths(recorded []*recordedName) map[string]bool {
	own := make(map[string]bool)
	if !slices.ContainsFunc(f.match.Names, func(name string) bool { return !spelling.IsURL(name) }) {
		return own
	}
	for _, n := range recorded {
		if n.path != "" && !spelling.IsURL(n.name) {
			so, seen := own[n.ofPath.key]
			own[n.ofPath.key] = (so || !seen) && f.spelled(n.ofName) != ""
		}
	}
	return own
}

// namesakePaths returns the keys of the unnamed pages' paths that spell a name of the filter, as /pricing does Pricing.
// It leaves out the names that some page call has.
func (f *filterReading) namesakePaths(recorded []*recordedName) map[string]bool {
	if f.match.Call != audience.Page {
		return nil
	}
	unused := make(map[string]bool)
	for i, name := range f.match.Names {
		if !spelling.IsURL(name) && !isPattern(name) && f.keys[i] != "" {
			unused[f.keys[i]] = true
		}
	}
	for _, n := range recorded {
		delete(unused, n.ofName.key)
	}
	if len(unused) == 0 {
		return nil
	}
	paths := make(map[string]bool)
	for _, n := range recorded {
		if !spelling.IsURL(n.name) {
			continue
		}
		if words := strings.ReplaceAll(n.ofName.key, "/", " "); unused[spelling.NameKey(words)] {
			paths[n.ofName.key] = true
		}
	}
	return paths
}

// misreading returns the finding about the names that the filter misses, or nil.
func (f *filterReading) misreading(table *nameTable) *misreading {
	if len(f.match.Names) == 0 {
		return nil
	}
	t, recorded := new(readingCounts), table.byCall[f.match.Call]
	own, namesakes := f.ownPaths(recorded), f.namesakePaths(recorded)
	var meant, others []*recordedName
	for _, n := range recorded {
		selected := f.selects(n)
		unnamed := spelling.IsURL(n.name) && own[n.ofName.key]
		namesake := namesakes[n.ofName.key] || namesakes[n.ofPath.key]
		missed := !selected && (unnamed || namesake || f.means(n)) && !f.tellsApart(n.name)
		t.count(selected, selected || missed, n.count)
		if missed {
			t.missed.add(n.shown(f), n.count)
			t.senders.merge(&n.senders)
		}
		if selected || missed {
			meant = append(meant, n)
		} else {
			others = append(others, n)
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
	if !f.selectByPath(m, meant, others) && !f.listNames(m, meant, others, table.partial) {
		m.fixSender()
	}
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
	return f.spelled(n.ofName) == "" && f.spelled(n.ofPath) != ""
}

// listNames suggests adding the missed names, unless one of them would select other pages too.
func (f *filterReading) listNames(m *misreading, meant, others []*recordedName, partial bool) bool {
	var added Names
	for _, n := range meant {
		if f.selects(n) || added.Has(n.name) {
			continue
		}
		name := cmp.Or(f.spelled(n.ofName), n.name)
		selectsOthers := slices.ContainsFunc(others, func(other *recordedName) bool { return audience.NameCovers(name, other.name) })
		if selectsOthers || len(added) == spellingsMax || isPattern(n.name) || (partial && f.onlyByPath(n)) {
			return false
		}
		added = append(added, name)
	}
	slices.Sort(added)
	m.advice, m.button = "add "+quotedAll(added)+" to its names", "Add the other names"
	m.changes = []audience.EditChange{f.site.set(f.member, plainList(slices.Concat(f.match.Names, added)))}
	return true
}

// selectByPath suggests comparing the property path, if the filter lists only paths and misses pages that have names.
// Unlike a list of those names, that stays right when another page gets one of them.
func (f *filterReading) selectByPath(m *misreading, meant, others []*recordedName) bool {
	byName := slices.ContainsFunc(f.match.Names, func(name string) bool { return !spelling.IsURL(name) })
	taken := f.match.CEL != "" || slices.ContainsFunc(f.match.Where, func(w audience.Comparison) bool { return w.Path == "path" })
	if byName || taken || !slices.ContainsFunc(meant, f.onlyByPath) {
		return false
	}
	paths := Names(slices.Clone(f.match.Names))
	for _, n := range meant {
		path := f.spelled(n.ofPath)
		if !n.isProperty || path == "" || len(paths) > len(f.match.Names)+spellingsMax {
			return false
		}
		if !paths.Has(n.path) {
			paths = append(paths, path)
		}
	}
	op, operand, written := pathOperator(paths)
	if op == "" || slices.ContainsFunc(others, func(n *recordedName) bool { return paths.Has(n.path) }) {
		return false
	}
	m.advice, m.button = fmt.Sprintf(`write page: "*" with where: {path: {%s: %s}}`, op, written), "Find the page by its path"
	m.changes = []audience.EditChange{f.site.set(f.member, "*"), f.site.at("where", "path").set(string(op), operand)}
	return true
}

// pathOperator returns the operator that selects the same texts as some names, or "" if there is none.
func pathOperator(paths Names) (op audience.Op, operand any, written string) {
	if !slices.ContainsFunc(paths, isPattern) {
		return audience.OpIn, plainList(paths), "[" + quotedAll(paths) + "]"
	}
	if prefix, _ := audience.NamePrefix(paths[0]); len(paths) == 1 {
		return audience.OpStartsWith, prefix, quoted(prefix)
	}
	var parts []string
	for _, path := range paths {
		prefix, pattern := audience.NamePrefix(path)
		part := regexp.QuoteMeta(prefix)
		if !pattern {
			part += "$"
		}
		parts = append(parts, part)
	}
	expr := "^(" + strings.Join(parts, "|") + ")"
	if len(expr) > audience.PatternMax {
		return "", nil, ""
	}
	return audience.OpMatches, expr, quoted(expr)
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
