package rules

import (
	"cmp"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

// ProfileMax bounds the attributes of a full profile, in bytes of JSON, so that it fits one
// NATS message.
const ProfileMax = 512 << 10

// valueScratch is the evaluator's scratch memory for values.
type valueScratch struct {
	serverTraits  bool                        // see Traits.carried
	publicTouched bool                        // see PublicTouched
	formulas      map[*expression]valueResult // results within one compute; inputs may be shared
	encoded       []byte
	fields        []sizedField
}

// compute returns a value at e.now.
func (e *Evaluator) compute(x *expression, serverTraits bool) valueResult {
	clear(e.valueScratch.formulas)
	e.valueScratch.serverTraits = serverTraits
	return e.evaluate(x)
}

func (e *Evaluator) evaluate(x *expression) valueResult {
	switch {
	case x.draft != nil:
		cond := &e.set.conds[x.source]
		y := cond.leaf.(valueSourceLeaf).yield(e, x.source)
		if cond.scoped {
			y.next = min(y.next, e.sessionEnd())
		}
		return y
	case x.rows != nil:
		return e.currentRows(x)
	case x.program == nil:
		return e.evaluate(x.inputs[0].value)
	}
	y, known := e.valueScratch.formulas[x]
	if !known {
		y = e.formula(x)
		if e.valueScratch.formulas == nil {
			e.valueScratch.formulas = make(map[*expression]valueResult)
		}
		e.valueScratch.formulas[x] = y
	}
	return y
}

// settleValues replaces the value sources among the touched conditions with the conditions that read them.
func (e *Evaluator) settleValues() {
	for _, c := range e.touched { // the readers appended here are not sources
		if use := e.set.conds[c].value; use != nil {
			e.valueScratch.publicTouched = e.valueScratch.publicTouched || use.public
			e.touchAll(use.readers)
		}
	}
	st, conds := e.state, e.touched[:0]
	for _, c := range e.touched {
		if e.set.conds[c].value == nil {
			conds = append(conds, c)
			continue
		}
		e.isTouched[c] = false
		if i, ok := st.search(c); ok && st.retainsNothing(i) {
			st.records = slices.Delete(st.records, i, i+1)
		}
	}
	e.touched = conds
}

func (e *Evaluator) touchAll(conds []condIndex) {
	for _, c := range conds {
		e.touch(c)
	}
}

// PublicTouched reports whether the step since [Evaluator.Begin] may have changed a public
// attribute.
func (e *Evaluator) PublicTouched() bool { return e.valueScratch.publicTouched }

// Carry puts the audience's carried fields into the transition of a change. Call it before the state changes
// again.
func (e *Evaluator) Carry(t *membership.Transition, c *Change) {
	if c.gone || len(c.Audience.Carry) == 0 {
		return
	}
	var out collected
	for _, f := range e.set.values.carry[c.Audience.Audience] {
		if c.Kind == membership.Entered || f.OnExit {
			out.add(f.Name, e.compute(f.value, !f.FromPages))
		}
	}
	t.Omitted = e.fit(out.values, membership.CarriedMax)
	t.Inexact = out.inexact
	if len(out.values) > 0 {
		t.Data = out.values
	}
}

// Attributes returns the current user's attributes, or only the public ones, at the evaluator's time. The
// caller fills in the position.
func (e *Evaluator) Attributes(publicOnly bool) membership.Attributes {
	out := collected{values: membership.Values{}, next: membership.Never}
	for _, a := range e.set.attributes() {
		if a.scope == e.scope && (a.public || !publicOnly) {
			out.add(a.name, e.compute(a.value, false))
		}
	}
	limit := ProfileMax
	if publicOnly {
		limit = membership.DataMax
	}
	attributes := e.attributesOf(&out)
	attributes.Omitted = e.fit(out.values, limit)
	return attributes
}

// AppendPublic is [Evaluator.Attributes] of the public ones, but appends their values as a JSON
// object. It runs for most events, so it builds no map, and encodes a large value only once.
func (e *Evaluator) AppendPublic(dst []byte) ([]byte, membership.Attributes) {
	out := collected{next: membership.Never}
	fields := e.valueScratch.fields[:0]
	from := len(dst)
	for _, a := range e.set.attributes() {
		if !a.public || a.scope != e.scope {
			continue
		}
		y := e.compute(a.value, false)
		out.note(a.name, y)
		if y.value == nil {
			continue
		}
		f := sizedField{name: a.name, from: len(dst)}
		dst = append(append(append(dst, `,"`...), a.name...), `":`...) // names need no escapes
		dst, f.size = e.appendPublicValue(dst, a, y.value)
		f.to = len(dst)
		fields = append(fields, f)
	}
	e.valueScratch.fields = fields
	attributes := e.attributesOf(&out)
	attributes.Omitted = surplus(fields, membership.DataMax)
	if attributes.Omitted != nil {
		all := dst
		dst = dst[:from]
		for _, f := range fields {
			if _, omitted := slices.BinarySearch(attributes.Omitted, f.name); !omitted {
				dst = append(dst, all[f.from:f.to]...)
			}
		}
	}
	if len(dst) == from {
		return append(dst, "{}"...), attributes
	}
	dst[from] = '{' // for the first comma
	return append(dst, '}'), attributes
}

func (e *Evaluator) attributesOf(c *collected) membership.Attributes {
	a := membership.Attributes{Key: e.key, Values: c.values, Inexact: c.inexact, At: time.UnixMilli(e.now).UTC()}
	if c.next <= membership.TimeMax {
		expires := time.UnixMilli(c.next).UTC()
		a.ExpiresAt = &expires
	}
	return a
}

// collected holds the values of several fields, which are added in name order.
type collected struct {
	values  membership.Values
	inexact []string
	next    int64
}

// note records a field's expiry and exactness, but not its value.
func (c *collected) note(name string, y valueResult) {
	c.next = min(c.next, y.next)
	if y.inexact {
		c.inexact = append(c.inexact, name)
	}
}

func (c *collected) add(name string, y valueResult) {
	c.note(name, y)
	if y.value == nil {
		return
	}
	if c.values == nil {
		c.values = membership.Values{}
	}
	c.values[name] = y.value
}

// sizedField is a field with the size of its value's JSON.
type sizedField struct {
	name     string
	size     int
	from, to int // where AppendPublic has written it
}

// fit deletes the [surplus] of some values, and returns it.
func (e *Evaluator) fit(values membership.Values, limit int) (omitted []string) {
	fields := make([]sizedField, 0, 16)
	for name, v := range values { // surplus sorts them
		e.valueScratch.encoded = membership.AppendValue(e.valueScratch.encoded[:0], v)
		fields = append(fields, sizedField{name: name, size: len(e.valueScratch.encoded)})
	}
	omitted = surplus(fields, limit)
	for _, name := range omitted {
		delete(values, name)
	}
	return omitted
}

// surplus returns the sorted names of the fields to drop, the largest first and then by name, so
// that the JSON of the rest has at most limit bytes.
func surplus(fields []sizedField, limit int) (omitted []string) {
	const punctuation = len(`"":,`) // names need no escapes
	total := len("{}") - len(",")
	for _, f := range fields {
		total += len(f.name) + punctuation + f.size
	}
	if total <= limit {
		return nil
	}
	fields = slices.Clone(fields)
	slices.SortFunc(fields, func(a, b sizedField) int { return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.name, b.name)) })
	for ; total > limit; fields = fields[1:] {
		omitted = append(omitted, fields[0].name)
		total -= len(fields[0].name) + punctuation + fields[0].size
	}
	slices.Sort(omitted)
	return omitted
}
