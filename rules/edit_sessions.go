package rules

import (
	"math/bits"

	routing "github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// OpenSessions bounds the starts of the sessions that are open when definitions are stored, or that a late event
// can still reopen. A new condition on the open session needs no earlier event. The zero value bounds nothing.
//
// Keys are divided into groups by [KeyGroup], so that a long session makes a backfill read further only for the
// groups of its user and their merged ids. A group identifies nobody.
type OpenSessions struct {
	// Since precedes the start of every session that Groups does not mark, in Unix milliseconds.
	Since int64 `json:"since"`
	// Groups has a letter for each group, or is empty. The n-th letter after A moves Since back by 2^n - 1 minutes.
	Groups string `json:"groups,omitempty"`
	// Oldest is the earliest such instant of any group.
	Oldest int64 `json:"oldest"`
}

// groupUnit is the unit of [OpenSessions.Groups], in milliseconds.
const groupUnit = 60 * 1000

// KeyGroup returns a key's group. If groups is a multiple of the partition count, each group lies in one partition.
func KeyGroup(key membership.UserKey, groups int) int {
	token, _ := routing.Encode(string(key)) // an invalid key has no messages
	return routing.Partition(token, groups)
}

// NewOpenSessions returns the bounds for sessions that begin after since, or after their group's instant.
func NewOpenSessions(since int64, groups []int64) OpenSessions {
	letters := make([]byte, len(groups))
	for g, at := range groups {
		units := (max(since-at, 0) + groupUnit - 1) / groupUnit
		letters[g] = 'A' + byte(bits.Len64(uint64(units)))
	}
	return OpenSessions{Since: since, Groups: string(letters)}.In(0, 1)
}

// In returns the bounds for the keys of one partition.
func (o OpenSessions) In(partition, partitions int) OpenSessions {
	o.Oldest = o.Since
	for g := partition; g < len(o.Groups); g += partitions {
		o.Oldest = min(o.Oldest, o.ofGroup(g))
	}
	if o.Oldest == o.Since {
		o.Groups = ""
	}
	return o
}

func (o OpenSessions) ofGroup(g int) int64 { return o.Since - (1<<(o.Groups[g]-'A')-1)*groupUnit }

// of returns an instant before the start of any open session that has a key's events.
func (o OpenSessions) of(key membership.UserKey) int64 {
	if o.Groups == "" {
		return o.Since
	}
	return o.ofGroup(KeyGroup(key, len(o.Groups)))
}

// A late event can reopen a session for reopenIdles idle timeouts after its last activity. A session is short if
// shortPerIdle of them take less than one timeout.
const reopenIdles, shortPerIdle = 2, 4

// ShortReach returns how long after its start a session can be open or be reopened without having an [Extent].
func ShortReach(idle audience.Millis) audience.Millis { return reopenIdles*idle + idle/shortPerIdle }

// Extent tells a later backfill where the events of a long session are. Final is 0 if the key has none.
type Extent struct {
	// Final is a multiple of the idle timeout from which no late event can reopen the session, in Unix milliseconds.
	Final int64
	// Idles is how many idle timeouts before Final the session began, rounded up.
	Idles int64
	// Merged lists the other keys that may have events of it. It must not be modified.
	Merged []membership.UserKey
	// Unlisted is the step's ingestion time if, because of it, some user's Merged may lack a key: history has passed
	// through this key to another, or this key's list is full.
	Unlisted int64
}

// Extent returns Final and Idles for the long sessions that are open or can be reopened.
func (s *State) Extent(idle audience.Millis, now int64) (x Extent) {
	unit := int64(idle)
	for i := len(s.sessions) - 1; i >= 0 && s.sessions[i].last > now-reopenIdles*unit; i-- {
		if v := &s.sessions[i]; v.last-v.begin >= unit/shortPerIdle {
			x.Final = max(x.Final, (v.last/unit+reopenIdles+1)*unit)
			x.Idles = x.Final/unit - v.begin/unit
		}
	}
	return x
}
