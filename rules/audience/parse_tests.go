package audience

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// TestStart is the instant of 0s in a test block without start: the first
// millisecond of 2026, UTC, in Unix milliseconds.
const TestStart int64 = 1_767_225_600_000

func (p *parser) test(n *parserNode) Test {
	t := Test{Place: n.Place, Start: TestStart}
	m, ok := p.mappingOf(n, "a test", "name", "start", "traits", "held_out", "timeline", "expect")
	if !ok {
		return t
	}
	p.needs(m, "a test", "timeline", "expect")
	t.Name, _ = p.str(m.get("name"), "name")
	if start := m.get("start"); start != nil {
		t.Start = p.instant(start, "start").UnixMilli()
	}
	t.Traits = p.object(m.get("traits"), "traits")
	t.HeldOut = p.boolean(m.get("held_out"), "held_out")
	t.Timeline = p.timeline(m.get("timeline"), t.Start)
	p.expectations(&t, m.get("expect"))
	return t
}

// object reads a mapping of plain values.
func (p *parser) object(n *parserNode, what string) map[string]any {
	if _, ok := p.mapping(n, what); !ok {
		return nil
	}
	p.distinctDeep(n)
	object, _ := n.plain().(map[string]any)
	return object
}

// distinctDeep reports duplicate keys in mappings below n.
func (p *parser) distinctDeep(n *parserNode) {
	for _, item := range n.items {
		p.distinctDeep(item)
	}
	for _, f := range n.fields {
		if f.value.kind == parserMap {
			p.distinct(f.value.fields)
		}
		p.distinctDeep(f.value)
	}
}

func (p *parser) timeline(n *parserNode, start int64) []TestInput {
	if !p.is(n, parserList, "timeline", "a list") {
		return nil
	}
	var inputs []TestInput
	last := Millis(0)
	for i, item := range n.items {
		in := p.testInput(item, start, i == len(n.items)-1)
		if in.At < last {
			p.report(item.Place, fmt.Sprintf("the timeline goes backwards, from %s to %s", last, in.At), "list the lines in ingestion order; give a late event a timestamp")
		}
		last = max(last, in.At)
		inputs = append(inputs, in)
	}
	return inputs
}

// testFields are the fields of an event that may stand in a timeline.
func testFields() []string {
	return []string{"properties", "traits", "context", "timestamp", "messageId", "userId", "anonymousId", "previousId", "groupId"}
}

// testInput reads one line of a timeline that begins at start. The last one may be a wait, with only at.
func (p *parser) testInput(n *parserNode, start int64, isLast bool) TestInput {
	in := TestInput{Place: n.Place}
	m, ok := p.mapping(n, "a line of the timeline")
	if !ok {
		return in
	}
	calls := append([]string{"event"}, CallTypes()...)
	fields := testFields()
	p.needs(m, "a line of the timeline", "at")
	in.At, _ = p.span(m.get("at"), "at")
	if rows := m.get("rows"); rows != nil {
		p.only(m, "a line with rows", []string{"at", "rows"})
		in.Call, in.Event = "rows", map[string]any{"rows": p.testRows(rows)}
		return in
	}
	p.only(m, "a line of the timeline", slices.Concat([]string{"at"}, calls, fields, []string{"rows"}))
	in.Event = map[string]any{}
	var written string // the call's word
	for _, f := range m.fields {
		switch {
		case slices.Contains(calls, f.name) && in.Call != "":
			p.report(f.Place, fmt.Sprintf("two calls in one line: %s and %s", written, f.name), "write two lines")
		case slices.Contains(calls, f.name):
			in.Call, written = f.name, f.name
			p.testCall(&in, f)
		case slices.Contains(fields, f.name):
			p.testField(&in, f, start)
		}
	}
	if isWait := isLast && len(m.fields) == 1 && m.get("at") != nil; !isWait {
		p.checkTestInput(&in, m)
	}
	return in
}

// testRows reads the rows of a load, by model and id.
func (p *parser) testRows(n *parserNode) map[string]any {
	for _, model := range n.fields {
		if !p.is(model.value, parserMap, "the rows of "+ClipWord(model.name), "a mapping from ids to rows") {
			continue
		}
		for _, row := range model.value.fields {
			if row.value.kind != parserNull {
				p.is(row.value, parserMap, "row "+ClipWord(row.name), "a mapping of columns, or null")
			}
		}
	}
	return p.object(n, "rows")
}

