// Package pause defines the record that pauses a stored destination or a channel. Operators and restores both write it,
// and every release with stored destinations obeys a destination's, so that pause survives a rollback.
package pause

import "time"

// Records is the kind of the records, whose keys are the destinations' names and the results of [ChannelKey].
const Records = "destination-switch"

// ChannelKey returns the key of a channel's record. No destination's name has an underscore.
func ChannelKey(name string) string { return "channel_" + name }

// ChannelEvaluation is the first evaluation version whose builds obey a channel's record.
const ChannelEvaluation = 19

// SkipEvaluation is the evaluation version of 0.3.0. Earlier builds ignore SkipUntil, and a webhook's pause.
const SkipEvaluation = 17

// Switch is a destination's or a channel's last pause, resume or skip.
type Switch struct {
	Created  time.Time `json:"created"` // of the resource, so that a recreated one starts unpaused
	Paused   bool      `json:"paused"`
	Restored bool      `json:"restored,omitempty"` // a restore has paused it
	At       time.Time `json:"at"`
	// SkipUntil is the time up to which a trigger drops all entries, and a mirror the superseded ones.
	SkipUntil time.Time `json:"skipUntil,omitzero"`
}
