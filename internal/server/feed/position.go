package feed

import (
	"context"
	"strconv"
	"time"
)

// position identifies a stored transition. The sequence alone does not: a restore
// rewinds the stream, which then assigns the same sequences to other transitions.
// The zero value precedes all transitions.
type position struct {
	sequence uint64
	stored   time.Time
}

// checkRange is the range of the check digits that end an event ID. It is prime, so
// that a clock's resolution does not reduce the number of distinct values.
const checkRange = 99_991

// id returns the event ID: an increasing integer that combines the sequence with a
// checksum of the storage time.
func (p position) id() string {
	if p.sequence == 0 {
		return "0"
	}
	return strconv.FormatUint(p.sequence*checkRange+uint64(p.stored.UnixNano())%checkRange, 10)
}

// eventID returns the ID of the browser's state. It does not reveal hidden transitions.
func (s *stream) eventID() string {
	if epoch := s.epoch(); epoch != "" {
		return s.sent.id() + "-" + epoch
	}
	return s.sent.id()
}

// epoch identifies the set of hidden audiences. It is empty until there was one.
func (s *stream) epoch() string {
	if s.visible.Epoch == 0 {
		return ""
	}
	return strconv.FormatUint(s.visible.Epoch, 10)
}

// isOverwrittenBy reports whether c was stored after p yet does not follow it, which
// means that the stream was rewound.
func (p position) isOverwrittenBy(c change) bool {
	return c.sequence <= p.sequence && c.stored.After(p.stored)
}

// locate returns the position of the visitor's transition that an event ID names.
func (s *stream) locate(ctx context.Context, eventID string) (at position, found bool, err error) {
	id, invalid := strconv.ParseUint(eventID, 10, 63)
	if invalid != nil || id == 0 {
		return position{}, invalid == nil, nil //nolint:nilerr // a malformed ID names no transition
	}
	// An ID from an older gateway is a bare sequence.
	for _, sequence := range []uint64{id / checkRange, id} {
		if sequence == 0 {
			continue
		}
		c, err := s.next(ctx, sequence)
		if err != nil {
			return position{}, false, err
		}
		if c == nil || s.isOthers(*c) {
			continue
		}
		if at = (position{c.sequence, c.stored}); at.id() == eventID || c.sequence == id {
			return at, true, nil
		}
	}
	return position{}, false, nil
}