// testCall reads the value beside a call's word.
func (p *parser) testCall(in *TestInput, f parserField) {
	switch f.name {
	case "event", "track":
		in.Call = "track"
		in.Name, _ = p.str(f.value, "the event's name")
	case "page", "screen":
		if f.value.kind != parserNull {
			in.Name, _ = p.str(f.value, "the "+f.name+"'s name")
		}
	default:
		if f.value.kind != parserNull && p.object(f.value, f.name) != nil {
			in.Event["traits"] = f.value.plain()
		}
	}
}

// testField reads a field of the event. A timestamp may be a duration, as at is:
// the time since the start.
func (p *parser) testField(in *TestInput, f parserField, start int64) {
	switch f.name {
	case "properties", "traits", "context":
		if f.name == "traits" && in.Event["traits"] != nil {
			p.report(f.Place, "traits appear twice in this line", "keep one")
		}
		in.Event[f.name] = p.object(f.value, f.name)
	default:
		text, _ := p.str(f.value, f.name)
		if since, err := ParseDuration(text); f.name == "timestamp" && err == nil {
			text = time.UnixMilli(start + int64(since)).UTC().Format(time.RFC3339Nano)
		}
		in.Event[f.name] = text
	}
}

// checkTestInput marks a line with only traits as a trait update, and rejects a line that has neither traits
// nor a call.
func (p *parser) checkTestInput(in *TestInput, m parserMapping) {
	switch {
	case in.Call != "":
	case m.get("traits") == nil:
		if !misspelt(m) {
			p.report(m.Place, "the line is neither an event nor a trait update", "give it one of event, page, screen, identify, group, alias and traits; only the last line can be a wait")
		}
	default:
		in.Call = "traits"
		for _, f := range m.fields {
			if slices.Contains([]string{"properties", "context", "messageId"}, f.name) {
				p.report(f.Place, fmt.Sprintf("a trait update has no %s", f.name), "for an event write identify: and the traits")
			}
		}
	}
}

// misspelt reports whether a line without a call has an unknown key. That key is already reported, and was
// probably meant as the call.
func misspelt(m parserMapping) bool {
	fields := append(testFields(), "at")
	return slices.ContainsFunc(m.fields, func(f parserField) bool { return !slices.Contains(fields, f.name) })
}

func (p *parser) expectations(t *Test, n *parserNode) {
	if !p.is(n, parserList, "expect", "a list") {
		return
	}
	for _, item := range n.items {
		switch line := (parserMapping{fields: item.fields}); {
		case line.get("attributes") != nil:
			t.Attributes = append(t.Attributes, p.expectedAttributes(item))
		case line.get("converted") != nil:
			t.Conversions = append(t.Conversions, p.expectedConversion(item))
		default:
			t.Expect = append(t.Expect, p.expectation(item))
		}
	}
}

func (p *parser) expectedAttributes(n *parserNode) TestAttributes {
	m, _ := p.mapping(n, "a line of expect")
	p.only(m, "a line with attributes", []string{"at", "key", "attributes"})
	a := TestAttributes{Place: n.Place, Key: p.expectedKey(m), Values: p.object(m.get("attributes"), "attributes")}
	p.needs(m, "a line of expect", "at")
	a.At, _ = p.span(m.get("at"), "at")
	return a
}

// expectedKey reads the optional key of a line of expect.
func (p *parser) expectedKey(m parserMapping) membership.UserKey {
	key, _ := p.str(m.get("key"), "key")
	return membership.UserKey(key)
}

func (p *parser) expectation(n *parserNode) TestExpectation {
	e := TestExpectation{Place: n.Place}
	m, ok := p.mappingOf(n, "a line of expect", "at", "key", "entered", "exited", "data", "attributes", "converted")
	if !ok {
		return e
	}
	e.Key = p.expectedKey(m)
	if data := m.get("data"); data != nil {
		e.Data = canonicalText(p.object(data, "data"))
	}
	p.needs(m, "a line of expect", "at")
	e.At, _ = p.span(m.get("at"), "at")
	entered, exited := m.get("entered"), m.get("exited")
	if (entered == nil) == (exited == nil) {
		p.report(n.Place, "a line of expect is either entered or exited", "write entered: true or exited: true")
		return e
	}
	word := cmp.Or(entered, exited)
	e.Entered = entered != nil
	if !p.boolean(word, "the expectation") && word.kind == parserBool {
		p.report(word.Place, "entered and exited must be true", "remove the line; any unexpected transition fails the test")
	}
	return e
}
