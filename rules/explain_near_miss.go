package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// LoggedEvent is an event with its position in a log. At is its ingestion time, in Unix milliseconds.
type LoggedEvent struct {
	Event     *Event
	Partition int
	Sequence  uint64
	At        int64
}

// AddNearMisses sets [membership.Explained.NearMiss] in an explanation that was made under this rule set. read returns
// the key's events, the last received first. It is called at most once, and only if a condition could have a near miss.
func (rs *RuleSet) AddNearMisses(x *membership.Explanation, read func() []LoggedEvent) {
	definition, ok := rs.defs[x.Audience]
	if !ok {
		return
	}
	f := &missFinder{empty: NewEvaluator(), checks: newSecondReading(nil, rs)}
	f.empty.Begin(&State{}, x.Key, rs, 0)
	f.walk(definition.When, &x.When)
	if len(f.searches) == 0 {
		return
	}
	for _, logged := range read() {
		body := lazyObject(logged.Event.body)
		f.searches = slices.DeleteFunc(f.searches, func(s *missSearch) bool { return f.take(s, logged, body) })
	}
}

// missFinder finds the near misses of one explanation, with the checks that lint a definition against recorded events.
type missFinder struct {
	empty    *Evaluator // of the key without any data
	checks   *Sightings
	searches []*missSearch // those that have not ended
}

// missSearch is the search for one condition's near miss.
type missSearch struct {
	explained *membership.Explained
	check     *matchCheck
	formula   string                     // of an aggregate
	after     *membership.ExplainedEvent // of a sequence's previous step, or nil
	passed    int                        // events that have satisfied the filters
}

// walk visits a condition together with its explanation, which [explainer.explain] has given the same shape.
func (f *missFinder) walk(c audience.Condition, x *membership.Explained) {
	if x.True && (x.Group == "any" || x.Group == "at_least") {
		return // the other alternatives do not matter
	}
	inner := c.Inner()
	switch c := c.(type) {
	case *audience.Count, *audience.Aggregate, *audience.Sequence:
		if x.Unknown == "" && x.True == f.empty.set.conds[f.empty.index(c)].emptyResult {
			f.begin(c, x)
		}
	case *audience.Membership:
		if c.NotMember {
			inner = []audience.Condition{&audience.Membership{Audience: c.Audience}}
		} else if referenced, ok := f.empty.set.defs[c.Audience]; ok {
			inner = []audience.Condition{referenced.When}
		}
	}
	for i := range min(len(inner), len(x.Of)) {
		f.walk(inner[i], &x.Of[i])
	}
}

// begin adds a search for a condition, unless it takes every event of its name, and that is no path.
func (f *missFinder) begin(c audience.Condition, x *membership.Explained) {
	s := &missSearch{explained: x}
	step := max(0, slices.IndexFunc(x.Steps, func(s membership.ExplainedStep) bool { return s.Waits }))
	if step > 0 {
		s.after = x.Steps[step-1].Event
	}
	s.check = f.checks.want(c.Events()[step], nil)
	switch c := c.(type) {
	case *audience.Count:
		s.check.wantKey(c.Per)
	case *audience.Aggregate:
		s.check.wantKey(c.Per)
		s.formula = c.Formula
		read := *c
		if c.Kind == audience.First || c.Kind == audience.Last {
			read.Kind = audience.Distinct // any value counts, whether or not it satisfies the condition
		}
		f.checks.aggregated(s.check, &read)
	}
	if s.check.filters() || namesPath(s.check.match) {
		f.searches = append(f.searches, s)
	}
}

// take checks the next older event, and reports whether the search has ended.
func (f *missFinder) take(s *missSearch, logged LoggedEvent, body func() map[string]any) (ended bool) {
	ev := logged.Event
	occurred := min(ev.Timestamp, logged.At)
	if s.after != nil && s.after.Partition == logged.Partition && s.after.Sequence == logged.Sequence {
		return true
	}
	tooEarly := s.after != nil && occurred < s.after.Occurred
	var miss *membership.NearMiss
	if !s.check.selects(eventName{ev.Call, ev.Name}) {
		miss = missedPage(s.check.match, ev)
		if miss == nil {
			return false
		}
	}
	if tooEarly {
		return false
	}
	if miss == nil {
		miss = f.failedFilter(s, ev, occurred, body())
	}
	if miss == nil {
		// Once an event passes and still does not count, the filters are not the reason.
		s.passed++
		return s.passed > s.explained.EventsFound
	}
	miss.Event = membership.ExplainedEvent{
		Partition: logged.Partition, Sequence: logged.Sequence, At: logged.At, Occurred: occurred,
		Name: clipShown(cmp.Or(ev.Name, audience.CallTypes()[ev.Call])), MessageID: clipShown(ev.MessageID),
	}
	s.explained.NearMiss = miss
	return true
}

