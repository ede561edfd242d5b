// Package logsample lets the checks of "usher doctor" share one read of the latest log messages.
package logsample

import (
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Max is how many of the latest log messages are read, over all partitions.
const Max = 50_000

// Site is what the messages are checked against.
type Site struct {
	Revision     uint64
	Definitions  []*audience.Definition
	Placeholders membership.Placeholders
	Idle         audience.Millis // the session timeout
	LinkCalls    bool
	Now          time.Time // by the servers' clock
}

// Observer is a further check of the sample that package bus reads for its check of identities.
type Observer interface {
	// Begin is called first. After an error there are no further calls.
	Begin(Site) error
	// Add gets each message, and must not retain it.
	Add(*partition.Message)
	// End is called if the whole sample was read. It returns the user ids that the observer reports as shared by
	// many people, which need no second warning.
	End() (crowded []string)
}
