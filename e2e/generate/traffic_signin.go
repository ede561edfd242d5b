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
		doc["timestamp"] = time.UnixMilli(now - int64(t.IntN(10*60*1000))).UTC().Format(time.RFC3339Nano)
	}
	return t.encode(key, kind, doc)
}
