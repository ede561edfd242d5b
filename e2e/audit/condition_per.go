package audit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// grouped is one group of a condition with per.
type grouped struct {
	key    string
	value  float64
	latest *entry
}

// groupKeys lists the distinct texts of a value.
func groupKeys(v any) []string {
	var keys []string
	for _, member := range members(v) {
		if key, isText := textOf(member); isText && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// keysOf lists the groups of an event.
func (k *keyAudit) keysOf(per *audience.Per, e *entry) []string {
	if per.Calendar == "" {
		return groupKeys(e.field(per.Path))
	}
	day := time.UnixMilli(e.o).In(k.location(per.Zone))
	day = time.Date(day.Year(), day.Month(), day.Day(), 12, 0, 0, 0, time.UTC)
	if per.Calendar == audience.PeriodMonth {
		return []string{day.Format("2006-01")}
	}
	for per.Calendar == audience.PeriodWeek && day.Weekday() != time.Monday {
		day = day.AddDate(0, 0, -1)
	}
	return []string{day.Format(time.DateOnly)}
}

// shares calls add with each group of an event and the value that an aggregate takes for it.
func (k *keyAudit) shares(c *audience.Aggregate, e *entry, add func(key string, v any)) {
	key, path := strings.Split(c.Per.Path, "."), strings.Split(c.Property, ".")
	n := 0
	for n < len(key)-1 && n < len(path)-1 && key[n] == path[n] {
		n++
	}
	prefix := strings.Join(key[:n], ".")
	if idPath, paired := e.models.pairsByID(c); paired {
		for _, id := range members(e.sent(idPath)) {
			one := eventPart{models: e.models, sent: func(string) any { return id }}
			for _, text := range groupKeys(one.field(c.Per.Path)) {
				add(text, one.field(c.Property))
			}
		}
		return
	}
	if _, isList := e.field(prefix).([]any); isList && n > 0 && prefix != "context" && prefix != "traits" {
		for _, row := range e.whole().parts(prefix) {
			for _, text := range groupKeys(row.field(strings.Join(key[n:], "."))) {
				add(text, row.field(strings.Join(path[n:], ".")))
			}
		}
		return
	}
	for _, text := range k.keysOf(c.Per, e) {
		add(text, e.source(c))
	}
}

// groups returns the groups that satisfy the comparison of a count or an aggregate with per:
// the largest first, then the one with the latest event, then by key.
func (k *keyAudit) groups(c audience.Condition) []grouped {
	values, latest := make(map[string][]any), make(map[string]*entry)
	var ops []audience.Operator
	kind := audience.Sum
	switch c := c.(type) {
	case *audience.Count:
		ops = c.Count
		for _, e := range k.counted(c, &c.Match, c.Within, c.Since) {
			for _, key := range k.keysOf(c.Per, e) {
				values[key], latest[key] = append(values[key], 1.0), e
			}
		}
	case *audience.Aggregate:
		ops, kind = c.Operators, c.Kind
		for _, e := range k.counted(c, &c.Match, c.Within, c.Since) {
			k.shares(c, e, func(key string, v any) {
				if aggregable(kind, v) {
					values[key], latest[key] = append(values[key], v), e
				}
			})
		}
	}
	var out []grouped
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if v := aggregateOf(kind, values[key]); holds(v, &audience.Comparison{Operators: ops}, k.now) {
			out = append(out, grouped{key, v.(float64), latest[key]})
		}
	}
	slices.SortStableFunc(out, func(a, b grouped) int { return cmp.Or(cmp.Compare(b.value, a.value), b.latest.compare(a.latest)) })
	return out
}

// canonicalPer returns the canonical form of a condition's grouping, or "" without per.
func canonicalPer(per *audience.Per) string {
	if per == nil {
		return ""
	}
	return text(per.Path, per.Calendar, per.Zone.Trait, cmp.Or(per.Zone.Name, "UTC"))
}

// canonicalGroups adds how many groups must satisfy the comparison.
func canonicalGroups(per *audience.Per) string {
	if per == nil {
		return ""
	}
	return text(canonicalPer(per), per.Groups)
}

// newestOfGroups returns the events that a count with per passes on in an edit: of each
// group as many as its comparison can distinguish, plus one. Where a trait names the zone,
// it is of each quarter of an hour. Partial says that an event is passed on for only some of
// its groups, which a list of events cannot express.
func (k *keyAudit) newestOfGroups(c *audience.Count) (kept list, partial bool) {
	newer := make(map[string]int)
	for _, e := range slices.Backward(k.counted(c, &c.Match, c.Within, c.Since)) {
		keys, n := k.keysOf(c.Per, e), 0
		if c.Per.Zone.Trait != "" {
			keys = []string{fmt.Sprint(e.o / (15 * 60 * 1000))}
		}
		for _, key := range keys {
			if newer[key]++; newer[key] <= saturation(c.Count)+1 {
				n++
			}
		}
		if n > 0 {
			kept = kept.with(e)
		}
		partial = partial || 0 < n && n < len(keys)
	}
	return kept, partial
}

// passesPartly reports whether an edit passes on an event for only some of its groups.
func (k *keyAudit) passesPartly(c audience.Condition) bool {
	count, is := c.(*audience.Count)
	if !is || count.Per == nil {
		return false
	}
	_, partial := k.newestOfGroups(count)
	return partial
}
