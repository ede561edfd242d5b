package generate

import (
	"bytes"
	"encoding/json"
)

// Addresses returns the normalized forms of all addresses that [Source.WithAddresses] gives to users.
func Addresses() []string {
	return []string{"ann@shop.example", "bob@shop.example", "family@shop.example", "+14155550101", "+14155550102"}
}

// WithAddresses returns a JSON message that may have the traits email and phone: shared addresses in several
// spellings, a list of them, or something else. Messages without traits stay as they are.
func (s *Source) WithAddresses(payload []byte) []byte {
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
	if s.chance(40) {
		traits["email"] = pick[any](s, "ann@shop.example", " Ann@Shop.example", "bob@shop.example", "family@shop.example",
			[]any{"bob@shop.example", "family@shop.example"}, "n/a", nil)
	}
	if s.chance(20) {
		traits["phone"] = pick[any](s, "+14155550101", "+1 415 555 0101", "+14155550102", "555", nil)
	}
	varied, err := json.Marshal(doc)
	if err != nil {
		return payload
	}
	return varied
}
