package audit

import (
	"slices"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// ruleSet is one revision's definitions as a log activated them, with the history of their conditions.
type ruleSet struct {
	revision   uint64
	level      level.Level // zero is the newest
	seq        uint64      // of the message that activated it; 0 for the first
	at         int64
	scope      string // the entity, or "" for users
	owned      bool   // that entity has owners
	undeclared bool   // this revision lacks that entity
	createdBy  []string
	firstOrder int                           // order of the first transition that it causes
	knew       func(membership.UserKey) bool // Upgrade.Knew
	defs       map[membership.AudienceKey]audience.Versioned
	order      []membership.AudienceKey // of evaluation
	caps       []*audience.Definition   // also in defs: see lowerCaps
	consents   declarations             // the declared traits
	bounds     map[membership.AudienceKey]bounds

	// from is the revision since which a condition counts events, in every log. identity is its canonical
	// form.
	from     map[audience.Condition]uint64
	identity map[audience.Condition]string
	origin   map[string]uint64             // by identity
	distinct map[string]audience.Condition // by identity

	// inherited lists the conditions that inherit state from previous.
	previous  *ruleSet
	inherited map[string]inheritance
	backfills *ruleSet // set if this is the fresh rule set of another's backfill

	models   *models
	isLoad   bool                        // only its rows differ from those of previous
	unlisted map[audience.Condition]bool // it reads a column through an event that no load has brought

	// read is the revision since which some definition reads each context path; see contextKey.
	read map[string]uint64

	values values
	plan   backfillPlan // of its backfill
	// remoteLinks has the users whose backfill includes other logs; see remoteLinksFor.
	remoteLinks map[membership.UserKey][]link
}

// newRuleSet returns the rule set that follows previous, which is nil for the first.
func newRuleSet(previous *ruleSet, revision, seq uint64, at int64, defs []audience.Versioned, content *models) *ruleSet {
	f := &ruleSet{
		revision: revision, seq: seq, at: at, models: content,
		unlisted: make(map[audience.Condition]bool),
		defs:     make(map[membership.AudienceKey]audience.Versioned, len(defs)),
		from:     make(map[audience.Condition]uint64),
		identity: make(map[audience.Condition]string),
		origin:   make(map[string]uint64),
		distinct: make(map[string]audience.Condition),
		bounds:   make(map[membership.AudienceKey]bounds, len(defs)),
		read:     make(map[string]uint64),
	}
	f.consents, defs = splitConsents(defs)
	defs = slices.DeleteFunc(defs, func(d audience.Versioned) bool { return d.Model != nil })
	for _, d := range f.values.lower(lowerCaps(defs), content) {
		if f.defs[d.Audience] = d; d.Cap != nil {
			f.caps = append(f.caps, d.Definition)
		}
		f.bounds[d.Audience] = boundsOf(d.Schedule)
		walk(d.When, func(c audience.Condition) { f.adopt(c, previous) })
	}
	f.order = evaluationOrder(f.defs)
	if f.previous = previous; previous != nil {
		f.inherited = f.inheritances(previous)
	}
	return f
}

// adopt gives a condition the first revision of an equivalent one in previous, or else this revision.
func (f *ruleSet) adopt(c audience.Condition, previous *ruleSet) {
	reads := f.models.readsOf(c)
	f.unlisted[c] = reads.unlisted
	id := canonical(c) + f.values.identitySuffix(c) + reads.suffix()
	start := f.revision
	if previous != nil {
		if kept, known := previous.origin[id]; known {
			start = kept
		}
	}
	f.identity[c], f.origin[id], f.from[c], f.distinct[id] = id, start, start, c
	if c, is := c.(*audience.ContextProperty); is {
		path := f.contextKey(c)
		f.read[path] = f.revision
		if previous == nil {
			return
		}
		if since, known := previous.read[path]; known {
			f.read[path] = since
		}
	}
}

// active reports whether an audience is evaluated.
func (f *ruleSet) active(key membership.AudienceKey) bool {
	d, known := f.defs[key]
	return known && d.Status != audience.Paused && !f.suspended(d.Definition)
}

// walk visits a condition and all below it.
func walk(c audience.Condition, visit func(audience.Condition)) {
	visit(c)
	for _, member := range membersOf(c) {
		walk(member, visit)
	}
}

func membersOf(c audience.Condition) []audience.Condition {
	switch c := c.(type) {
	case *audience.Group:
		return c.Of
	case *audience.AtLeast:
		return c.Of
	case *audience.Not:
		return []audience.Condition{c.Of}
	case *audience.Held:
		return []audience.Condition{c.Of}
	}
	return nil
}

// references lists the audiences that a condition refers to.
func references(c audience.Condition) []membership.AudienceKey {
	var out []membership.AudienceKey
	walk(c, func(c audience.Condition) {
		if m, is := c.(*audience.Membership); is {
			out = append(out, m.Audience)
		}
	})
	return out
}

// evaluationOrder sorts audiences topologically, always taking the smallest key whose references, and
// predecessors in caps, are evaluated.
func evaluationOrder(defs map[membership.AudienceKey]audience.Versioned) []membership.AudienceKey {
	var waiting, order []membership.AudienceKey
	for key := range defs {
		waiting = append(waiting, key)
	}
	slices.Sort(waiting)
	higher := outranking(defs)
	for len(waiting) > 0 {
		i := slices.IndexFunc(waiting, func(key membership.AudienceKey) bool {
			return !slices.ContainsFunc(append(references(defs[key].When), higher[key]...), func(other membership.AudienceKey) bool {
				return slices.Contains(waiting, other)
			})
		})
		if i < 0 {
			panic("audit: audiences refer to each other in a circle")
		}
		order = append(order, waiting[i])
		waiting = slices.Delete(waiting, i, i+1)
	}
	return order
}
