package generate

import (
	"time"

	"github.com/usher-audiences/usher/bus/subject"
)

// SignInDefinitions are audiences that show the traits of [Traffic.NextSignIn], and how far each is trusted. They
// complement [ConsentDefinitions].
const SignInDefinitions = `
- audience: addressed
  when: {trait: email, exists: true}
  carry:
    any: {trait: email, from_pages: true, on_change: true}
    plain: {trait: email, on_change: true}
    trusted: {trait: email, trusted_only: true, on_change: true}
`

// OrderDefinitions declare the entity of [Traffic.NextOrder].
const OrderDefinitions = `
- {entity: order, id: id, events: [Ordered, Delivered], owned: true, created_by: Ordered}
- {audience: ordered, scope: order, when: {event: Ordered, within: 1d}}
`

// NextSignIn returns a message of a site on which both pages and servers sign guests in: a sign-in, or the traits of
// a guest or a user. With late, some are dated up to ten minutes ago.
func (t *Traffic) NextSignIn(now int64, late bool) Message {
	user, device := pick(t.Source, t.users...), pick(t.Source, devices()...)
	doc := map[string]any{"type": "identify", "userId": user, "anonymousId": device, "origin": pick(t.Source, "public", "server")}
	key, kind := user, subject.KindEvents
	switch n := t.IntN(20); {
	case n < 7:
		key, doc["origin"] = device, pick(t.Source, "public", "server", "server", "server")
		delete(doc, "userId")
	case n < 9:
		delete(doc, "anonymousId")
	case n == 9:
		doc["type"], doc["previousId"] = "alias", pick(t.Source, t.users...)
	}
	if signsIn := doc["userId"] != nil && doc["anonymousId"] != nil; !signsIn || t.chance(15) {
		traits := map[string]any{"email": pick[any](t.Source, "a@example.com", "b@example.com", "c@example.com", nil)}
		if t.chance(70) {
			traits["newsletter"] = t.chance(75)
		}
		doc["traits"], doc["verified"] = traits, t.chance(25)
		if !signsIn && t.chance(30) {
			kind = subject.KindTraits
			delete(doc, "type")
		}
	}
	if late && t.chance(30) {
		t.backdate(doc, now)
	}
	return t.encode(key, kind, doc)
}

// NextOrder returns an event of an order, mostly from a server and for a guest. Some are dated up to ten minutes ago.
func (t *Traffic) NextOrder(now int64) Message {
	key := pick(t.Source, devices()...)
	doc := map[string]any{
		"event": pick(t.Source, "Ordered", "Ordered", "Delivered"), "anonymousId": key,
		"origin": pick(t.Source, "public", "server", "server", "server"), "properties": map[string]any{"id": t.IntN(4)},
	}
	if t.chance(15) {
		key = pick(t.Source, t.users...)
		doc["userId"] = key
	}
	if t.chance(20) {
		t.backdate(doc, now)
	}
	return t.encode(key, subject.KindEvents, doc)
}

func (t *Traffic) backdate(doc map[string]any, now int64) {
	doc["timestamp"] = time.UnixMilli(now - int64(t.IntN(10*60*1000))).UTC().Format(time.RFC3339Nano)
}
