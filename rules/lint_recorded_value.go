package rules

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// samplesMax is how many sample values a finding shows.
const samplesMax = 5

// valueCheck collects evidence about a value that a condition compares.
type valueCheck struct {
	of           *audience.Comparison
	what         string // precedes its path in messages
	compare      comparison
	needs        string        // the requirement, for messages
	reads        bool          // some operator needs a number or a date
	paths        []checkedPath // the value is at one of them
	taken        int           // messages checked
	found        int           // how often there was a value
	uncomparable int           // how often it could not be compared
	held         bool
	anyValue     bool    // every value sets held
	listed       bool    // some value was a list
	failed       samples // values that did not satisfy it
	badSamples   samples // values that could not be compared

	lookups *lookupCheck // nil unless it reads the rows of a model
}

// samples are distinct values, as text.
type samples struct {
	texts []string
	more  bool
}

// checkedPath is a path within a top-level member of an event or, if top is empty, within the traits.
type checkedPath struct {
	top, rest string
	row       *rowPath // set if it reads a model
}

// newCheckedPath splits a path as written in where.
func newCheckedPath(path string) checkedPath {
	if top, rest, ok := strings.Cut(path, "."); ok && (top == "context" || top == "traits") {
		return checkedPath{top: top, rest: rest}
	}
	return checkedPath{top: "properties", rest: path}
}

// gatewayRemedy says how a gateway can supply the path, or is empty if it cannot.
func (p checkedPath) gatewayRemedy() string {
	switch p.top + "." + p.rest {
	case "context.device.type", "context.browser.name", "context.browser.version", "context.os.name", "context.os.version":
		return "send it, or let the gateway derive it for later events: `usher keys update NAME --parse-user-agent`"
	case "context.location.country":
		return "send it, or name your proxy's header with the gateway's --country-header (on a node, --gateway-country-header)"
	default:
		return ""
	}
}

// in returns the value at the path in a message.
func (p checkedPath) in(body map[string]any) value {
	if p.row != nil {
		return p.inModel(body)
	}
	if p.top != "" {
		body, _ = body[p.top].(map[string]any)
	}
	return lookup(body, p.rest)
}

// newValueCheck returns nil for a comparison that cannot be checked against one message.
func newValueCheck(of *audience.Comparison, what string, paths ...checkedPath) *valueCheck {
	plain := *of
	plain.Operators = slices.DeleteFunc(slices.Clone(of.Operators), func(o audience.Operator) bool { return o.Ref != "" })
	compare, err := prepareComparison(&plain)
	if err != nil {
		return nil
	}
	// Time alone may satisfy a relative date, and no message shows that a value is missing.
	held := compare.timed() || compare.holds(&value{}, 0)
	return &valueCheck{
		of: &plain, what: what, compare: compare, needs: plain.Needs(), paths: paths, held: held,
		reads: compare.uncomparable(&value{kind: textValue}),
	}
}

// newPropertyCheck checks the property that an aggregate reads. It must be a number for sum, avg, min and
// max, satisfy the comparison for first and last, and exist for distinct.
func newPropertyCheck(c *audience.Aggregate) *valueCheck {
	of := existenceOf(c.Place, c.Property)
	needs := ""
	switch c.Kind {
	case audience.Sum, audience.Avg, audience.Min, audience.Max:
		of.Operators = []audience.Operator{{Op: audience.OpGte, Operand: math.Inf(-1)}}
		needs = "as a number"
	case audience.First, audience.Last:
		of.Operators, of.IgnoreCase = c.Operators, c.IgnoreCase
		needs = of.Needs()
	}
	v := newValueCheck(of, "", newCheckedPath(c.Property))
	v.needs = needs
	return v
}

// enough reports whether further messages would add no evidence.
func (v *valueCheck) enough() bool {
	return v.held && (!v.reads || v.taken >= checkedEventsMax)
}

// take compares the value in a message.
func (v *valueCheck) take(body map[string]any, now int64) bool {
	v.taken++
	if v.lookups != nil {
		v.lookups.take(body)
	}
	holds := false
	for _, path := range v.paths {
		x := path.in(body)
		if x.kind != missingValue {
			v.found++
			v.listed = v.listed || x.kind == listValue
		}
		if v.compare.uncomparable(&x) && !x.blank() { // a blank stands for a missing value, and fails as one
			v.uncomparable++
			v.badSamples.add("", &x)
		}
		if v.compare.holds(&x, now) {
			holds = true
			continue
		}
		if x.kind != missingValue && !v.held {
			v.failed.add("", &x)
		}
	}
	v.held = v.held || holds || (v.anyValue && v.found > 0)
	return holds
}

func (s *samples) add(of string, x *value) {
	if s.more {
		return
	}
	text := of + audience.ClipWord(string(membership.AppendEncoded(nil, x.plain())))
	if slices.Contains(s.texts, text) {
		return
	}
	s.more = len(s.texts) == samplesMax
	if !s.more {
		s.texts = append(s.texts, text)
	}
}

func (s *samples) String() string {
	text := "recorded values: " + strings.Join(s.texts, ", ")
	if s.more {
		text += " and others"
	}
	return text
}

// uncomparableFinding reports that some values could not be compared. of names the event, or is empty for any
// event.
func (v *valueCheck) uncomparableFinding(of string) audience.Diagnostic {
	if of != "" {
		of = " of " + of
	}
	wanted := "numbers or dates"
	if v.compare.versioned() {
		wanted = "versions"
	}
	return audience.Diagnostic{
		Place:   v.of.Place,
		Message: fmt.Sprintf("%s%s%s: %d of %d recorded values cannot be compared because they are not %s", v.what, v.of.Path, of, v.uncomparable, v.found, wanted),
		Remedy:  v.badSamples.String(),
	}
}

// finding explains why no message satisfied the comparison. names are the members that were seen at the root
// of its path.
func (v *valueCheck) finding(of string, names []string) (audience.Diagnostic, bool) {
	if v.held {
		return audience.Diagnostic{}, false
	}
	if v.lookups != nil {
		if d, found := v.lookups.finding(of, names); found {
			return d, true
		}
	}
	d := audience.Diagnostic{Place: v.of.Place}
	if v.found > 0 {
		d.Message = fmt.Sprintf("no recorded %s has %s%s %s", of, v.what, v.of.Path, v.needs)
		d.Remedy = v.failed.String()
		return d, true
	}
	d.Message = fmt.Sprintf("no recorded %s has %s%s", of, v.what, v.of.Path)
	if v.lookups != nil {
		d.Remedy = fmt.Sprintf("the rows of model %s that they name have no value there", v.lookups.path.id.model)
		return d, true
	}
	for _, path := range v.paths {
		d.Remedy = path.gatewayRemedy()
		if d.Remedy != "" {
			return d, true
		}
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(v.of.Path, "context."), "traits."), ".")
	if !slices.Contains(names, name) {
		d.Nearest = audience.NearestWord(name, names)
	}
	switch {
	case d.Nearest != "":
	case len(names) == 0:
		d.Remedy = "send it, or check the name"
	default:
		d.Remedy = "recorded fields: " + strings.Join(names[:min(len(names), 2*samplesMax)], ", ")
	}
	return d, true
}
