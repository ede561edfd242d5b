package sim

import (
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
)

// Config describes one run.
type Config struct {
	Seed     uint64
	Language generate.Language
	// Without disables protocol rules in the partition machine, to show that each is needed.
	Without partition.Rule
	// WithoutLinks disables rules of identity merges in the user state.
	WithoutLinks session.Rule
	// SignIns adds identity merges. The results are then checked against a single-threaded reference that
	// reads the same logs, and against a ledger.
	SignIns bool
	// Entities adds entities with their audiences, copies and erasures. It needs SignIns.
	Entities bool
	// Addresses adds channels, opt-outs and the records of addresses. It needs SignIns.
	Addresses bool
	// Imports adds import messages. The auditor cannot check them together with SignIns.
	Imports bool
	// Models adds rules that read models, and loads at random steps.
	Models bool
	// Timing adds schedules, announcements and enter_during, which otherwise only some seeds have.
	Timing bool
	// SmallEdits adds many rule changes that affect few users.
	SmallEdits bool
	// Blank draws audiences and traffic that leave many anonymous visitors blank.
	Blank bool
	// Pages adds many queries, and compares the membership records that they get with the stored ones.
	Pages bool
	// Finalize starts at an older release's level, with audiences whose results depend on the level, and finalizes
	// at random steps. The seed selects one of levelPaths.
	Finalize bool
	// Loss makes a stream lose its tail, which weakens the checks.
	Loss    Loss
	Upgrade Upgrade
	Trace   bool
}

// hasTiming reports whether the run has schedules. Their sale would leave no visitor blank.
func (c *Config) hasTiming() bool {
	if c.Finalize {
		return levelPath(c.Seed)[0].HasTiming()
	}
	return c.Timing || (c.Seed%7 == 0 && !c.Blank)
}

// The random stream of schedules, and for how many milliseconds after its revision a run's date may be.
const (
	timingStream = 97
	timingSpan   = 4 * 60 * 60 * 1000
)

// Loss selects the data that a run loses, once.
type Loss uint8

// The kinds of loss.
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
	replaysMax   = 12 // keys in the memory of a backfill
	faultsMin    = 5
)

// start is when virtual time begins: a Sunday, 09:30 UTC, in Unix
// milliseconds.
const start int64 = 1_789_896_600_000

// logRetention is the logs' retention: longer than most backfills, and shorter than some.
const logRetention audience.Millis = 25 * 60 * 1000

// idleRetention is the idle time after which a key's state expires.
const idleRetention audience.Millis = 2 * 60 * 60 * 1000

const millisecond = 1_000_000 // in nanoseconds
