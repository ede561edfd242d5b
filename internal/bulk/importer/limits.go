package importer

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// isBusy reports whether one key's events may give a condition more values than it remembers.
func isBusy(records []record) bool {
	values := len(records)
	for i := range records {
		if _, list, found := strings.Cut(records[i].body, "["); found {
			values += strings.Count(list, ",") // each row of a list is a value
		}
	}
	return values > audience.OccurrencesMax
}

// inexactDefinitions holds, for each definition that became inexact, the first key for which it did.
type inexactDefinitions map[membership.AudienceKey]membership.UserKey

// describe returns the definitions as text, and one of the keys.
func (d inexactDefinitions) describe() (definitions string, example membership.UserKey) {
	const shown = 20
	keys := slices.Sorted(maps.Keys(d))
	var names []string
	for _, key := range keys[:min(len(keys), shown)] {
		names = append(names, string(key))
	}
	if len(keys) > shown {
		names = append(names, "...")
	}
	return strings.Join(names, ", "), d[keys[0]]
}

// checkLimits warns of the definitions that the import, or else its repetition, makes inexact. Only the conditions
// know what they remember, so it applies the messages of each busy key to an empty state.
func (b *Batch) checkLimits(cutoffs []byte) (warnings []Warning, err error) {
	once, twice := inexactDefinitions{}, inexactDefinitions{}
	evaluator := rules.NewEvaluator()
	for part, busy := range b.survey.busy {
		if !busy {
			continue
		}
		err := b.eachKey(part, func(records []record) error {
			if !isBusy(records) {
				return nil
			}
			t := trial{evaluator: evaluator, set: b.history.Rules(), now: b.now, found: once}
			if err := b.messagesOf(part, records, cutoffs, t.apply); err != nil || len(records) <= rules.ImportedMax {
				return err
			}
			t.found = twice
			return b.messagesOf(part, records, cutoffs, t.apply)
		})
		if err != nil {
			return nil, err
		}
	}
	for key := range once {
		delete(twice, key)
	}
	if len(once) > 0 {
		definitions, example := once.describe()
		warnings = append(warnings, Warning{"inexact", fmt.Sprintf(
			"%s will be inexact: keys such as %q have more events than a condition remembers, so the oldest will not count; "+
				"see docs/reference/limits.md#large-counts-and-sums", definitions, example)})
	}
	if len(twice) > 0 {
		definitions, example := twice.describe()
		warnings = append(warnings, Warning{"many_events", fmt.Sprintf(
			"%s will recognize only the newest %d imported events of keys such as %q: "+
				"older ones count, but importing their period again adds none and marks the result inexact",
			definitions, rules.ImportedMax, example)})
	}
	return warnings, nil
}

// trial is the state of one key that gets nothing but an import.
type trial struct {
	evaluator *rules.Evaluator
	set       *rules.RuleSet
	now       int64
	state     rules.State
	ledger    *rules.ImportLedger
	found     inexactDefinitions
}

func (t *trial) apply(m message) error {
	event, err := t.set.DecodeEvent(m.payload, membership.JSON)
	if err != nil {
		return fmt.Errorf("try the import of %q: %w", m.key, err)
	}
	e := t.evaluator
	e.Begin(&t.state, m.key, t.set, 0) // imports affect no session
	e.At(t.now)
	e.SetLedger(t.ledger)
	im := e.Import(event.Import)
	for _, ok := im.Next(); ok; _, ok = im.Next() {
		im.Count()
	}
	if im.End() != nil {
		e.Rollback()
		return nil //nolint:nilerr // a node will reject the message too, and report that
	}
	e.Evaluate()
	t.ledger = e.Ledger()
	for _, definition := range e.Inexact() {
		if _, known := t.found[definition]; !known {
			t.found[definition] = membership.UserKey(strings.Clone(string(m.key)))
		}
	}
	return nil
}
