package generate

import (
	"bytes"
	"encoding/json"
)

// VariedAudiences are definitions that read the nested traits of [Source.Vary].
const VariedAudiences = `
- {audience: varied-tier, when: {trait: account.tier, eq: gold}}
- {audience: varied-plan, when: {trait: account.plan.tier, eq: gold}, linger: 1m}
- {audience: varied-account, when: {trait: account, exists: true}}
- {audience: varied-session, when: {session: events, gte: 2}}
`

// Placeholders draws a list of placeholder ids, some of which [Traffic] sends.
func (s *Source) Placeholders() []string {
	return pick(s, []string{}, []string{"Kiosk", "undefined"}, []string{"u0", "", "null"}, []string{"device", "u1"})
}

// Vary returns a JSON message with placeholder or shared ids, nested traits in both spellings, a
// public origin, a dedupId, a sign-in or context.active added by chance. Other messages stay as they are.
func (s *Source) Vary(payload []byte) []byte {
	var doc map[string]any
	d := json.NewDecoder(bytes.NewReader(payload))
	if d.UseNumber(); d.Decode(&doc) != nil || doc == nil {
		return payload
	}
	for _, id := range []string{"userId", "anonymousId", "previousId"} {
		if s.chance(6) {
			doc[id] = pick(s, "undefined", "NULL", " ", "[object Object]")
			delete(doc, "timestamp") // as in Traffic.Next: the call may now be a merge
		}
	}
	for _, id := range []string{"anonymousId", "previousId"} {
		if s.chance(6) {
			doc[id] = pick[any](s, "guest", "guest", " NAN", 0)
			delete(doc, "timestamp")
		}
	}
	if doc["userId"] != nil && doc["anonymousId"] != nil && doc["event"] != nil && s.chance(50) {
		doc["previousId"] = doc["anonymousId"] // as the gateway stores a Snowplow event
		delete(doc, "timestamp")
	}
	if traits, ok := doc["traits"].(map[string]any); ok {
		tier := pick[any](s, "gold", "gold", "free", nil)
		nested := map[string]any{"tier": tier}
		switch name := pick(s, "account", "account.tier", "account.plan", "account.plan.tier"); name {
		case "account":
			traits[name] = pick[any](s, nested, map[string]any{"plan": nested, "tier": tier}, nil)
		case "account.plan":
			traits[name] = pick[any](s, nested, nil)
		default:
			traits[name] = tier
		}
		doc["origin"] = pick(s, "public", "public", "server")
	}
	if context, ok := doc["context"].(map[string]any); ok && s.chance(30) {
		context["active"] = pick[any](s, false, false, "false", true, 0, nil)
	}
	if doc["event"] != nil && s.chance(25) {
		doc["dedupId"] = pick[any](s, 1, "1", "2", "3", "4", "5", "6", "")
	}
	varied, err := json.Marshal(doc)
	if err != nil {
		return payload
	}
	return varied
}
