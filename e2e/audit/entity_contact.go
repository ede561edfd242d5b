package audit

import (
	"fmt"
	"maps"

	"github.com/vmihailenco/msgpack/v5"
)

// The auditor derives the addresses and consents that a guest's event gives to the entities that it can claim, and
// compares them with the stored copies. It does not model their dates.

// contact is what the copies of an event must hold.
type contact struct {
	traits map[string]any
	// optional says that a merge may cover the guest's first write to an entity, and inexact that the guest's
	// traits are uncertain.
	optional, inexact bool
}

// contactOf returns the contact of an event that the key keeps.
func (k *keyAudit) contactOf(e *entry) contact {
	channels := k.cfg.Channels[k.rules.revision]
	if e.update || e.public || k.userID != "" || ofStrangers(string(k.key)) || len(channels) == 0 {
		return contact{}
	}
	c := contact{traits: make(map[string]any), optional: len(k.links) > 0, inexact: k.inexact[inexactTraits]}
	for _, channel := range channels {
		if value := k.carriedTrait(channel.Address, true); value != missing && value != "" {
			c.traits[channel.Address] = value
		}
	}
	if len(c.traits) == 0 {
		return c
	}
	for _, channel := range channels {
		if value := k.carriedTrait(channel.Consent, true); value != missing {
			c.traits[channel.Consent] = value
		}
	}
	return c
}

// decodeContact reads the optional last field of a copy's body. Each trait begins with its name and value.
func decodeContact(body msgpack.RawMessage) (map[string]any, error) {
	const contactField = 6
	var fields []msgpack.RawMessage
	var traits [][]any
	err := msgpack.Unmarshal(body, &fields)
	if err == nil && len(fields) > contactField {
		err = msgpack.Unmarshal(fields[contactField], &traits)
	}
	values := make(map[string]any)
	for _, t := range traits {
		if t[1] != nil {
			values[fmt.Sprint(t[0])] = t[1]
		}
	}
	return values, err
}

// contactDifference describes how a stored copy's contact differs from its event's, or returns "".
func (o *origin) contactDifference(stored map[string]any) string {
	var want contact
	if o.claims {
		want = o.event.contact
	}
	same := maps.EqualFunc(stored, want.traits, func(a, b any) bool { return fmt.Sprint(a) == fmt.Sprint(b) })
	if same || want.inexact || (want.optional && len(stored) == 0) {
		return ""
	}
	return fmt.Sprintf("the contact is %v, want %v", stored, want.traits)
}
