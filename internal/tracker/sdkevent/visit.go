package sdkevent

import (
	"bytes"
	"strings"

	"github.com/usher-audiences/usher/rules"
)

// TimezoneTrait is the trait that [Event.CopyTimezone] sets.
const TimezoneTrait = "timezone"

// IsEcho reports whether one of Usher's own destinations has built the call.
func (e *Event) IsEcho() bool { return e.context.get("usher") != nil }

// IsEcho is [Event.IsEcho] for a call's JSON.
func IsEcho(call []byte) bool {
	return bytes.Contains(call, []byte(`"usher"`)) && eventOf(call).IsEcho()
}

// MarkBackground gives a call with one of the names context.active: false, unless it has that field. It reports
// whether it did.
//
// A track call has the name of its event. An identify or group call has its type as a name, but only if nothing
// shows that it belongs to a visit: a server that reports a login passes on the visitor's anonymousId.
func (e *Event) MarkBackground(names rules.Names) bool {
	if len(names) == 0 || e.context.get("active") != nil {
		return false
	}
	name := e.backgroundName()
	if name == "" || !names.Has(name) {
		return false
	}
	e.context.set("active", []byte("false"))
	return true
}

// backgroundName returns "" for a call that always belongs to a visit.
func (e *Event) backgroundName() string {
	kind, _ := textOf(e.kind)
	kind = strings.ToLower(kind)
	switch kind {
	case "", "track":
		name, _ := textOf(e.event)
		return name
	case "identify", "group":
		if e.anonymousID == nil && isEmpty(e.context.get("page")) && isEmpty(e.context.get("device")) {
			return kind
		}
	}
	return ""
}

// MarkBackground is [Event.MarkBackground] for a valid call's JSON. It keeps all other members, and does not put
// the call over its size limit.
func MarkBackground(call []byte, names rules.Names) []byte {
	if len(names) == 0 {
		return call
	}
	e := eventOf(call)
	if !e.MarkBackground(names) {
		return call
	}
	if marked := with(call, contextName, e.context.json()); len(marked) <= rules.EventMax {
		return marked
	}
	return call
}

// Timezone returns the context.timezone of an identify call, and "" for any other call.
func (e *Event) Timezone() string {
	if !e.is("identify") {
		return ""
	}
	return e.Context("timezone")
}

// CopyTimezone adds [Event.Timezone] to the call's traits, unless it has that trait, even as null. A guest without
// traits gets none, because a key with traits is stored for longer.
func (e *Event) CopyTimezone(isPlaceholder func(id string) bool) {
	traits, inContext := e.traits, e.context.get("traits")
	if hasMember(traits, TimezoneTrait) || hasMember(inContext, TimezoneTrait) {
		return
	}
	if isEmpty(traits) {
		traits = inContext // they count in place of empty traits, so the copy must not hide them
	}
	user, _ := textOf(e.userID)
	isGuest := user == "" || isPlaceholder(user)
	if isGuest && isEmpty(traits) {
		return
	}
	e.traits = with(traits, TimezoneTrait, e.context.get("timezone"))
}

func eventOf(call []byte) *Event {
	var s scanner
	s.reset(finite(call), call)
	e := new(Event)
	_ = e.scanMembers(&s) // the members before a syntax error count
	return e
}
