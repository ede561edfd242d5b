package membership

import "cmp"

// Position locates a transition in its partition's log. Every node derives the same one. At is the ingestion
// time, or the exact deadline, in Unix milliseconds. Seq is the sequence of the causing message, or 0 for a
// deadline. Order is the index within that evaluation.
type Position struct {
	At    int64
	Seq   uint64
	Order int
}

// Compare orders positions by (At, Seq, Order).
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.At, q.At), cmp.Compare(p.Seq, q.Seq), cmp.Compare(p.Order, q.Order))
}

// TransitionKind distinguishes entries from exits.
type TransitionKind uint8

// The kinds of transition. A membership record's n is odd after an entry and even after an exit. NoTransition
// is the kind of an empty record.
const (
	NoTransition TransitionKind = iota
	Entered
	Exited
)

// String returns the word used on the wire.
func (k TransitionKind) String() string {
	return [...]string{"", "entered", "exited"}[k]
}

// Cause is the kind of input that caused a transition.
type Cause string

// The causes.
const (
	CauseEvent        Cause = "event"
	CauseTraits       Cause = "traits"
	CauseWindow       Cause = "window"
	CauseSessionStart Cause = "session_start"
	CauseSessionEnd   Cause = "session_end"
	CauseDeadline     Cause = "deadline"
	CauseRuleChanged  Cause = "rule_changed"
	CauseMerge        Cause = "merge"
	CauseImport       Cause = "import"
	// CauseReconciled marks a transition that replaces a lost one, or reverts the effect of lost messages.
	CauseReconciled Cause = "reconciled"
	// CauseExpired marks an anonymous visitor's exit at the end of their retention.
	CauseExpired Cause = "expired"
	// CauseChanged marks the exit and the entry by which a member's carried field with on_change gets a new
	// value.
	CauseChanged Cause = "changed"
	// CauseErased marks the exit that a destination with on_erasure gets for an erased user.
	CauseErased Cause = "erased"
)

// ByTime reports whether the cause is a deadline rather than a message.
func (c Cause) ByTime() bool {
	return c == CauseWindow || c == CauseDeadline || c == CauseSessionEnd || c == CauseExpired
}

// Transition is one decided entry or exit. It has no n, which the membership record assigns when it is
// published.
type Transition struct {
	Kind        TransitionKind
	Audience    AudienceKey
	Version     uint64 // of the audience's definition
	Shadow      bool   // published under shadow.> only
	Imported    bool   // an entry caused by an import or a first sync, or by an event or identity merge more than a day old
	Key         UserKey
	Scope       string // the entity that Key belongs to; empty for a user
	UserID      string
	AnonymousID string
	SessionID   string
	Position    Position
	Cause       Cause
	// MergedWith is the other key of an identity merge: the user for an anonymous key, and the anonymous key
	// for the user.
	MergedWith UserKey
	MessageID  string // of the event that caused it, if one did
	EventName  string
	ExpiresAt  int64 // Unix milliseconds; Never if time alone cannot change it
	Because    []Reason
	// Data holds the audience's carried fields. Inexact names those that lost events at a memory
	// limit, and Omitted those that were dropped to fit [CarriedMax].
	Data             Values
	Inexact, Omitted []string
}

// Live reports whether the user's own activity or the passage of time caused the transition, rather than a change of
// definitions, old data or a repair.
func (t *Transition) Live() bool {
	byOperator := t.Cause == CauseRuleChanged || t.Cause == CauseImport || t.Cause == CauseReconciled
	return !byOperator && !t.Imported
}

// Reason is one condition's result at a transition.
type Reason struct {
	Condition string `json:"condition"`
	Observed  any    `json:"observed"`
	Needs     string `json:"needs"`
	True      bool   `json:"true"`
	Inexact   bool   `json:"inexact,omitempty"`
	// Decisive is set if this result gives the audience's condition its own. It is never set before evaluation 21.
	Decisive bool `json:"decisive,omitempty"`
	// Negated is set for a decisive condition that the audience needs to be false.
	Negated bool `json:"negated,omitempty"`
}

// Never is a time in Unix milliseconds that is later than all others.
const Never int64 = 1<<63 - 1

// AudienceKey names an audience: lower-case letters, digits and dashes. It is
// also the audience's subject token.
type AudienceKey string

// UserKey identifies a user's state: the user id, or else the anonymous id, as sent (not percent-encoded).
type UserKey string
