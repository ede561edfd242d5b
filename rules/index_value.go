package rules

import "github.com/usher-audiences/usher/rules/audience"

// valueIndex maps scalar values to the items that require them. Scalars that may compare equal share a key:
// numeric text is indexed as its number, and a boolean as 1 or 0. So a lookup may have false positives ("7.0"
// finds an item that requires the text "7"), but it misses nothing, and one scalar finds no item twice.
type valueIndex[T any] struct {
	texts   map[string]T
	numbers map[float64]T
}

// keys returns the index keys of which a value must have one to satisfy the comparison. It returns nil if the
// comparison cannot be indexed.
func (c comparison) keys() []value {
	for i := range c {
		p := &c[i]
		switch {
		case p.mode != caseExact:
		case p.op == audience.OpEq:
			return []value{indexed(&p.operand)}
		case p.op == audience.OpIn:
			var keys []value
			seen := make(map[value]bool, len(p.list)) // lists may be long
			for j := range p.list {
				key := indexed(&p.list[j])
				if !seen[key] {
					seen[key] = true
					keys = append(keys, key)
				}
			}
			return keys
		}
	}
	return nil
}

// indexed returns a scalar's index key.
func indexed(v *value) value {
	if n, ok := v.indexNumber(); ok {
		return value{kind: numberValue, number: n}
	}
	return value{kind: v.kind, truth: v.truth, text: v.text}
}

// add updates the items under each of the keys of a comparison.
func (vi *valueIndex[T]) add(keys []value, update func(items T) T) {
	if vi.texts == nil {
		vi.texts, vi.numbers = make(map[string]T), make(map[float64]T)
	}
	for i := range keys {
		if k := &keys[i]; k.kind == numberValue {
			vi.numbers[k.number] = update(vi.numbers[k.number])
		} else {
			vi.texts[k.text] = update(vi.texts[k.text])
		}
	}
}

// find returns the items that a scalar could satisfy.
func (vi *valueIndex[T]) find(v *value) (items T) {
	if n, ok := v.indexNumber(); ok {
		return vi.numbers[n]
	}
	if v.kind == textValue {
		return vi.texts[v.text]
	}
	return items
}

// indexNumber returns the number under which a numeric or boolean scalar is indexed.
func (v *value) indexNumber() (float64, bool) {
	if n, ok := v.asNumber(); ok {
		return n, true
	}
	truth, ok := v.booleanWord()
	if truth {
		return 1, ok
	}
	return 0, ok
}

// match appends the matchers that the event satisfies, among those indexed by a member of its value.
func (k *matchersByValue) match(e *Evaluator, now int64, out []*matcher) []*matcher {
	v := e.eventValue(k.path.slot)
	if v.kind != listValue {
		if c := k.by.find(v); c != nil {
			out = c.match(e, now, out)
		}
		return out
	}
	// Several members may lead to one matcher.
	if e.tried == nil {
		e.tried = make(map[any]struct{})
	}
	v.each(func(member *value) {
		if c := k.by.find(member); c != nil && e.try(c) {
			c.each(func(m *matcher) {
				if e.try(m) && m.matches(e, now) {
					out = append(out, m)
				}
			})
		}
	})
	clear(e.tried)
	return out
}

// try reports whether x, a pointer, is tried for the first time.
func (e *Evaluator) try(x any) bool {
	_, again := e.tried[x]
	e.tried[x] = struct{}{}
	return !again
}

// each calls f with every matcher.
func (c *candidates) each(f func(*matcher)) {
	for _, m := range c.plain {
		f(m)
	}
	for i := range c.bounded {
		for _, list := range [...][]boundedMatcher{c.bounded[i].lower, c.bounded[i].upper} {
			for j := range list {
				f(list[j].matcher)
			}
		}
	}
}

// valueLeaf is a leaf that compares a value set by messages.
type valueLeaf interface {
	onDemandLeaf
	comparison() comparison
}

// valuePath holds the conditions that compare the value at one path. Those that require certain values are
// indexed by value, and the others are listed.
type valuePath struct {
	all   []condIndex
	plain []condIndex
	keyed valueIndex[[]condIndex]
}

func (p *valuePath) add(c condIndex, l valueLeaf) {
	p.all = append(p.all, c)
	if keys := l.comparison().keys(); len(keys) > 0 && !l.timed() {
		p.keyed.add(keys, func(conds []condIndex) []condIndex { return append(conds, c) })
	} else {
		p.plain = append(p.plain, c)
	}
}

// changed touches the conditions whose result may change with the value.
func (p *valuePath) changed(e *Evaluator, before, after *value) {
	if before.equal(after) {
		return
	}
	e.touchAll(p.plain)
	for _, v := range [...]*value{before, after} {
		v.each(func(member *value) {
			e.touchAll(p.keyed.find(member))
		})
	}
}
