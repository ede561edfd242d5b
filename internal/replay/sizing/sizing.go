// Package sizing says how long anonymous visitors stay stored, which definitions keep them, and what they cost.
//
// Each snapshot and each membership record is a subject in the memory of the NATS servers that hold its stream.
// [Subjects] and [Memory] are the formula of the sizing guide and of `usher doctor`. [Follower] runs a visitor's
// state forward in the real engine, so it needs no model of expiry.
package sizing

import (
	"time"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// Day is the unit of the rates.
	Day audience.Millis = 24 * 60 * 60 * 1000
	// Horizon ends a projection. A subject that stays longer counts for this long.
	Horizon = 365 * Day
	// purgeDelay is about how long an expired subject waits for its cleaning: less for a blank visitor's snapshot, and
	// more without --forget-blank.
	purgeDelay = 3 * Day

	// SubjectMemory is a server's resident memory for one subject after a crash, in bytes. See
	// docs/reference/capacity.md#unit-costs.
	SubjectMemory = 450
)

// Subjects returns how many subjects are stored in a steady state, if perDay arrive and each expires after stay.
func Subjects(perDay float64, stay audience.Millis) float64 {
	return perDay * float64(min(stay, Horizon)+purgeDelay) / float64(Day)
}

// Memory returns the bytes that a server needs for the subjects that it holds.
func Memory(subjects float64) float64 { return subjects * SubjectMemory }

// ShortRetention returns the retention of blank visitors, or else the one that --forget-blank would set if the logs
// are kept for keep.
func ShortRetention(set *rules.RuleSet, keep time.Duration) audience.Millis {
	if short := set.ForgetBlank(); short > 0 {
		return short
	}
	return audience.Millis(keep.Milliseconds()) + 2*Day
}
