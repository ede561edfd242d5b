package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// EvaluationVersion identifies the builds that can run side by side and read each other's state. Within one
// evaluation version, results and stored formats change only with a revision's level: see [RuleSet.Level].
const EvaluationVersion = 22

// EvaluationOldest is the oldest evaluation version from which this build can upgrade.
const EvaluationOldest = 7

// RuleSet is one revision of all audiences in compiled form. It is immutable and safe for concurrent use.
//
// It holds each distinct leaf condition once. An index finds an event's conditions by call, name and property
// value, and each condition lists the decisions that depend on it. So the cost of an event grows with its
// matches, not with the number of audiences.
type RuleSet struct {
	revision   uint64
	evaluation int
	level      level.Level
	storedBy   int // see WithStoredBy
	keys       []membership.AudienceKey
	defs       map[membership.AudienceKey]audience.Versioned

	edit, previousEdit uint64 // see WithEdits

	declarations []audience.Versioned // by key
	entities     []entity             // by name
	scopes       membership.Scopes    // their names
	consents     consents

	models     []*audience.Model   // by name
	listed     map[string][]string // see WithColumns; nil lists every column
	rows       model.Tables        // see WithRows; nil until then
	load       *load               // see AsLoad; nil for an edit
	rowReaders []condIndex         // the conditions that depend on current rows

	placeholders    membership.Placeholders
	forgetAnonymous audience.Millis
	forgetBlank     audience.Millis
	channels        []Channel
	addressSecret   []byte

	conds          []condition // by id
	bySignature    map[uint64][]condIndex
	decisions      []decision // in the order of evaluation
	decisionByName map[string]decisionIndex
	first          []decisionIndex // decided at a key's first message

	sessionSpan int64 // the maximum over all conditions
	blankness   blankness

	paths          *pathSet
	events         *eventIndex
	reads          int // the number of typedReads
	traits         *traitIndex
	sessionIndex   *sessionIndex
	context        []contextPath // by path
	userConditions []condIndex
	entry          []entryNodes // by index in entryPaths
	values         *valueSet    // nil without attributes and carry

	measurements map[uint64]*measurement // by id; nil without holdouts and goals
	heldOutOf    *membership.AudienceKey // see HoldingOut

	constantDates []condIndex // see [attributeLeaf.datedWithoutHistory]
	// scheduledClocks are the audiences that depend on both a schedule and a time condition, except announcements.
	scheduledClocks []decisionIndex
}

// Revision returns the revision the set was compiled as.
func (rs *RuleSet) Revision() uint64 { return rs.revision }

// Evaluation returns the evaluation version that the set was compiled for.
func (rs *RuleSet) Evaluation() int { return rs.evaluation }

// Level returns the level that the set was compiled at, which decides between a release's results and the
// previous one's.
func (rs *RuleSet) Level() level.Level { return rs.level }

// WithStoredBy returns the rule set of a revision that another evaluation version stored. The change to that revision
// then resets max_entries where that version did, so that a replay agrees with what happened.
func (rs *RuleSet) WithStoredBy(evaluation int) *RuleSet {
	if evaluation == rs.storedBy {
		return rs
	}
	with := *rs
	with.storedBy = evaluation
	return &with
}

// Audiences returns the keys of all audiences, sorted. The caller must not
// change the slice.
func (rs *RuleSet) Audiences() []membership.AudienceKey { return rs.keys }

// Definition returns the definition of an audience.
func (rs *RuleSet) Definition(key membership.AudienceKey) (*audience.Definition, bool) {
	v, ok := rs.defs[key]
	return v.Definition, ok
}

// Definitions returns the definitions of all audiences, in the order of their keys.
func (rs *RuleSet) Definitions() []audience.Versioned {
	all := make([]audience.Versioned, len(rs.keys))
	for i, key := range rs.keys {
		all[i] = rs.defs[key]
	}
	return all
}

// condition finds a condition by its id.
func (rs *RuleSet) condition(id uint64) (condIndex, bool) {
	i, ok := slices.BinarySearchFunc(rs.conds, id, func(c condition, id uint64) int { return cmp.Compare(c.id, id) })
	return condIndex(i), ok
}
