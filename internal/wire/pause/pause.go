// Package pause defines the record that pauses a stored destination. Operators and restores both write it,
// and every release with stored destinations obeys it, so a pause survives a rollback.
package pause

import "time"

// Records is the kind of the records, whose keys are the destinations' names.
const Records = "destination-switch"

// SkipEvaluation is the evaluation version of 0.3.0. Earlier builds ignore SkipUntil, and a webhook's pause.
const SkipEvaluation = 17

// Switch is a destination's last pause, resume or skip.
type Switch struct {
	Created  time.Time `json:"created"` // of the destination, so that a recreated one starts unpaused
	Paused   bool      `json:"paused"`
	Restored bool      `json:"restored,omitempty"` // a restore has paused it
	At       time.Time `json:"at"`
	// SkipUntil is the time up to which a trigger drops all entries, and a mirror the superseded ones.
	SkipUntil time.Time `json:"skipUntil,omitzero"`
}
