package rules

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Copy is the result of one user's event for one entity.
type Copy struct {
	Entity *audience.Entity
	// Key is the entity's key. It is empty if the event has no id, or a rejected one.
	Key membership.UserKey
	// Body is the event for Key, as JSON. It has none of the sender's ids. See [RuleSet.DecodeCopy].
	Body []byte
	// Rejection is set if the id is invalid. The event still counts for its user.
	Rejection *membership.Rejection
}

// Copies returns a result for each entity that takes an event, in the order of their names. The copies count
// at eventTime. An event of an entity's own key has none.
func (rs *RuleSet) Copies(ev *Event, eventTime int64) []Copy {
	if len(rs.entities) == 0 || ev.Import != nil || rs.scopes.Index(ev.Key) >= 0 {
		return nil
	}
	var all []Copy
	for _, e := range rs.entities {
		if !Takes(e.Entity, ev.Call, ev.Name) {
			continue
		}
		ev = ev.under(rs)
		c := Copy{Entity: e.Entity}
		c.Key, c.Rejection = rs.keyIn(ev, e)
		if c.Key != "" {
			c.Body = copyBody(ev, c.Key, eventTime)
		}
		all = append(all, c)
	}
	return all
}

// Takes reports whether the events of a call type and name are copied to an entity, if they have its id.
func Takes(e *audience.Entity, call audience.CallType, name string) bool {
	if call == audience.GroupCall && e.Groups {
		return true
	}
	return call <= audience.Screen && Names(e.Events).Has(name)
}

// keyIn returns the entity's key that an event names, or "" if it has no id. The event's own groupId, which
// Jitsu's SDK sends, stands in for a missing context.groupId.
func (rs *RuleSet) keyIn(ev *Event, e entity) (membership.UserKey, *membership.Rejection) {
	var v value
	if ev.Call != audience.GroupCall {
		if i := slices.IndexFunc(ev.values, func(v value) bool { return v.slot == e.id.slot }); i >= 0 {
			v = ev.values[i]
		}
	}
	path := e.ID
	lacksContextID := path == "context.groupId" && v.kind == missingValue
	if ev.Call == audience.GroupCall || lacksContextID {
		path = "groupId"
		v = valueAt(memberAt(ev.body, path))
	}
	id, _ := v.asText()
	key := membership.EntityKey(e.Name, id)
	var fault string
	switch {
	case v.kind == missingValue, v.kind == textValue && id == "":
		return "", nil
	case v.kind != textValue && v.kind != numberValue:
		fault = "is neither text nor a number"
	case len(key) > userKeyMax:
		fault = fmt.Sprintf("has %d bytes, at most %d", len(id), userKeyMax-len(e.Name)-len(":"))
	case rs.placeholders.Has(id):
		fault = fmt.Sprintf("is the placeholder %q", id)
	default:
		return key, nil
	}
	detail := fmt.Sprintf("%s %s: the event counts for its user, but is not copied to entity %s", path, fault, e.Name)
	return "", &membership.Rejection{Reason: membership.ReasonEntityID, Detail: detail}
}

// Actor returns the pseudonym by which copies name their sender, as context.actor.
func Actor(key membership.UserKey) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:8])
}

// copyBody returns an event as an entity receives it. It keeps only listed members, because SDKs add ids of
// their own.
func copyBody(ev *Event, key membership.UserKey, eventTime int64) []byte {
	body := append(make([]byte, 0, len(ev.body)+len(key)+96), `{"userId":`...)
	body = membership.AppendValue(body, string(key))
	body = time.UnixMilli(eventTime).UTC().AppendFormat(append(body, `,"timestamp":"`...), time.RFC3339Nano)
	body = append(body, '"')
	var context string
	eachMember(ev.body, func(name, member, text string) {
		switch name {
		case "context":
			context = text
		case "type", "event", "name", "properties", "messageId", "origin":
			body = append(append(body, ','), member...)
		case "traits":
			if ev.Call == audience.GroupCall { // in other calls they describe the sender
				body = append(append(body, ','), member...)
			}
		}
	})
	body = append(body, `,"context":{`...)
	eachMember(context, func(name, member, _ string) {
		if name != "actor" && !audience.IsSenderContext(name) {
			body = append(append(body, member...), ',')
		}
	})
	return append(append(append(body, `"actor":"`...), Actor(ev.Key)...), `"}}`...)
}

// eachMember visits the members of validated JSON, unless it is not an object. member is the name and value as
// written, and text the value alone.
func eachMember(object string, visit func(name, member, text string)) {
	sc := scanner{s: object}
	if sc.peek() != '{' {
		return
	}
	for ok := sc.open('}'); ok; ok = sc.more('}') {
		from := sc.i
		name, _ := sc.name()
		at := sc.i
		sc.skip()
		visit(name, object[from:sc.i], object[at:sc.i])
	}
}

// DecodeCopy is [RuleSet.DecodeEventInto] for a [Copy.Body], which may slightly exceed [EventMax].
func (rs *RuleSet) DecodeCopy(ev *Event, body []byte) error {
	if rejection := rs.decodeInto(ev, string(body)); rejection != nil {
		return rejection
	}
	return nil
}

// SetsTraits reports whether the event's traits are merged into its key's: it is an identify call, or a group
// call of an entity's key.
func (ev *Event) SetsTraits() bool {
	return ev.Call == audience.Identify || (ev.Call == audience.GroupCall && ev.from != nil && ev.from.scopes.Index(ev.Key) >= 0)
}
