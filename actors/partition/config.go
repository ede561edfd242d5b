package partition

import (
	"cmp"
	"fmt"

	"github.com/usher-audiences/usher/internal/wire/activity"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Config names the partition that a [Machine] owns and bounds its resources. Zero values select the defaults.
type Config struct {
	Partition  int
	Partitions int // of the installation

	SessionsMax int             // visitors in memory, active or packed; the least recently used beyond it are evicted. Default 100,000
	RestAfter   audience.Millis // idle time after which a saved user is passivated and its snapshot packed in memory, space permitting. Default 0: neither happens
	RestMin     int             // visitors that stay active despite RestAfter, for up to an hour. Default 2,048
	UndoneMax   int             // pending messages, inputs, transitions and evictions at which reading pauses. Default: a quarter of SessionsMax, within 512 to 8,192
	SavesMax    int             // concurrent saves for eviction. Default 512
	RoundMax    int             // concurrent saves of a checkpoint round, limited so that events do not queue behind them. Default 64
	RoundWorth  int             // replay cost, in users to load (16 messages count as one), from which a due round starts. Default 0: always
	RoundWait   audience.Millis // time after which a due round starts whatever the replay cost
	RoundTime   audience.Millis // minimum time over which a round spreads its saves, so that they delay few events. Default 0: no spreading
	LeaveMax    int             // RoundMax for the rounds before a drain, which must be short. Default 32
	LoadsMax    int             // concurrent snapshot loads for a rule change, limited so that live users do not queue behind them. Default 4
	ReplaysMax  int             // keys that a backfill holds in memory, with StoreBackfills. Default 4,096
	TickEvery   audience.Millis // minimum interval between ticks. Default 5 ms

	// RescanAfter is the minimum interval between the scans that remove purged snapshots from the index of
	// saved keys. Default 0: the index only grows.
	RescanAfter audience.Millis

	// Keep is the log's promised retention; 0 is forever. Each rules message records it, so that a backfill
	// never depends on later purges.
	Keep audience.Millis

	// Forget is the retention of inactive users, which must equal the user states' own; 0 is unlimited.
	Forget audience.Millis

	// Evaluation is this owner's evaluation version. Default: [rules.EvaluationVersion]. Tests set it to
	// simulate two builds.
	Evaluation int

	// Plan plans a backfill. Default: [rules.NewReplay]. That is slow with many audiences, so a driver may
	// cache its result across partitions.
	Plan func(from, to *rules.RuleSet) *rules.Replay

	// Unaffected reports whether a rule change leaves a user's stored state, which is valid under from, exactly
	// as it is. Such a user keeps the snapshot of an earlier revision (rule 12). If it is nil, every change
	// loads and saves every user.
	Unaffected func(key membership.UserKey, state []byte, from *rules.RuleSet, change rules.Input) bool

	// Moved, if not nil, is called during Step with each membership that is stored or found.
	Moved func(Move)

	// Members, if not nil, returns an audience's members as Moved has reported them, in a fixed order. When
	// the audience is stopped, they get the change before any sweep finds them.
	Members func(membership.AudienceKey) []membership.UserKey

	// Reconcile runs a reconciliation once the log is caught up, like the input [Reconcile]. One always runs
	// after a detected loss.
	Reconcile bool

	// StoreBackfills bounds a backfill's memory, and lets the next owner continue it. The driver must then be a
	// [BackfillBus], and its temporary states those of package session.
	StoreBackfills bool

	// Defer gives each request for a membership record its [Turn]. It needs a [DeferringBus].
	Defer bool

	// StagedErasure restarts an erased key before the log is searched. It needs ErasureList and a
	// [StagedErasureBus].
	StagedErasure bool
	// FilterLog reports the keys in each range of the log: see [StoreFilter]. It needs a [FilterBus].
	FilterLog bool
	// ErasureList records each erasure in the log and drops the key's late messages: see [ErasureList]. The
	// driver must then be an [ErasureBus].
	ErasureList bool
	// NoActivity names the events that do not end an erasure's block on trait updates.
	NoActivity []string
	// NoActivityBefore replaces NoActivity for the events that were ingested before it changed.
	NoActivityBefore []activity.Period

	// Without disables rules of docs/internals/protocol.md. Only the simulation sets it, to confirm that each rule
	// matters.
	Without Rule
}

func (c Config) validate() Config {
	if c.Partitions < 1 || c.Partition < 0 || c.Partition >= c.Partitions {
		panic(fmt.Sprintf("partition: %d of %d partitions", c.Partition, c.Partitions))
	}
	orDefault(&c.SessionsMax, 100_000)
	orDefault(&c.RestMin, 2_048)
	orDefault(&c.SavesMax, 512)
	orDefault(&c.RoundMax, 64)
	orDefault(&c.LeaveMax, 32)
	orDefault(&c.LoadsMax, 4)
	orDefault(&c.ReplaysMax, 4_096)
	orDefault(&c.TickEvery, 5)
	c.Evaluation = cmp.Or(c.Evaluation, rules.EvaluationVersion)
	if c.Plan == nil {
		c.Plan = rules.NewReplay
	}
	return c
}

// orDefault sets a field to value unless it is positive.
func orDefault[T int | audience.Millis](field *T, value T) {
	if *field <= 0 {
		*field = value
	}
}

// Rule is a set of the rules of docs/internals/protocol.md.
type Rule uint32

// The rules that can be disabled, with their numbers. Each comment says what a machine does without the rule.
const (
	// RulePosition (1): a deadline is stamped with the message that noticed it.
	RulePosition Rule = 1 << iota
	// RuleRegister (2): a refused publish counts as done, and the membership record is adopted.
	RuleRegister
	// RuleReread (3): a publish in doubt counts as stored.
	RuleReread
	// RuleQuiet (4): a user is saved while transitions are unacknowledged.
	RuleQuiet
	// RuleLater (5): a refused snapshot overwrites the stored one.
	RuleLater
	// RuleDone (6): the checkpoint names the last message read instead of the floor.
	RuleDone
	// RuleTakeover (7): snapshots are not scanned for deadlines.
	RuleTakeover
	// RuleLogTime (8): inputs carry the raw timestamp, which can go backwards.
	RuleLogTime
	// RuleCursor (9): a cursor that does not match is not noticed.
	RuleCursor
	// RuleTransitionsTail (10): a lost tail of the transitions is not noticed.
	RuleTransitionsTail
	// RuleRevision (12): any revision read from the log becomes active.
	RuleRevision
	// RuleBackfill (21): a backfill uses whichever messages the log still holds.
	RuleBackfill
	// RuleForget (11): a key is erased while it has work in progress, and before a checkpoint names the
	// erasure.
	RuleForget
	// RuleSilent (11): an inactive key's snapshot expires although the key is a member of an audience.
	RuleSilent
	// RuleRebuild (13): a key with an undecodable snapshot restarts empty at its next message.
	RuleRebuild
	// RuleBounds (13): an undecodable snapshot counts as missing, without an alarm.
	RuleBounds
	// RuleTakenOnce (14): a duplicate transfer is accepted again.
	RuleTakenOnce
	// RuleInOrder (15): transfers are sent as soon as a step returns them.
	RuleInOrder
	// RuleStoredFirst (16): a user is saved before their transfers are stored.
	RuleStoredFirst
	// RuleRulesFirst (22): a transfer does not wait for the definitions that its
	// sender has.
	RuleRulesFirst
	// RuleNobody (19): transfers in transit are delivered to an erased key.
	RuleNobody
	// RuleReconcile (25): membership records are not compared with user state.
	RuleReconcile
	// RuleFollow (20): a backfill omits the messages that arrive while it reads ahead.
	RuleFollow
	// RuleRecall (21): anonymous history is not copied to the user's log before a change.
	RuleRecall
	// RuleTogether (23): a log gets a change of rules when its own owner is ready.
	RuleTogether
	// RuleTombstones (11): an erasure's tombstone is not stored, so it ends with its owner.
	RuleTombstones
	// RuleResume (11): state that is older than its key's tombstone is loaded, and another
	// owner's erasure is resumed only if a checkpoint names it.
	RuleResume
)
