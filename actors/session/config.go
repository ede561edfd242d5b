package session

import (
	"github.com/usher-audiences/usher/internal/wire/activity"
	"github.com/usher-audiences/usher/rules/audience"
)

// idleDefault is the default of Config.Idle.
const idleDefault audience.Millis = 30 * 60 * 1000

// Config holds the installation's settings for every user. The zero value is usable.
type Config struct {
	Idle audience.Millis // session timeout, from the last activity; default 30 minutes
	// Forget is the retention of an inactive user's state; 0 means unlimited. See [Session.RetentionStart]. Every
	// caller that steps a key must use the same value.
	Forget audience.Millis
	// NoActivity names events that neither start nor extend a session, such as a background tab's heartbeat.
	// "Tab *" matches every name with that prefix. The events still count in conditions.
	NoActivity []string
	// NoActivityBefore replaces NoActivity for the events that were ingested before it changed.
	NoActivityBefore []activity.Period
	// LinkCalls makes every call with both a user id and an anonymous id merge them, not only identify and
	// alias.
	LinkCalls bool

	// Without disables rules of the merge protocol. Only the simulation sets it, to show that each rule is
	// necessary.
	Without Rule
}

func (c Config) validate() Config {
	if c.Idle <= 0 {
		c.Idle = idleDefault
	}
	return c
}
