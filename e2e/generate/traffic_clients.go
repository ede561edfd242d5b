package generate

import (
	"maps"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// encodeAsClient writes a message as plain NATS clients do: see [Traffic.PlainClients].
func (t *Traffic) encodeAsClient(m Message, doc map[string]any) Message {
	if len(t.sent) > 0 && t.chance(25) {
		m = pick(t.Source, t.sent...)
		if t.chance(20) {
			m.PublishID = pick(t.Source, "", "another")
		}
		return m
	}
	if t.chance(80) {
		delete(doc, "messageId")
	}
	m.PublishID = pick(t.Source, "", "order-1", "order-1", "order-2")
	m.Encoding = membership.MessagePack
	if t.chance(10) {
		m.Encoding, m.PublishID = membership.LegacyMessagePack, ""
	}
	for _, name := range []string{"properties", "traits"} {
		if object, ok := doc[name].(map[string]any); ok {
			doc[name] = t.withLibraryForms(object)
		}
	}
	m.Payload, _ = packed(doc) // it has only plain values
	if m.Kind == subject.KindEvents {
		t.sent = append(t.sent, m)
	}
	return m
}

// withLibraryForms returns an object with some 32-bit floats, undefined members and numeric keys.
func (t *Traffic) withLibraryForms(object map[string]any) map[string]any {
	out := maps.Clone(object)
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if f, ok := object[name].(float64); ok && t.chance(50) {
			out[name] = float32(f)
		} else if t.chance(5) {
			out[name] = msgpack.RawMessage("\xd4\x00\x00")
		}
	}
	if t.chance(10) {
		out["sizes"] = map[int]string{42: "in stock"}
	}
	return out
}
