package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/usher-audiences/usher/rules/audience"
)

// misspelledNames reports the events that a condition misses only because of case and separators.
func (s *sample) misspelledNames() (found []finding) {
	byName, byPrefix := make(map[eventName][]use), make(map[eventName][]use)
	for _, u := range s.uses {
		if u.incidental {
			continue
		}
		for _, name := range u.match.Names {
			index, folded := byName, withoutSeparators(name)
			if prefix, pattern := audience.NamePrefix(name); pattern {
				index, folded = byPrefix, withSpaces(prefix)
			}
			key := eventName{u.match.Call, folded}
			index[key] = append(index[key], u)
		}
	}
	frequent := func(a, b eventName) int {
		return cmp.Or(cmp.Compare(s.names[b].count, s.names[a].count), cmp.Compare(a.name, b.name), cmp.Compare(a.call, b.call))
	}
	for _, e := range slices.SortedFunc(maps.Keys(s.names), frequent) {
		similar, spaced := slices.Clone(byName[eventName{e.call, withoutSeparators(e.name)}]), withSpaces(e.name)
		for prefix, uses := range byPrefix { // sorted below
			if prefix.call == e.call && strings.HasPrefix(spaced, prefix.name) {
				similar = append(similar, uses...)
			}
		}
		similar = slices.DeleteFunc(similar, func(u use) bool { return u.selects(e) })
		if len(similar) == 0 {
			continue
		}
		slices.SortFunc(similar, func(a, b use) int {
			return cmp.Or(cmp.Compare(a.by.String(), b.by.String()), slices.Compare(a.match.Names, b.match.Names))
		})
		name := audience.ClipWord(e.name)
		defined := audience.Match{Call: e.call, Names: similar[0].match.Names}
		found = append(found, eventsWarning("names",
			fmt.Sprintf("%q does not count as %s, because its case or separators differ (events: %s)", name, defined.Label(), s.names[e]),
			fmt.Sprintf("send the defined name, or list %q beside it in the definition", name),
			affected(similar, func(*use) bool { return true })))
	}
	return found
}

// withSpaces returns a name in lower case, with a space for each separator. A prefix keeps its word's end that way.
func withSpaces(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || strings.ContainsRune("_-.:", r) {
			return ' '
		}
		return unicode.ToLower(r)
	}, name)
}

func withoutSeparators(name string) string { return strings.ReplaceAll(withSpaces(name), " ", "") }
