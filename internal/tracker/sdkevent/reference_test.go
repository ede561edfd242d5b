package sdkevent

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
)

// reference defines the bytes of a stored event in the plainest way: each step scans the context's text, and writes
// all of it again. The differential tests compare [Event] with it.
//
// The steps that only read the context are those of Event. They see the text that the reference has written.
type reference struct {
	Event
	text, batchText []byte // the contexts
}

func (r *reference) setContext(text []byte) {
	r.text = text
	r.context = newEditable(text)
}

// set stores a member, and reports whether Usher reads one of that name.
func (r *reference) set(name, value []byte) bool {
	if string(name) == "context" {
		r.setContext(unlessAbsent(value))
		return true
	}
	field := r.field(name)
	if field != nil {
		*field = unlessAbsent(value)
	}
	return field != nil
}

// parseReferences reads a valid body.
func parseReferences(body []byte) (events []reference) {
	var top reference
	batched := false
	readList := func(list []byte) {
		batched = true
		var s scanner
		s.reset(finite(list), list)
		_ = s.array(func() error {
			value, err := s.value()
			var r reference
			if isWrongType(value) {
				r.notObject = value
			}
			eachMember(value, func(name, value []byte) { r.set(name, value) })
			events = append(events, r)
			return err
		})
	}
	if bytes.HasPrefix(bytes.TrimSpace(body), []byte("[")) {
		readList(body)
	}
	eachMember(body, func(name, value []byte) {
		if string(name) == "batch" && value[0] == '[' {
			readList(value)
		}
		top.set(name, value)
	})
	if !batched {
		return []reference{top}
	}
	for i := range events {
		events[i].batchText = top.text
		if events[i].sentAt == nil {
			events[i].sentAt = top.sentAt
		}
	}
	return events
}

func rewriteWith(original []byte, name string, value []byte) []byte {
	var o object
	eachMember(original, func(member, v []byte) {
		if string(member) != name {
			o.add(string(member), v)
		}
	})
	o.add(name, value)
	return o.close()
}

func rewriteMerged(defaults, own []byte) []byte {
	present := make(map[string]bool)
	eachMember(own, func(name, value []byte) { present[string(name)] = !isAbsent(value) })
	var o object
	eachMember(defaults, func(name, value []byte) {
		if !present[string(name)] {
			o.add(string(name), value)
		}
	})
	eachMember(own, func(name, value []byte) { o.add(string(name), value) })
	return o.close()
}

func (r *reference) Normalize(src *Source) {
	if r.kind == nil && src.Type != "" {
		r.kind = quote(src.Type)
	}
	r.origin = nil
	if src.Public {
		r.origin = quote(rules.OriginPublic)
	}
	if r.name == nil && (r.is("page") || r.is("screen")) {
		r.name = lookup(r.properties, "name")
	}
	if r.traits == nil && r.is("identify") {
		r.traits = lookup(r.text, "traits")
	}
	r.normalizeMessageID(src)
	if r.batchText != nil {
		r.setContext(rewriteMerged(r.batchText, r.text))
	}
	r.visitorToken = lookup(r.text, visitorTokenName)
	if r.visitorToken != nil {
		r.setContext(rewriteWith(r.text, visitorTokenName, nil))
	}
	switch {
	case !src.KeepAddress && bytes.Contains(r.text, []byte(`"ip"`)):
		r.setContext(rewriteWith(r.text, "ip", nil))
	case src.KeepAddress && src.Address != "" && !r.Forwarded() && lookup(r.text, "ip") == nil:
		r.setContext(rewriteWith(r.text, "ip", quote(src.Address)))
	}
	r.normalizeTimestamp(src)
}

func (r *reference) Context(name string, below ...string) string {
	text, _ := textOf(lookup(lookup(r.text, name), below...))
	return text
}

func (r *reference) DropTraits(lock TraitLock, withdraws func(name string, value []byte) bool) []string {
	kind, _ := textOf(r.kind)
	identifies := strings.EqualFold(kind, "identify")
	f := traitFilter{lock: lock}
	if identifies {
		f.withdraws = withdraws
	}
	r.traits = f.traits(r.traits)
	emptied := identifies && len(f.dropped) > 0 && string(r.traits) == "{}"
	var kept object
	changed := false
	eachMember(r.text, func(written, sent []byte) {
		name, value := memberName(written), sent
		path, dotted := strings.CutPrefix(name, "traits.")
		switch {
		case name == "traits" && emptied:
			value = nil
		case name == "traits":
			value = f.traits(sent)
		case dotted && lock.Covers(path):
			f.dropped = append(f.dropped, path)
			value = nil
		case dotted:
			value = f.below(path+".", sent)
		}
		changed = changed || len(value) != len(sent)
		kept.add(string(written), value)
	})
	if changed {
		r.setContext(kept.close())
	}
	slices.Sort(f.dropped)
	return slices.Compact(f.dropped)
}

