package sdkevent

import "github.com/usher-audiences/usher/rules"

// Defaults are values for one group of the context, such as the name and version of context.browser. They are encoded
// once, and any number of events can then share them.
type Defaults struct {
	group string
	first string // the name of the field that the others describe
	text  []byte // the object of the fields that have a value; nil if none has
}

// Field is a member of a group. An empty value is unknown.
type Field struct{ Name, Value string }

// NewDefaults encodes the fields of a group. The others describe the first, as a version describes a name.
func NewDefaults(group string, first Field, others ...Field) Defaults {
	var o object
	add := func(field Field) {
		if field.Value != "" {
			o.add(field.Name, quote(field.Value))
		}
	}
	add(first)
	for _, field := range others {
		add(field)
	}
	d := Defaults{group: group, first: first.Name}
	if o != nil {
		d.text = o.close()
	}
	return d
}

// SetDefaults sets the fields that the event lacks. It sets none if the event has a text for the first field, or
// another value in place of the group.
func (e *Event) SetDefaults(d Defaults) {
	if d.text == nil {
		return
	}
	sent := e.context.get(d.group)
	if sent == nil {
		e.setGroup(d.group, d.text)
		return
	}
	if isWrongType(sent) || e.Context(d.group, d.first) != "" {
		return
	}
	eachMember(d.text, func(name, value []byte) {
		if group := e.context.get(d.group); lookup(group, string(name)) == nil {
			e.setGroup(d.group, with(group, string(name), value))
		}
	})
}

func (e *Event) setGroup(name string, group []byte) {
	if e.context.size() <= 2*rules.EventMax { // a larger event is rejected anyway
		e.context.set(name, group)
	}
}
