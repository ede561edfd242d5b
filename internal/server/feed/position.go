package feed

import (
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher"
)

// position identifies what a browser has received. The sequence alone does not: a restore rewinds the stream, which
// then assigns the same sequences to other transitions. Hidden audiences have no part in it. The zero value precedes
// all transitions.
type position struct {
	sequence   uint64 // of the last transition
	transition uint32 // the checksum of its ID
	members    uint32 // the exclusive or of the checksums of the audiences that the visitor is in
}

func checksum(text string) uint32 { return crc32.ChecksumIEEE([]byte(text)) }

// positionOf returns the position of a browser that has the last transition of each record.
func positionOf(latest []*transition) (p position) {
	for _, t := range latest {
		if t.sequence > p.sequence {
			p.moveTo(t)
		}
		if t.Type == usher.Entered {
			p.toggle(t)
		}
	}
	return p
}

// moveTo makes a transition the last one.
func (p *position) moveTo(t *transition) {
	p.sequence = t.sequence
	p.transition = checksum(t.ID)
}

// toggle applies a transition to the memberships, or undoes it.
func (p *position) toggle(t *transition) { p.members ^= checksum(string(t.Audience)) }

// checkRange is the range of the check digits that end an event ID.
const checkRange = 99_991

// eventID returns the ID of a position: an increasing integer, and the epoch of the hidden audiences once there is one.
func (s *stream) eventID(p position) string {
	id := strconv.FormatUint(p.sequence*checkRange+uint64(p.transition^p.members)%checkRange, 10)
	if s.visible.Epoch == 0 {
		return id
	}
	return id + "-" + strconv.FormatUint(s.visible.Epoch, 10)
}

// sequenceOf returns the sequence that an event ID names, unless the ID is malformed or of another epoch.
func (s *stream) sequenceOf(eventID string) (sequence uint64, ok bool) {
	number, epoch, _ := strings.Cut(eventID, "-")
	_, current, _ := strings.Cut(s.eventID(position{}), "-")
	id, err := strconv.ParseUint(number, 10, 63)
	return id / checkRange, err == nil && epoch == current
}
