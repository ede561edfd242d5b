// Package level says which release's behavior an installation has, so that two releases can run side by side.
//
// For example, an installation of 0.9.0 has level 23. A node of this build joins it, and computes and stores
// what 0.9.0 would. When all nodes have been replaced, `usher finalize` stores the same definitions as a revision
// with level 24. Each log activates that revision at one position, so every replay switches at the same message.
//
// Code asks a named gate in gates.go, and does not compare levels. A step asks its rule set's level.
// Code outside the evaluator asks the level of the newest revision.
package level

import (
	"errors"
	"fmt"
)

// Level identifies the results, the words of definitions and the stored formats of a release.
type Level int

const (
	// Base is the level of 0.8.0, and of an installation that was upgraded from an older release.
	Base Level = 22
	// Previous is the level of the last release, 0.9.0. Test each new gate at this level and at Newest.
	Previous Level = 23
	// Newest is the highest level of this build. New installations and offline commands have it.
	Newest Level = 24
)

// Of returns the level of a revision whose manifest has the given evaluation.
func Of(evaluation int) Level { return min(max(Level(evaluation), Base), Newest) }

// ErrNotFinalized is wrapped by the refusal of something that nodes of an older release cannot read. It names the
// new build, because an older one finds nothing to finalize at its own highest level.
var ErrNotFinalized = errors.New("run `usher finalize` with the new build once all nodes are upgraded")

// Refuse returns the error for a new word or setting whose gate is closed. The error names the level that opens the
// gate. For example: at.Refuse(level.Level.HasTiming, "send_during").
func (l Level) Refuse(gate func(Level) bool, what string) error {
	needed := l
	for needed < Newest && !gate(needed) {
		needed++
	}
	return fmt.Errorf("%s needs level %d, but the installation has level %d: %w", what, needed, l, ErrNotFinalized)
}

// Notice says in one line that an installation at this level is not finalized. It is empty at the newest level.
func (l Level) Notice() string {
	if l >= Newest {
		return ""
	}
	return fmt.Sprintf("the upgrade is not finalized (level %d of %d): %v", l, Newest, ErrNotFinalized)
}
