package generate

import (
	"bytes"
	"encoding/json"
)

// ConsentDefinitions are audiences that read the trait of [Source.WithConsent], followed by its declaration.
const ConsentDefinitions = `
- {audience: consent-granted, when: {trait: newsletter, eq: true}}
- {audience: consent-refused, when: {trait: newsletter, eq: false}}
- audience: consent-stated
  when: {trait: newsletter, exists: true}
  carry: {plain: {trait: newsletter, on_change: true}, trusted: {trait: newsletter, trusted_only: true}}
- {consent: newsletter}
`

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
	doc["origin"] = pick(s, "public", "server")
	doc["verified"] = s.chance(30)
	doc["withdrawal"] = s.chance(10)
	if s.chance(25) {
		doc["initial"] = []string{pick(s, "newsletter", "newsletter", "plan")}
	}
	varied, err := json.Marshal(doc)
	if err != nil {
		return payload
	}
	return varied
}
