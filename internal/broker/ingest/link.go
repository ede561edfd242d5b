package ingest

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/usher-audiences/usher/bus/subject"
)

// An identify or alias call merges another key's history into its own, so it keeps its place
// among that key's messages too. One message is ahead of another once it is stored, or was
// published plainly: nothing that the connection sends later arrives before it.

// linkedKeys returns the other keys that an identify or alias call names, or any call with a previousId.
func linkedKeys(m *Message) []subject.Token {
	if m.Kind != subject.KindEvents {
		return nil
	}
	has := func(word string) bool { return bytes.Contains(m.Payload, []byte(word)) }
	mayLink := has(`"identify"`) || has(`"alias"`) || has(`"previousId"`)
	if !mayLink {
		return nil
	}
	var call struct {
		AnonymousID json.RawMessage `json:"anonymousId"`
		PreviousID  json.RawMessage `json:"previousId"`
	}
	if json.Unmarshal(m.Payload, &call) != nil {
		return nil // a node rejects it
	}
	var keys []subject.Token
	for _, raw := range []json.RawMessage{call.AnonymousID, call.PreviousID} {
		var id string
		if json.Unmarshal(raw, &id) != nil {
			id = string(raw) // a number
		}
		if key, err := subject.Encode(id); err == nil && key != m.Key {
			keys = append(keys, key)
		}
	}
	return slices.Compact(keys)
}

// link makes a new message wait for the earlier ones of other lanes that it must follow.
func (s *Sender) link(it *item) {
	it.follow(s.links[it.Key])
	for _, key := range it.linked {
		if l := s.lanes[key]; l != nil {
			it.follow(l.last)
		}
		it.follow(s.links[key])
		s.links[key] = it
	}
}

func (it *item) follow(earlier *item) {
	if earlier != nil && !earlier.ahead && earlier.lane != it.lane {
		earlier.followers = append(earlier.followers, it)
		it.awaited++
	}
}

// markAhead lets the messages that follow it be sent.
func (s *Sender) markAhead(it *item) {
	it.ahead = true
	for _, key := range it.linked {
		if s.links[key] == it {
			delete(s.links, key)
		}
	}
	for _, follower := range it.followers {
		follower.awaited--
		s.list(follower.lane)
	}
	it.followers = nil
}
