package models

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// idsMax bounds the ids that a [Sample] keeps for one path. Later events are left out.
	idsMax = 100_000
	// eventNamesMax bounds [IDMatch.EventNames].
	eventNamesMax = 100
)

// IDMatch says how well the ids at one path of recent events match a model's rows.
type IDMatch struct {
	Path       string   `json:"path"`
	Events     int      `json:"events" doc:"The sampled events that have an id there."`
	Unmatched  int      `json:"unmatched" doc:"Those of them with an id that finds no row."`
	Example    string   `json:"example,omitempty" doc:"An id that finds no row."`
	RowExample string   `json:"rowExample,omitempty" doc:"The id of a row: one that resembles the example, if there is one."`
	EventNames []string `json:"eventNames" doc:"The names of those events, the most frequent first."`
}

// Sample collects the ids that events have at the models' paths. The zero value is empty.
type Sample struct {
	paths map[string]*pathSample // a path belongs to one model
}

type pathSample struct {
	events [][]string // the ids of each
	ids    int        // in events
	names  map[string]int
}

// Add records the ids that one event has at a path. It copies the texts.
func (s *Sample) Add(path, eventName string, ids []string) {
	if len(ids) == 0 {
		return
	}
	if s.paths == nil {
		s.paths = make(map[string]*pathSample)
	}
	p := s.paths[path]
	if p == nil {
		p = &pathSample{names: make(map[string]int)}
		s.paths[path] = p
	}
	if p.ids >= idsMax {
		return
	}
	copied := make([]string, len(ids))
	for i, id := range ids {
		copied[i] = strings.Clone(id)
	}
	p.events = append(p.events, copied)
	p.ids += len(ids)
	if eventName != "" {
		p.names[strings.Clone(eventName)]++
	}
}

// Has reports whether an event has had an id at one of the paths.
func (s *Sample) Has(paths []string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return s.paths[path] != nil })
}

// Match looks up the ids of a model's paths in its rows. It leaves out a path that no event has.
func (s *Sample) Match(paths []string, rows *model.Table) []IDMatch {
	matches := []IDMatch{}
	for _, path := range paths {
		if p := s.paths[path]; p != nil {
			matches = append(matches, p.match(path, rows))
		}
	}
	return matches
}

func (p *pathSample) match(path string, rows *model.Table) IDMatch {
	m := IDMatch{Path: path, Events: len(p.events), EventNames: mostFrequent(p.names)}
	m.EventNames = m.EventNames[:min(len(m.EventNames), eventNamesMax)]
	unknown := make(map[string]int)
	for _, ids := range p.events {
		complete := true
		for _, id := range ids {
			if _, found := rows.Row(id); !found {
				unknown[id]++
				complete = false
			}
		}
		if !complete {
			m.Unmatched++
		}
	}
	if m.Unmatched > 0 {
		example, rowExample := examples(mostFrequent(unknown), rows)
		m.Example, m.RowExample = audience.ClipWord(example), audience.ClipWord(rowExample)
	}
	return m
}

func mostFrequent(counts map[string]int) []string {
	texts := slices.AppendSeq([]string{}, maps.Keys(counts)) // not null in JSON
	slices.SortFunc(texts, func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b)) })
	return texts
}

// examples returns one of the unknown ids and the id of a row. It prefers a pair that differs only in its form, such
// as "007" and "7", because that shows the cause.
func examples(unknown []string, rows *model.Table) (id, rowID string) {
	rank := make(map[string]int, len(unknown))
	for i, id := range slices.Backward(unknown) {
		rank[looseID(id)] = i
	}
	best := len(unknown)
	for candidate := range rows.All() {
		rowID = cmp.Or(rowID, candidate)
		if i, similar := rank[looseID(candidate)]; similar && i < best {
			best, rowID = i, candidate
		}
	}
	if best == len(unknown) {
		return unknown[0], rowID
	}
	return unknown[best], rowID
}

// looseID returns an id without what systems often disagree on: outer spaces, letter case, a final ".0", and a prefix
// or zeros before a number. "SKU-007" and "7.0" both give "7".
func looseID(id string) string {
	id = strings.ToLower(strings.TrimSpace(id))
	id = strings.TrimSuffix(id, ".0")
	prefix := strings.TrimRightFunc(id, unicode.IsDigit)
	if prefix == id {
		return id
	}
	return strings.TrimLeft(id[len(prefix):], "0")
}
