package journal

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/internal/base/spelling"
)

// Spelled is one value that was sent in several spellings.
type Spelled struct {
	Spellings []string `json:"spellings"` // the most frequent first
	Count     uint64   `json:"count" doc:"how often any of them was sent; an estimate if the event's properties are"`
}

// spellings returns the texts of a property, also within lists, that have several spellings, the most frequent first.
// Each sampled event stands for scale events.
func (p *Property) spellings(scale float64) []Spelled {
	counts := p.textCounts()
	frequent := func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b)) }
	var groups [][]string
	byKey := make(map[string]int)
	for _, text := range slices.SortedFunc(maps.Keys(counts), frequent) {
		key := spelling.Key(p.Name, text)
		if key == "" {
			continue
		}
		if _, known := byKey[key]; !known {
			byKey[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[byKey[key]] = append(groups[byKey[key]], text)
	}
	var out []Spelled
	for _, group := range groups {
		if len(group) == 1 || len(out) == catalogShownMax {
			continue
		}
		sampled := 0
		for _, text := range group {
			sampled += counts[text]
		}
		out = append(out, Spelled{Spellings: group, Count: scaled(sampled, scale)})
	}
	return out
}

// textCounts returns how often each text was sampled as the value, or as a member of it.
func (p *Property) textCounts() map[string]int {
	counts := make(map[string]int)
	for encoded, n := range p.values {
		var value any
		_ = json.Unmarshal([]byte(encoded), &value) // only a huge number fails, which is no text
		members, isList := value.([]any)
		if !isList {
			members = []any{value}
		}
		for _, member := range members {
			if text, isText := member.(string); isText {
				counts[text] += n
			}
		}
	}
	return counts
}

// linkSpellings points each name to its most frequent spelling. The events are in that order.
func (c *Catalog) linkSpellings() {
	first := make(map[eventName]string)
	for i := range c.Events {
		n := &c.Events[i]
		key := eventName{typ: n.Type, name: spelling.NameKey(n.Name)}
		if key.name == "" {
			continue
		}
		n.SpellingOf = first[key]
		first[key] = cmp.Or(first[key], n.Name)
	}
}
