package session

import "slices"

// messageIDsMax is the number of messageIds that are remembered per user.
const messageIDsMax = 1024

// messageIDsInitial is the ring's initial capacity.
const messageIDsInitial = 4

// dedupRing deduplicates events by the last messageIDsMax messageIds. It keeps 64-bit FNV-1a hashes, so a
// collision drops an event with a probability of 1 in 2^54. Memory grows with use, up to 8 KB.
type dedupRing struct {
	hashes []uint64
	head   uint16 // of the oldest, once full
}

func hashID(id string) uint64 {
	const offset, prime = 14695981039346656037, 1099511628211
	hash := uint64(offset)
	for i := range len(id) {
		hash = (hash ^ uint64(id[i])) * prime
	}
	return hash
}

// has reports whether the id is remembered.
func (r *dedupRing) has(hash uint64) bool {
	for _, h := range r.hashes {
		if h == hash {
			return true
		}
	}
	return false
}

// add remembers an id. A full ring drops its oldest.
func (r *dedupRing) add(hash uint64) {
	if len(r.hashes) < messageIDsMax {
		if r.hashes == nil {
			r.hashes = make([]uint64, 0, messageIDsInitial)
		}
		r.hashes = append(r.hashes, hash)
		return
	}
	r.hashes[r.head] = hash
	r.head = (r.head + 1) % messageIDsMax
}

// addNew adds the ids that the ring lacks.
func (r *dedupRing) addNew(hashes []uint64) {
	for _, hash := range hashes {
		if !r.has(hash) {
			r.add(hash)
		}
	}
}

// oldest is the hash that the next add replaces, 0 if it replaces none.
func (r *dedupRing) oldest() uint64 {
	if len(r.hashes) < messageIDsMax {
		return 0
	}
	return r.hashes[r.head]
}

// undo rolls back at most one add, given the ring and its oldest hash from before.
func (r *dedupRing) undo(before dedupRing, oldest uint64) {
	*r = before
	if len(r.hashes) == messageIDsMax {
		r.hashes[r.head] = oldest
	}
}

// inOrder returns the remembered hashes, the oldest first.
func (r *dedupRing) inOrder() []uint64 {
	return slices.Concat(r.hashes[r.head:], r.hashes[:r.head])
}

// addMessageID remembers a messageId, and reports whether it is new. An empty id is always new.
func (s *Session) addMessageID(messageID string) bool {
	if messageID == "" {
		return true
	}
	id := hashID(messageID)
	if s.messageIDs.has(id) {
		return false
	}
	s.messageIDs.add(id)
	return true
}
