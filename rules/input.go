package rules

import "github.com/usher-audiences/usher/rules/membership"

// Input is one log message for one key. At is its ingestion time in Unix milliseconds, and Seq its log
// sequence; a key receives its inputs in (At, Seq) order. Every deadline at or before At fires before the
// input is applied.
type Input struct {
	Kind InputKind
	At   int64
	Seq  uint64
	// Partition identifies the log that holds the message.
	Partition int
	Event     *Event       // EventInput
	Traits    *TraitUpdate // TraitsInput
	Rules     *RuleSet     // RulesInput
	// Backfill is the initial state of new conditions, or nil.
	Backfill *Backfill // RulesInput
	Transfer *Transfer // TransferInput
	// Follows marks an input that directly follows a message and shares its position: a transfer in a log
	// that stores none, or a change of evaluation version. The latter applies after all inputs that the key
	// has processed, even later ones.
	Follows bool
	// Order is the index of the next transition at that position.
	Order int
	// QuietBefore is set in a change of evaluation version. It is the first deadline that had an output under
	// the earlier version.
	QuietBefore int64
	// WholeOnly marks a message from before evaluation 21, whose withdrawals are lost if it exceeds a size limit.
	WholeOnly bool
}

// InputKind is the kind of an [Input].
type InputKind uint8

// The kinds of input.
const (
	// EventInput is a behavioural event of the key.
	EventInput InputKind = iota
	// TraitsInput merges traits. It is not activity.
	TraitsInput
	// TickInput only advances time: deadlines at or before At fire.
	TickInput
	// RulesInput activates another rule set for the key.
	RulesInput
	// TransferInput is a message of an identity merge, from another key.
	TransferInput
)

// TraitUpdate is the decoded body of a traits.<key> message.
type TraitUpdate struct {
	Key         membership.UserKey
	UserID      string
	AnonymousID string
	Timestamp   int64          // event time in Unix milliseconds; Never if it has none
	Traits      map[string]any // merged at the top level; nil deletes
	Public      bool           // see Event.Public
	Imported    bool           // the values were loaded in bulk, and did not just change
	Owner       string         // the user id that claims the key, if that is an owned entity
	Oversize    *Oversize      // set if only its withdrawals count: see [RuleSet.Withdrawals]

	initial      []any  // the names of the values that a sync sends for the first time, or again
	changedAfter int64  // the other values changed at an unknown time after this; 0 if they did at Timestamp
	context      string // the message from its context on, or ""
	ofEvent      bool   // the traits are those of an identify or group call
}
