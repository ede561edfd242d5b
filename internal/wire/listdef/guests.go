package listdef

import (
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// SubjectGuests takes [Keys], and responds with those that are known only as anonymous IDs.
	SubjectGuests = subject.AdminPrefix + "guests"
	// KeysMax bounds the keys of a request.
	KeysMax = 1000
)

// Keys is the request and the response on [SubjectGuests].
type Keys struct {
	Keys []membership.UserKey `json:"keys"`
}
