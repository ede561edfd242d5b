package audit

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// joinLingers decides which lingers of merged ids the key keeps: those whose rule the rest of the joined
// history does not influence. It runs before the merge.
func (k *keyAudit) joinLingers(p *linkedHistory) {
	var theirs, joined *keyAudit
	bears := func(key membership.AudienceKey, until int64, ours bool) bool {
		if theirs == nil {
			theirs, joined = k.withHistory(p.entries, p.inexact), k.joinedWith(p)
			theirs.duplicates, joined.key, joined.now = p.duplicates, k.key, k.now
		}
		b := influence{holder: theirs, other: k, joined: joined, until: until}
		if ours {
			b.holder, b.other = k, theirs
		}
		b.condition(k.rules.defs[key].When, until, 1)
		if b.possible && !b.sure || b.unknown {
			k.markInexact(map[string]bool{inexactLinger: true})
			k.markUncertain(key)
		}
		return b.possible || b.sure
	}
	for _, key := range k.rules.order {
		a, other := k.audiences[key], p.lifecycles[key]
		if !k.rules.active(key) {
			continue
		}
		if a.lingers && (!a.offered || other != nil && other.truth || bears(key, a.falseSince, true)) {
			a.lingers = false
		}
		if other == nil || other.truth || !other.member && !other.carried() || a.member || a.truth {
			continue
		}
		if until := min(other.falseSince, k.now); !bears(key, until, false) && (!a.lingers || a.falseSince < until) {
			a.lingers, a.falseSince = true, until
		}
	}
}

// influence collects how one history affects a rule that was true for another until an instant.
type influence struct {
	holder, other, joined *keyAudit
	until                 int64

	sure     bool
	possible bool // by an event that the condition need not retain
	unknown  bool // it depends on sessions that may only be counted, or on a duplicate that a backfill may count
}

// condition looks at a condition as evaluated at an instant or later. sign is 1 if the rule
// needs it true, -1 if false, and 0 if that is not known.
func (b *influence) condition(c audience.Condition, at int64, sign int) {
	helps := func() bool { return sign != 0 && b.joined.truth(c) == (sign > 0) }
	b.sure = b.sure || slices.ContainsFunc(zoneTraitsOf(c), b.changes)
	switch c := c.(type) {
	case *audience.Trait:
		b.sure = b.sure || b.changes(c.Path) && !helps()
	case *audience.Changed:
		b.sure = b.sure || b.changes(c.Path) || b.other.changed(c)
	case *audience.Bucket:
		b.sure = b.sure || !helps()
	case *audience.User: // the joined history is a known user's
		b.sure = b.sure || sign == 0 || c.Known != (sign > 0)
	case *audience.Membership:
		b.condition(b.joined.rules.defs[c.Audience].When, 0, 0)
	case *audience.AttributeRef:
		b.value(b.joined.rules.values.attributes[c.Path], at)
	case *audience.Formula:
		b.value(&c.Value, at)
	case *audience.ModelRows:
		b.rowsID(c, at)
	case *audience.Held:
		at -= int64(c.For)
	case *audience.Not:
		sign = -sign
	case *audience.Group:
		if c.Kind == audience.None {
			sign = -sign
		}
	case *audience.AtLeast: // only its members read events
	default:
		b.history(c, at)
	}
	for _, member := range membersOf(c) {
		b.condition(member, at, sign)
	}
}

func (b *influence) value(v *audience.Value, at int64) {
	if v.Of != nil {
		b.condition(v.Of, at, 0)
		return
	}
	for _, input := range b.joined.rules.values.inputs(v) {
		b.value(input.Value, at)
	}
}

// rowsID looks at the value that names current rows.
func (b *influence) rowsID(c *audience.ModelRows, at int64) {
	trait, ofTrait := c.ID.Of.(*audience.Trait)
	if !ofTrait || c.FromPages {
		b.value(b.joined.rules.values.idOf(c), at)
		return
	}
	b.sure = b.sure || !reflect.DeepEqual(b.holder.serverTrait(trait.Path), b.joined.serverTrait(trait.Path))
}

func (b *influence) changes(path string) bool {
	return !reflect.DeepEqual(b.holder.trait(path), b.joined.trait(path))
}

// history looks for the events and sessions of the other history that a condition depends on.
func (b *influence) history(c audience.Condition, at int64) {
	window, from := windowOf(c), at-spanOf(c)
	sessions := window.Session
	switch c := c.(type) {
	case *audience.ContextProperty:
		window.Session, sessions = true, true
	case *audience.SessionProperty:
		window.Session, window.Lifetime, sessions = true, c.Path == "number", true
	case *audience.Sequence:
		window, sessions = c.Within, c.Lasts == 0 && !c.Within.Lifetime
		if sessions && !window.Session {
			from = b.sessionBefore(b.sessionBefore(from)) - int64(window.Last)
		}
	}
	if window.Lifetime {
		from = 0
	} else if window.Session {
		from = b.sessionBefore(from)
	}
	if sessions {
		b.unknown = b.unknown || b.other.mayOnlyCount(b.until)
		b.sure = b.sure || slices.ContainsFunc(b.other.sessions, func(v session) bool { return v.begin < b.until && from < v.last+b.other.idle })
	}
	for _, e := range b.other.events.from(from) {
		if matchesAny(c, e) {
			b.possible, b.sure = true, b.sure || b.retained(c, window, e)
		}
	}
	b.unknown = b.unknown || slices.ContainsFunc(b.other.duplicates.from(from), func(e *entry) bool { return matchesAny(c, e) })
}