func (r *reference) FillCampaign() {
	hasMarker := bytes.Contains(r.text, []byte("utm")) || bytes.Contains(r.properties, []byte("utm"))
	hasCampaign := len(bytes.Trim(lookup(r.text, "campaign"), "{} \t\r\n")) > 0
	if len(r.text)+len(r.properties) > rules.EventMax || !hasMarker || hasCampaign || isWrongType(r.text) {
		return
	}
	campaign := r.pageCampaign()
	if len(campaign) == 0 {
		return
	}
	text, _ := json.Marshal(campaign)
	sent := r.text
	r.setContext(rewriteWith(sent, "campaign", text))
	if len(r.JSON()) > rules.EventMax {
		r.setContext(sent)
	}
}

func (r *reference) MarkBackground(names rules.Names) bool {
	name := r.backgroundName()
	if lookup(r.text, "active") != nil || name == "" || !names.Has(name) {
		return false
	}
	r.setContext(rewriteWith(r.text, "active", []byte("false")))
	return true
}

func (r *reference) setDefault(group, name, value string) {
	if value == "" || len(r.text) > 2*rules.EventMax {
		return
	}
	members := lookup(r.text, group)
	if !isWrongType(members) && lookup(members, name) == nil {
		r.setContext(rewriteWith(r.text, group, rewriteWith(members, name, quote(value))))
	}
}

func (r *reference) describe(v *visitor) {
	r.setDefault("device", "type", v.device)
	if r.Context("browser", "name") == "" {
		r.setDefault("browser", "name", v.browser)
		r.setDefault("browser", "version", v.browserVersion)
	}
	if r.Context("os", "name") == "" {
		r.setDefault("os", "name", v.os)
		r.setDefault("os", "version", v.osVersion)
	}
	r.setDefault("location", "country", v.country)
}

func (r *reference) snapshot() intakeEvent { return new(*r) }

func (r *reference) JSON() []byte {
	if r.notObject != nil {
		return r.notObject
	}
	o := r.unclosed()
	return o.close()
}

func (r *reference) unclosed() (o object) {
	o.add("type", r.kind)
	o.add("origin", r.origin)
	o.add("verified", r.verified)
	o.add("event", r.event)
	o.add("name", r.name)
	o.add("category", r.category)
	o.add("userId", r.userID)
	o.add("anonymousId", r.anonymousID)
	o.add("previousId", r.previousID)
	o.add("groupId", r.groupID)
	o.add("messageId", r.messageID)
	o.add("dedupId", r.dedupID)
	o.add("timestamp", r.timestamp)
	o.add("properties", r.properties)
	o.add("traits", r.traits)
	o.add("context", r.text)
	return o
}

func referenceLine(line []byte) []byte {
	var s scanner
	s.reset(finite(line), line)
	var r reference
	var unread object
	err := s.object(func(name []byte) error {
		value, err := s.value()
		if !r.set(name, value) {
			unread.add(string(name), value)
		}
		return err
	})
	if _, end := s.d.ReadToken(); err != nil || !errors.Is(end, io.EOF) {
		return line
	}
	origin, _ := textOf(r.origin)
	r.Normalize(&Source{Public: origin == rules.OriginPublic, KeepAddress: true})
	o := r.unclosed()
	switch {
	case len(o) == 0:
		o = unread
	case len(unread) > 0 && len(o)+len(unread) < rules.EventMax:
		o = append(append(o, ','), unread[1:]...)
	}
	return o.close()
}

func referenceMarkBackground(call []byte, names rules.Names) []byte {
	var r reference
	eachMember(call, func(name, value []byte) { r.set(name, value) })
	if !r.MarkBackground(names) {
		return call
	}
	if marked := rewriteWith(call, "context", r.text); len(marked) <= rules.EventMax {
		return marked
	}
	return call
}
