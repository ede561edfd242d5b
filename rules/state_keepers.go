package rules

import (
	"cmp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Keeper is a part of a definition that keeps anonymous visitors beyond the retention of blank ones. It only
// explains: the visitor's state decides.
type Keeper struct {
	Key   membership.AudienceKey // of the audience, attribute, cap or entity
	Place audience.Place
	// Who describes the visitors, as in "who enter it". It is empty for all of them.
	Who string
	// Broad reports that they are most visitors of any site.
	Broad       bool
	Why, Remedy string
	// For is about how long they stay after their last event, at most. If no duration bounds that, Until says what
	// does, as in "its measurement ends". Without either, they get the retention of anonymous visitors.
	For   audience.Millis
	Until string
	// Misses says what a new definition of this kind gets wrong about visitors who have expired, if anything, as in
	// "does not count their sessions".
	Misses string

	keeps func(s *State, at int64) bool // nil for an entity
}

// Keeps reports whether the keeper holds back a state of its rule set, whose deadlines have fired up to at. It is
// false for an entity, because the state does not list those that its user owns.
func (k *Keeper) Keeps(s *State, at int64) bool { return k.keeps != nil && k.keeps(s, at) }

// FirstSeen returns when the first session began, or 0 if there is none or it is no longer retained.
func (s *State) FirstSeen() int64 {
	if len(s.sessions) == 0 || s.sessionsBefore > 0 {
		return 0
	}
	return s.sessions[0].begin
}

// Keepers returns what keeps anonymous visitors for longer than short after their last event, sorted by key.
// idle is the session timeout.
func (rs *RuleSet) Keepers(short, idle audience.Millis) []Keeper {
	f := keeperSearch{set: rs, short: short, idle: idle, empty: NewEvaluator()}
	f.empty.Begin(&State{known: true, latest: position{at: 1}}, "", rs, 1)
	f.outlooks = make([]idleOutlook, len(rs.decisions))
	for i := range rs.decisions { // each follows those that it refers to
		f.outlooks[i] = f.outlookOf(&rs.decisions[i])
	}
	for _, key := range rs.keys {
		if d := rs.defs[key].Definition; d.Scope == "" {
			f.definition = d
			f.audience(rs.decisionByName[string(key)])
		}
	}
	for _, a := range rs.attributes() {
		if a.scope == 0 {
			f.definition = a.def.Definition
			a.value.eachOwnSource(f.condition)
		}
	}
	for _, d := range rs.declarations {
		f.definition = d.Definition
		f.declaration()
	}
	slices.SortStableFunc(f.found, func(a, b Keeper) int { return cmp.Compare(a.Key, b.Key) })
	return f.found
}

// keeperSearch is one call of [RuleSet.Keepers].
type keeperSearch struct {
	set         *RuleSet
	short, idle audience.Millis
	empty       *Evaluator    // of a visitor whose session and windows have ended
	outlooks    []idleOutlook // by decision
	definition  *audience.Definition
	found       []Keeper
}

// idleOutlook is what a rule can be for visitors whose session and windows have ended.
type idleOutlook struct {
	mayHold, mayFail bool
	// settles is how long after the last event windows and waits can change it. It leaves out those longer than the
	// short retention, which are keepers themselves.
	settles audience.Millis
}

func (f *keeperSearch) add(k Keeper) {
	k.Key = f.definition.Audience
	k.Place = cmp.Or(k.Place, f.definition.Place)
	k.Broad = k.Broad || k.Who == ""
	f.found = append(f.found, k)
}

func (f *keeperSearch) outlookOf(d *decision) idleOutlook {
	if d.paused() {
		return idleOutlook{mayFail: true}
	}
	o := f.nodeOutlook(&d.root)
	if o.settles > f.short {
		o.settles = 0
	}
	o.settles += d.held
	if a := d.audience.Definition; a != nil {
		o.settles += a.Linger
	}
	return o
}

func (f *keeperSearch) nodeOutlook(n *node) idleOutlook {
	switch n.kind {
	case leafNode:
		return f.leafOutlook(n.cond)
	case notNode:
		o := f.nodeOutlook(&n.kids[0])
		o.mayHold, o.mayFail = o.mayFail, o.mayHold
		return o
	}
	var holding, failing int
	var settles audience.Millis
	for i := range n.kids {
		kid := f.nodeOutlook(&n.kids[i])
		if kid.mayHold {
			holding++
		}
		if kid.mayFail {
			failing++
		}
		if kid.settles <= f.short {
			settles = max(settles, kid.settles)
		}
	}
	return idleOutlook{mayHold: holding >= n.need, mayFail: len(n.kids)-failing < n.need, settles: settles}
}

func (f *keeperSearch) leafOutlook(at condIndex) idleOutlook {
	c := &f.set.conds[at]
	switch l := c.leaf.(type) {
	case referenceLeaf:
		return f.outlooks[l.target()]
	case *bucketLeaf, *clockLeaf:
		return idleOutlook{mayHold: true, mayFail: true}
	}
	holds, _ := c.leaf.evaluate(f.empty, at)
	return idleOutlook{mayHold: holds, mayFail: !holds, settles: c.spans.retention}
}

func (f *keeperSearch) audience(at decisionIndex) {
	d, dec := f.definition, &f.set.decisions[at]
	first := len(f.found)
	f.rule(at)
	for i := range f.found[first:] {
		if k := &f.found[first+i]; k.For > 0 {
			k.For += d.Linger // a member outlasts the window by that
		}
	}
	for _, x := range f.set.expressionsOf(d) {
		x.eachOwnSource(f.condition)
	}
	if d.Goal != nil {
		id := dec.measurement.id
		f.add(Keeper{
			Who: "with " + d.Goal.Match.Label(), Broad: isBroad(&d.Goal.Match),
			Why: "its goal counts that event", Remedy: "remove the goal once you have the result",
			keeps: func(s *State, _ int64) bool { return len(s.measurement(id).goals) > 0 },
		})
	}
	if dec.paused() {
		return
	}
	if d.Measured() && d.Status == audience.Active {
		id := dec.measurement.id
		f.add(Keeper{
			Who: "who enter it", Until: "its measurement ends", Why: "they are enrolled", Remedy: "remove the holdout and the goal once you have the result",
			keeps: func(s *State, _ int64) bool {
				m := s.measurement(id)
				return m.enrolled()
			},
		})
	}
	if d.MaxEntries != nil {
		remedy := "use cooldown instead of max_entries"
		if d.Announces() { // an announcement must have max_entries
			remedy = "announce it only to signed-in users, with user: known"
		}
		f.add(Keeper{Who: "who enter it", Why: "max_entries counts their entries", Remedy: remedy, keeps: hasEntries(at)})
	}
	if end := f.outlooks[at].settles + d.Cooldown; end > f.short && d.Linger+d.Cooldown > 0 {
		f.add(Keeper{
			Who: "who enter it", For: end, Why: "its linger or cooldown is still running", Remedy: "shorten it",
			keeps: func(s *State, now int64) bool {
				i, ok := searchLifecycle(s.lifecycles, at)
				cools := ok && s.lifecycles[i].exited && later(s.lifecycles[i].exitAt, d.Cooldown) > now
				return cools || hasRecord(at)(s, now)
			},
		})
	}
}

// rule adds the keepers in the rule of an audience or of a held condition.
func (f *keeperSearch) rule(at decisionIndex) {
	dec := &f.set.decisions[at]
	if o := f.outlooks[at]; o.mayHold {
		k := Keeper{
			Broad: true, Why: "its rule is true without any event", Remedy: "also require a recent event, or user: known",
			Misses: "does not admit them before they return", keeps: hasRecord(at),
		}
		if dec.audience.Definition == nil {
			k.Why, k.Remedy = "its held condition is true without any event", "inside held, "+k.Remedy
		}
		if o.mayFail && !dec.timed {
			k.Who = "in its bucket"
		}
		f.add(k)
	}
	for _, of := range dec.leaves {
		switch l := f.set.conds[of].leaf.(type) {
		case *heldLeaf:
			f.rule(l.decision)
		case *attributeLeaf:
			if l.attribute.inline {
				l.attribute.value.eachOwnSource(f.condition)
			}
		default:
			f.condition(of)
		}
	}
}

const contextWhy, contextRemedy = "it remembers a context value", "read the value from a recent event instead, such as with where"

// keepingLeaf is a [statefulLeaf] whose spans do not tell whom it keeps.
type keepingLeaf interface {
	keeper(c condIndex) Keeper
}

func (f *keeperSearch) condition(at condIndex) {
	c := &f.set.conds[at]
	known := func(s *State, _ int64) bool { return s.known }
	if span := mergeHorizonIdles*f.idle + audience.Millis(c.spans.session); c.scoped && span > f.short {
		f.add(Keeper{For: span, Why: "their sessions can matter that long", Remedy: "give the condition a duration as its window, instead of the session", keeps: known})
	}
	switch l := c.leaf.(type) {
	case *sessionLeaf:
		if l.property == sessionNumber {
			f.add(Keeper{
				Why: "it reads the session's number", Remedy: "have the page send whether the visitor is new, as a property of an event",
				Misses: "does not count their sessions", keeps: known,
			})
		}
	case *contextLeaf:
		f.add(Keeper{Why: contextWhy, Remedy: contextRemedy, keeps: known})
	case keepingLeaf:
		f.add(l.keeper(at))
	case statefulLeaf:
		f.events(at)
	}
}

// events adds the keepers of a condition that retains events.
func (f *keeperSearch) events(at condIndex) {
	c := &f.set.conds[at]
	matches, since := eventsOf(c.source)
	k := Keeper{Who: "with " + matchLabels(matches), Broad: slices.ContainsFunc(matches, isBroad), Remedy: "use a window of at most " + f.short.String()}
	switch span := c.spans.retention; {
	case c.spans.lookback == Everything:
		k.Why = "it counts over a lifetime"
		k.keeps = func(s *State, _ int64) bool {
			return len(s.referencesTo(at)) > 0 || slices.ContainsFunc(s.sums, func(r sumRecord) bool { return r.cond == at })
		}
		f.add(k)
	case span > f.short:
		k.Why, k.For = "its window is that long", span
		k.keeps = func(s *State, now int64) bool {
			refs := s.referencesTo(at)
			return len(refs) > sinceOffset(refs) && later(s.moments[refs[len(refs)-1].moment()].at, span) > now
		}
		f.add(k)
	}
	if since != nil {
		f.add(Keeper{
			Who: "with " + since.Label(), Broad: isBroad(since), Why: "`since` remembers that event", Remedy: "use a sequence with an absent step instead of `since`",
			keeps: func(s *State, _ int64) bool { return sinceOffset(s.referencesTo(at)) > 0 },
		})
	}
}

func (f *keeperSearch) declaration() {
	switch d := f.definition; {
	case d.Cap != nil:
		f.add(Keeper{
			Who: "who enter one of its audiences", Why: "it counts their entries", Remedy: "list only audiences that few anonymous visitors enter",
			keeps: hasEntries(f.set.decisionByName[string(d.Audience)]),
		})
	case d.Entity != nil && d.Entity.Owned:
		f.add(Keeper{Who: "who own one", Until: "that expires", Why: "their erasure must reach it", Remedy: "list fewer events under created_by"})
	}
}

// referencesTo returns a condition's retained occurrences, with its since marker.
func (s *State) referencesTo(c condIndex) []reference {
	if i, ok := s.search(c); ok {
		return s.referencesOf(i)
	}
	return nil
}

func hasRecord(d decisionIndex) func(*State, int64) bool {
	return func(s *State, _ int64) bool {
		_, ok := searchMember(s.members, d)
		return ok
	}
}

func hasEntries(d decisionIndex) func(*State, int64) bool {
	return func(s *State, _ int64) bool {
		i, ok := searchLifecycle(s.lifecycles, d)
		return ok && len(s.lifecycles[i].entries) > 0
	}
}

// eventsOf returns the event filters of a leaf condition or value, and apart from them that of its since.
func eventsOf(c audience.Condition) (matches []*audience.Match, since *audience.Match) {
	if v, ok := c.(*audience.Value); ok {
		c = v.Of
	}
	switch c := c.(type) {
	case *audience.Count:
		return []*audience.Match{&c.Match}, c.Since
	case *audience.Aggregate:
		return []*audience.Match{&c.Match}, c.Since
	}
	return c.Events(), nil
}

func matchLabels(matches []*audience.Match) string {
	var labels []string
	for _, m := range matches {
		if label := m.Label(); !slices.Contains(labels, label) {
			labels = append(labels, label)
		}
	}
	return strings.Join(labels, " or ")
}

// isBroad reports whether a filter selects every event, page or screen.
func isBroad(m *audience.Match) bool {
	anyName := len(m.Names) == 0 || slices.Contains(m.Names, "*")
	return anyName && m.Call <= audience.Screen && len(m.Where) == 0 && m.CEL == ""
}