// retained reports whether a condition must retain an event, or a later one.
func (b *influence) retained(c audience.Condition, w audience.Window, e *entry) bool {
	_, aggregate := c.(*audience.Aggregate)
	since, known := b.joined.rules.from[c]
	return known && e.revision >= since && !aggregate && audience.PerOf(c) == nil && w.This == "" &&
		e.at-e.o < b.joined.idle && (w.Last == 0 || e.at-e.o < int64(w.Last))
}

// sessionBefore is the start of the holder's latest session that began before an instant, or
// the instant.
func (b *influence) sessionBefore(at int64) int64 {
	b.unknown = b.unknown || b.holder.mayOnlyCount(at)
	for _, v := range slices.Backward(b.holder.sessions) {
		if v.begin < at {
			return v.begin
		}
	}
	return at
}

// zoneTraitsOf lists the traits that name a zone for a condition.
func zoneTraitsOf(c audience.Condition) []string {
	paths := []string{windowOf(c).Zone.Trait}
	if per := audience.PerOf(c); per != nil {
		paths = append(paths, per.Zone.Trait)
	}
	switch c := c.(type) {
	case *audience.TimeOfDay:
		paths = append(paths, c.ZoneTrait)
	case *audience.Trait:
		paths = appendZoneTraits(paths, &c.Comparison)
	case *audience.ContextProperty:
		paths = appendZoneTraits(paths, &c.Comparison)
	case *audience.AttributeRef:
		paths = appendZoneTraits(paths, &c.Comparison)
	case *audience.ModelRows:
		paths = appendZoneTraits(paths, overRows(c))
	}
	return slices.DeleteFunc(paths, func(path string) bool { return path == "" })
}

func appendZoneTraits(paths []string, c *audience.Comparison) []string {
	for _, op := range c.Operators {
		paths = append(paths, op.Zone.Trait)
		if rows, is := op.Operand.(*audience.Rows); is {
			for i := range rows.Where {
				paths = appendZoneTraits(paths, &rows.Where[i])
			}
		}
	}
	return paths
}

// merge takes over another id's lifecycles and evaluates every audience once on the joined list.
func (k *keyAudit) merge(from membership.UserKey, at int64, others map[membership.AudienceKey]*lifecycle) {
	others = k.offer(others)
	for _, key := range k.rules.order {
		a, d, other := k.audiences[key], k.rules.defs[key], others[key]
		if other == nil {
			continue
		}
		a.addLimits(other, d.Definition)
		a.addEnrollment(other.enrollment, d.Definition)
		if other.uncertain {
			k.markUncertain(key)
		}
		if other.interrupted != 0 {
			a.interrupted = -1
		}
		if !k.rules.active(key) {
			continue
		}
		a.mergeMark(other)
		a.mergeHoldFor(other, k.now)
		a.waitCause, a.queued = cmp.Or(a.waitCause, other.waitCause), a.queued || other.queued
	}
	k.evaluate(cause{word: membership.CauseMerge, with: from, old: k.now-at > importedAfter})
}

// offer moves the memberships that the key's own limits allow, with the entries that began them. It returns the other
// id's lifecycles without those entries.
func (k *keyAudit) offer(others map[membership.AudienceKey]*lifecycle) map[membership.AudienceKey]*lifecycle {
	rest := make(map[membership.AudienceKey]*lifecycle)
	for key, other := range others {
		rest[key] = new(*other)
		rest[key].entries = slices.Clone(other.entries)
	}
	for _, key := range k.rules.order {
		a, d, other := k.audiences[key], k.rules.defs[key].Definition, rest[key]
		if other == nil || !other.member && !other.offered || a.member || a.offered || k.lacksSession(d) {
			continue
		}
		full := func(of *audience.Definition) bool {
			return of.MaxEntries != nil && k.audiences[of.Audience].entriesSince(k.periodBegin(of.MaxEntries)) >= of.MaxEntries.Count
		}
		used := slices.DeleteFunc(append(k.rules.capsOf(key), d), func(of *audience.Definition) bool {
			return rest[of.Audience] == nil || !slices.Contains(rest[of.Audience].entries, other.enteredAt)
		})
		blocked := a.exited && k.now < a.lastExit+int64(d.Cooldown) || full(d) || slices.ContainsFunc(used, full)
		for _, of := range used {
			theirs := rest[of.Audience]
			i := slices.Index(theirs.entries, other.enteredAt)
			theirs.entries = slices.Delete(theirs.entries, i, i+1)
			if !blocked || announces(d) {
				k.audiences[of.Audience].count(of.MaxEntries, other.enteredAt)
			}
		}
		a.offered, a.enteredAt = !blocked && k.rules.active(key), other.enteredAt
	}
	return rest
}

// addLimits counts another id's exits and entries with the key's own.
func (a *lifecycle) addLimits(b *lifecycle, d *audience.Definition) {
	if b.exited {
		a.lastExit = max(b.lastExit, a.lastExit)
		a.exited = true
	}
	a.count(d.MaxEntries, b.entries...)
}

// mergeHoldFor joins the clocks of hold_for. The key's own linger runs on unchanged.
func (a *lifecycle) mergeHoldFor(b *lifecycle, now int64) {
	since := b.trueSince
	if since != membership.Never {
		since = min(since, now)
	}
	switch {
	case b.truth && a.truth:
		a.trueSince = min(a.trueSince, since)
	case b.truth && !a.member:
		a.truth, a.trueSince = true, since
	}
}
