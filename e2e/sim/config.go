package sim

import (
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
)

// Config is one run.
type Config struct {
	Seed     uint64
	Language generate.Language
	// Without takes rules of the machine out, to see that each matters.
	Without partition.Rule
	// WithoutLinks takes rules of signing in out of the sessions.
	WithoutLinks session.Rule
	// SignIns has keys sign in as others. Owners are then held to one thread that
	// reads the same logs, and to a ledger.
	SignIns bool
	// Imports adds import messages. The auditor cannot judge them together with SignIns.
	Imports bool
	// Loss lets a stream lose its tail, which is judged more weakly.
	Loss    Loss
	Upgrade Upgrade
	Trace   bool
}

// Loss says what is lost, once in the run.
type Loss uint8

// What a run may lose.
const (
	LoseNothing Loss = iota
	LoseLogTail
	LoseTransitionsTail
	PurgeTransitions
)

// The size of a run.
const (
	partitions   = 3
	nodes        = 3
	ownersMax    = 3 // of one partition at once
	users        = 20
	audiencesMin = 12
	messagesMin  = 300
	faultsMin    = 5
)

// start is when virtual time begins: a Sunday, 09:30 UTC, in Unix
// milliseconds.
const start int64 = 1_789_896_600_000

// logRetention is how long the logs promise to keep their messages: longer than most
// backfills ask for, and shorter than some.
const logRetention audience.Millis = 25 * 60 * 1000

// idleRetention is how long a key may be silent before it is forgotten.
const idleRetention audience.Millis = 2 * 60 * 60 * 1000

const millisecond = 1_000_000 // in nanoseconds
