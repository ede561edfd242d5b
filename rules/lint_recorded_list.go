package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/internal/base/textlist"
	"github.com/usher-audiences/usher/rules/audience"
)

// listReader takes a trait such as "vip, wholesale" for a list, where a condition looks for an item.
type listReader struct {
	c    *comparisonReading
	kind string // the column type that splits the misread texts
	// hasLists is set once the trait is recorded as a list. The log keeps the texts from before that correction.
	hasLists bool
}

// newListReader returns nil unless the comparison expects a trait to be a list.
func newListReader(c *comparisonReading) reader {
	ofTrait := len(c.paths) > 0 && c.paths[0].top == ""
	expectsList := func(o audience.Operator) bool { return textlist.IsExpected(c.field, string(o.Op)) }
	namesWholeText := func(o audience.Operator) bool {
		return slices.ContainsFunc(textOperands(&o), func(text string) bool { return textlist.TypeOf(text) != "" })
	}
	if !ofTrait || !slices.ContainsFunc(c.of.Operators, expectsList) || slices.ContainsFunc(c.of.Operators, namesWholeText) {
		return nil
	}
	return &listReader{c: c}
}

func (r *listReader) means(x *value, now int64) bool {
	kind := textlist.TypeOf(x.text)
	if x.kind != textValue || kind == "" {
		return r.c.written.holds(x, now)
	}
	items := valueOf(plainList(textlist.Split(x.text, kind)))
	return r.c.written.holds(&items, now)
}

func (r *listReader) observe(x *value, written, meant bool, _ int64) {
	r.hasLists = r.hasLists || x.kind == listValue
	if written != meant && r.kind != textlist.Quoted { // that type also splits plain texts
		r.kind = textlist.TypeOf(x.text)
	}
}

func (r *listReader) advise(m *misreading) bool {
	m.markable = false
	m.advice = "send a list instead of one text"
	m.details = append(m.details, fmt.Sprintf("a sync splits the column with --column-type %s=%s, or types: {%[1]s: %[2]s}", r.c.field, r.kind))
	m.details = append(m.details, textlist.FormulaCaveat, textlist.UpgradeCaveat(r.kind))
	return !r.hasLists
}
