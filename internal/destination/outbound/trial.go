package outbound

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// Trial says where an invented entry goes. Its user ID and its values are nobody's, so a preset must not write them
// to the profile that has the address, which may be a customer's.
type Trial struct {
	// Field is the path of the tester's address in Message.Mapped, such as "profile.email". It is empty if there is none.
	Field   string
	Address any
}

// EncodeTrial is [Encoder.EncodeFor] for an invented entry that is meant to be sent.
func (e *Encoder) EncodeTrial(id string, t *usher.Transition, user usher.Values) (preset.Item, error) {
	return e.encode(&mapping.Input{ID: id, Transition: t, User: user}, Message{Trial: new(Trial)})
}

// findTester fills in a trial's first address: of the destination's own, and then of the preset's.
func (e *Encoder) findTester(m *Message) {
	fields := slices.Concat(e.cfg.Address, e.format.Addresses)
	for i := range e.addresses {
		fields = append(fields, e.addresses[i].Field())
	}
	for _, field := range fields {
		var value any = map[string]any{"map": m.Mapped}
		for name := range strings.SplitSeq(field, ".") {
			object, _ := value.(map[string]any)
			value = object[name]
		}
		if !IsBlank(value) {
			m.Trial.Field, m.Trial.Address = strings.TrimPrefix(field, "map."), value
			return
		}
	}
}

// TesterField returns the path of a trial's address. It is empty for any other message.
func (m *Message) TesterField() string {
	if m.Trial == nil {
		return ""
	}
	return m.Trial.Field
}
