package rules

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/usher-audiences/usher/internal/base/spelling"
	"github.com/usher-audiences/usher/rules/audience"
)

// longKeyList is the length from which a list as the key of per is reported. A cart's products stay below it.
const longKeyList = 100

// keyCheck collects evidence about the property by which a condition groups events.
type keyCheck struct {
	per     *audience.Per
	path    checkedPath
	long    int // events with a long list there
	longest int
}

func (k *keyCheck) take(body map[string]any) {
	if key := k.path.in(body); key.kind == listValue && len(key.list()) >= longKeyList {
		k.long++
		k.longest = max(k.longest, len(key.list()))
	}
}

// longKeys reports the conditions that long lists make costly.
func (s *Sightings) longKeys() (ds audience.Diagnostics) {
	for _, sg := range s.matches {
		if k := sg.key; k != nil && k.long > 0 {
			bare := audience.Match{Call: sg.match.Call, Names: sg.match.Names}
			ds = append(ds, audience.Diagnostic{
				Place: k.per.Place,
				Message: fmt.Sprintf("%s is a list of up to %d members in %d of %d recorded %s: each member is a group, so an event's cost grows with the list",
					k.per.Path, k.longest, k.long, sg.named, bare.Label()),
				Remedy: fmt.Sprintf("group by a single value, or send a shorter list; a user's condition keeps only the last %d members", audience.OccurrencesMax),
			})
		}
	}
	return ds
}

// groupValuesMax bounds the values whose first spelling a [groupReading] retains.
const groupValuesMax = 2000

// groupReading finds the values that per or distinct tells apart, and a person would not. No edit joins them.
type groupReading struct {
	at         audience.Place
	word, path string
	value      checkedPath
	first      map[string]string // spellings by their key
	split      map[string]bool   // the keys with a second spelling
	example    string            // of those
	values     int
	blank      int
	// The senders of the second spellings, and of the blank values.
	splitBy, blankBy senders
}

func newGroupReading(at audience.Place, word, path string, models *modelView) *groupReading {
	return &groupReading{
		at: at, word: word, path: path, value: models.path(path, nil),
		first: make(map[string]string), split: make(map[string]bool),
	}
}

func (g *groupReading) take(body map[string]any, from origin) {
	x := g.value.in(body)
	for member := range x.scalars {
		g.values++
		if member.kind != textValue || len(member.text) > nameBytesMax {
			continue
		}
		key := spelling.Key(g.path, member.text)
		first, known := g.first[key]
		switch {
		case key == "":
			g.blank++
			g.blankBy.add(from)
		case !known && len(g.first) < groupValuesMax:
			g.first[strings.Clone(key)] = strings.Clone(member.text)
		case known && first != member.text:
			g.splitBy.add(from)
			if g.split[key] {
				continue
			}
			g.split[strings.Clone(key)] = true
			g.example = cmp.Or(g.example, quotedAll([]string{clipShown(first), clipShown(member.text)}))
		}
	}
}

func (g *groupReading) findings(ignoreStrays bool) (ds audience.Diagnostics) {
	note := func(by *senders, problem string) {
		if !ignoreStrays || !by.few() {
			message := fmt.Sprintf("%s %s %s: fix %s", g.word, g.path, problem, g.value.source())
			ds = append(ds, audience.Diagnostic{Place: g.at, Note: true, Message: message})
		}
	}
	if len(g.split) > 0 {
		note(&g.splitBy, fmt.Sprintf("splits %d of %d values by their spelling, as in [%s]", len(g.split), len(g.first), g.example))
	}
	if g.blank > 0 {
		note(&g.blankBy, fmt.Sprintf("takes a blank for a value in %d of %d cases", g.blank, g.values))
	}
	return ds
}