// failedFilter is [missSearch.failedFilter] with the rows under which an event was decoded.
func (f *missFinder) failedFilter(s *missSearch, ev *Event, occurred int64, body map[string]any) *membership.NearMiss {
	if models := f.checks.models; models != nil {
		models.rows, models.mayBeLater = ev.from.rows, ev.from == models.set
	}
	f.checks.vars.reset(ev, occurred)
	return s.failedFilter(body, &f.checks.vars)
}

// failedFilter describes the first filter that an event fails, or returns nil.
func (s *missSearch) failedFilter(body map[string]any, vars *celVars) *membership.NearMiss {
	check := s.check
	for _, v := range check.where {
		if !v.take(body, vars.at) {
			return v.nearMiss(body, vars.at)
		}
	}
	switch {
	case check.cel != nil && !check.evaluateCEL(body, vars):
		return expressionMiss(check.match.CEL, check.cel.paths, body)
	case check.property != nil && !check.property.take(body, vars.at):
		return check.property.nearMiss(body, vars.at)
	case check.formula != nil && !check.formula.take(body, vars, true):
		return expressionMiss(s.formula, check.formula.paths, body)
	}
	return nil
}

// nearMiss describes an event that has failed the comparison.
func (v *valueCheck) nearMiss(body map[string]any, at int64) *membership.NearMiss {
	path := v.paths[0]
	x := path.in(body)
	miss := &membership.NearMiss{
		Filter: clipShown(strings.TrimSpace(v.of.Path + " " + v.needs)), Found: describeFound(v.of.Path, &x),
		Hint: path.misplaced(body),
	}
	reading := newComparisonReading(v.of, site{}, "")
	if spelled := newSpellingReader(reading, nil); spelled != nil && spelled.means(&x, at) {
		miss.Hint = "texts are compared exactly: list both spellings"
	}
	anyCase := *v.of
	anyCase.IgnoreCase = true
	if compare, err := prepareComparison(&anyCase); err == nil && compare.holds(&x, at) {
		miss.Hint = "case matters without ci: true"
	}
	if path.row != nil {
		path.row.explainMiss(miss, body)
	}
	return miss
}

// expressionMiss describes an event by the values at the paths that an expression reads.
func expressionMiss(expression string, paths []string, body map[string]any) *membership.NearMiss {
	miss := &membership.NearMiss{Filter: clipShown(expression)}
	var found []string
	for _, path := range paths {
		x := stepwise(body, strings.Split(path, "."))
		found = append(found, describeFound(path, &x))
		top, rest, _ := strings.Cut(path, ".")
		miss.Hint = cmp.Or(miss.Hint, checkedPath{top: top, rest: rest}.misplaced(body))
	}
	miss.Found = cmp.Or(clipShown(strings.Join(found, ", ")), "the event does not satisfy it")
	return miss
}

// misplaced returns a hint if an event has a value at its top level instead of at the path.
func (p checkedPath) misplaced(body map[string]any) string {
	envelope := []string{"type", "event", "timestamp", "userId", "anonymousId", "messageId", "properties"}
	root, _, _ := strings.Cut(p.rest, ".")
	outside := lookup(body, p.rest)
	if p.in(body).kind != missingValue || outside.kind == missingValue || slices.Contains(envelope, root) {
		return ""
	}
	return fmt.Sprintf("%s outside %s: send it inside", describeFound(p.rest, &outside), p.top)
}

func describeFound(path string, x *value) string {
	if x.kind == missingValue {
		return path + " is missing"
	}
	return path + " is " + clipShown(string(membership.AppendEncoded(nil, x.plain())))
}

// shownMax bounds the characters of a filter or a recorded value in a message. Most URLs fit.
const shownMax = 200

func clipShown(text string) string {
	clipped := fmt.Sprintf("%.*s", shownMax, text)
	if len(clipped) < len(text) {
		clipped += "..."
	}
	return clipped
}
