package sdkevent

import (
	"bytes"
	"slices"
)

// editable is a JSON value that is scanned once, however often its members are then read and set, and written once.
//
// Edits are only collected. For example, after set("ip", nil) and set("os", `{}`), the text { "os": null, "ip": "a", "n": 1 }
// is unchanged, and is written as {"n":1,"os":{}}. Without an edit, the text is written as it was sent, even if it is
// no object. With one, anything but an object counts as an empty object.
//
// A copy of an editable does not see the later edits of the original, so it can restore the earlier state.
type editable struct {
	text  []byte // nil if the value is absent
	spans []span // the members of text, in order
	edits []edit // only ever appended to
}

// span locates a member in a text. Its name excludes the quotes. Offsets are a third of the size of slices, which
// matters for a request that has nothing but tiny members.
type span struct{ nameFrom, nameTo, valueFrom, valueTo uint32 }

// newSpan locates a member by the offsets at which its name and its value end.
func newSpan(name []byte, nameTo int, value []byte, valueTo int) span {
	return span{
		nameFrom: uint32(nameTo - len(name)), nameTo: uint32(nameTo),
		valueFrom: uint32(valueTo - len(value)), valueTo: uint32(valueTo),
	}
}

// edit replaces all earlier members of its name with one at the object's end, or with none if the value is nil.
type edit struct{ name, value []byte }

// The initial capacities, which suit the context of a browser's event.
const (
	usualMembers = 16
	usualEdits   = 4
)

// editable reads the next value, and notes where its members are.
func (s *scanner) editable() (editable, error) {
	if s.d.PeekKind() != '{' {
		value, err := s.value()
		return editable{text: unlessAbsent(value)}, err
	}
	start := s.offset() + bytes.IndexByte(s.body[s.offset():], '{')
	spans := make([]span, 0, usualMembers)
	err := s.object(func(name []byte) error {
		nameTo := s.offset() - start - len(`"`)
		value, err := s.value()
		if err == nil {
			spans = append(spans, newSpan(name, nameTo, value, s.offset()-start))
		}
		return err
	})
	end := s.offset()
	return editable{text: s.body[start:end:end], spans: spans}, err
}

// newEditable scans a value that is known to be valid, or is nil.
func newEditable(value []byte) editable {
	if value == nil {
		return editable{}
	}
	var s scanner
	s.reset(finite(value), value)
	o, _ := s.editable() // it is valid
	return o
}

// with returns an object in which a member has another value.
func with(original []byte, name string, value []byte) []byte {
	o := newEditable(original)
	o.set(name, value)
	return o.json()
}

func (o *editable) member(at span) (name, value []byte) {
	return o.text[at.nameFrom:at.nameTo], o.text[at.valueFrom:at.valueTo:at.valueTo]
}

// get is [lookup] for the edited value.
func (o *editable) get(name string, below ...string) []byte {
	for _, e := range slices.Backward(o.edits) {
		if string(e.name) == name {
			return lookup(e.value, below...)
		}
	}
	for _, at := range slices.Backward(o.spans) {
		if written, value := o.member(at); string(written) == name {
			return lookup(value, below...)
		}
	}
	return nil
}

// set gives a member another value; nil removes the member.
func (o *editable) set(name string, value []byte) {
	if o.edits == nil {
		o.edits = make([]edit, 0, usualEdits)
	}
	o.edits = append(o.edits, edit{name: []byte(name), value: value})
}

// each is [eachMember] for the edited value.
func (o *editable) each(visit func(name, value []byte)) {
	for _, at := range o.spans {
		if name, value := o.member(at); !replaces(o.edits, name) {
			visit(name, value)
		}
	}
	for i, e := range o.edits {
		if e.value != nil && !replaces(o.edits[i+1:], e.name) {
			visit(e.name, e.value)
		}
	}
}

func replaces(edits []edit, name []byte) bool {
	return slices.ContainsFunc(edits, func(e edit) bool { return bytes.Equal(e.name, name) })
}

// contains reports whether a text occurs in the name or the value of a member.
func (o *editable) contains(text []byte) (found bool) {
	o.each(func(name, value []byte) { found = found || bytes.Contains(name, text) || bytes.Contains(value, text) })
	return found
}

func (o *editable) isEdited() bool { return len(o.edits) > 0 }

// isAbsent reports whether there is nothing to write.
func (o *editable) isAbsent() bool { return o.text == nil && !o.isEdited() }

// isWrongType reports whether the value is present, but no object.
func (o *editable) isWrongType() bool { return !o.isEdited() && isWrongType(o.text) }

// size returns the length of the value's JSON.
func (o *editable) size() int {
	if !o.isEdited() {
		return len(o.text)
	}
	size := len("{")
	o.each(func(name, value []byte) { size += memberSize(len(name), len(value)) })
	return max(size, len("{}"))
}

// appendTo appends the value's JSON.
func (o *editable) appendTo(out []byte) []byte {
	if !o.isEdited() {
		return append(out, o.text...)
	}
	out = append(out, '{')
	o.each(func(name, value []byte) { out = append(appendName(out, name), value...) })
	return append(out, '}')
}

func (o *editable) json() []byte { return o.appendTo(make([]byte, 0, o.size())) }

// merge returns an object with the members of own, after those of defaults for which own has no value.
func merge(defaults, own *editable) editable {
	present := make(map[string]bool)
	own.each(func(name, value []byte) { present[string(name)] = !isAbsent(value) })
	merged := editableBuilder{
		text:  make(object, 0, defaults.size()+own.size()),
		spans: make([]span, 0, len(defaults.spans)+len(own.spans)),
	}
	defaults.each(func(name, value []byte) {
		if !present[string(name)] {
			merged.add(name, value)
		}
	})
	own.each(merged.add)
	return merged.close()
}

// editableBuilder builds an editable member by member, so that its text needs no scan.
type editableBuilder struct {
	text  object
	spans []span
}

// add appends a member. A nil value adds nothing.
func (b *editableBuilder) add(name, value []byte) {
	if value == nil {
		return
	}
	b.text.add(string(name), value)
	nameTo := len(b.text) - len(value) - len(`":`)
	b.spans = append(b.spans, newSpan(name, nameTo, value, len(b.text)))
}

func (b *editableBuilder) close() editable { return editable{text: b.text.close(), spans: b.spans} }
