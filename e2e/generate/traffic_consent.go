package generate

import (
	"bytes"
	"encoding/json"
	"strings"
)

// ConsentDefinitions are audiences that read the trait of [Source.WithConsent], followed by its declaration.
const ConsentDefinitions = `
- {audience: consent-granted, when: {trait: newsletter, eq: true}}
- {audience: consent-refused, when: {trait: newsletter, eq: false}}
- audience: consent-stated
  when: {trait: newsletter, exists: true}
  carry: {plain: {trait: newsletter, on_change: true}, trusted: {trait: newsletter, trusted_only: true}}
- {audience: consent-addressed, when: {trait: mailbox, eq: token-b}}
- {consent: newsletter}
`

// ConsentAddress is the trait in which [Source.WithConsent] sets addresses.
const ConsentAddress = "mailbox"

// ConsentDeclaration draws a declaration of the trait of [Source.WithConsent]. The values of some contradict
// those of others.
func (s *Source) ConsentDeclaration() string {
	values := pick(s, "", "", ", granted: [true, null, weekly]", ", withdrawn: [weekly, false]", ", withdrawn: true, granted: [false, null]",
		", withdrawn: weekly, granted: t")
	return "{consent: newsletter" + values + pick(s, "", ", resubscribe: explicit") + "}"
}

// Declares draws whether a revision has the declaration of [ConsentDefinitions].
func (s *Source) Declares() bool { return s.chance(70) }

// WithConsent returns a JSON message with a grant, a withdrawal or another value among its traits, from a page, a
// verified page, a server or a sync. Messages without traits stay as they are.
func (s *Source) WithConsent(payload []byte) []byte {
	var doc map[string]any
	d := json.NewDecoder(bytes.NewReader(payload))
	d.UseNumber()
	if d.Decode(&doc) != nil {
		return payload
	}
	traits, ok := doc["traits"].(map[string]any)
	if !ok {
		return payload
	}
	traits["newsletter"] = pick[any](s, true, true, true, true, "t", 1, false, false, "False", 0, nil, "weekly", []any{false, true})
	if s.chance(40) {
		traits[ConsentAddress] = pick[any](s, "token-a", " Token-A", "token-b", "", nil)
	}
	doc["origin"] = pick(s, "public", "server")
	doc["verified"] = s.chance(30)
	doc["withdrawal"] = s.chance(10)
	if doc["userId"] == nil && s.chance(50) { // a guest's checkout, mostly with an unticked box
		doc["origin"] = "server"
		traits["newsletter"] = s.chance(20)
		traits[ConsentAddress] = pick(s, "token-a", "token-b")
	}
	if s.chance(25) {
		doc["initial"] = []string{pick(s, "newsletter", "newsletter", "plan")}
	}
	if s.chance(25) {
		context, _ := doc["context"].(map[string]any)
		if context == nil {
			context = make(map[string]any)
		}
		context["renews"] = []string{pick(s, "newsletter", "newsletter", "plan")}
		doc["context"] = context
	}
	if s.chance(20) {
		doc["changedAfter"] = pick[int64](s, 1, 1<<45) // before, or after, every message
	}
	if s.chance(10) {
		traits["padding"] = strings.Repeat("x", 33<<10)
	}
	doc["tooLarge"] = s.chance(5)
	varied, err := json.Marshal(doc)
	if err != nil {
		return payload
	}
	return varied
}
