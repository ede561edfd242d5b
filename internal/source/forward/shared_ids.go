package forward

import (
	"bytes"
	"hash/maphash"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/source"
)

// sharedIDsMax is the least number of recent messageIds that are remembered, and half the most.
const sharedIDsMax = 200_000

// sharedIDs notices a user's messageId under several event names. A node counts only the first of those events.
type sharedIDs struct {
	seed maphash.Seed
	// defaultID begins an id that the forwarder has made, which no other message has. A sequence is appended in place.
	defaultID []byte
	// The first name of each user and id, all as hashes. When recent is full, it becomes older.
	recent, older map[uint64]uint64
}

func newSharedIDs(stream string) *sharedIDs {
	defaultID := slices.Grow([]byte(`"messageId":"`+stream+"-"), len("18446744073709551615-"))
	return &sharedIDs{seed: maphash.MakeSeed(), defaultID: defaultID, recent: map[uint64]uint64{}}
}

// isShared remembers an event, and reports whether an earlier one had its id and another name.
func (s *sharedIDs) isShared(event *ingest.Message, seq uint64) bool {
	if bytes.Contains(event.Payload, append(strconv.AppendUint(s.defaultID, seq, 10), '-')) {
		return false
	}
	id, name := s.hash(event)
	first, seen := s.recent[id]
	if !seen {
		first, seen = s.older[id]
	}
	if seen {
		return first != name
	}
	if len(s.recent) == sharedIDsMax {
		s.recent, s.older = map[uint64]uint64{}, s.recent
	}
	s.recent[id] = name
	return false
}

func (s *sharedIDs) hash(event *ingest.Message) (id, name uint64) {
	type userAndID struct{ user, id uint64 }
	var key userAndID
	key.user = maphash.String(s.seed, string(event.Key))
	for member, value := range source.Members(event.Payload) {
		switch string(member) {
		case "messageId":
			key.id = maphash.Bytes(s.seed, value)
		case "event", "name":
			name += maphash.Bytes(s.seed, value)
		}
	}
	return maphash.Comparable(s.seed, key), name
}
