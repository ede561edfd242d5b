package audit

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// linksMax is how many links a key retains.
const linksMax = 32

// link assigns a key's history up to an instant to another key. A history follows links in order of rank,
// which prevents cycles.
type link struct {
	to   membership.UserKey
	at   int64
	rank int64
	// public marks a link made with a public key, which may not merge a known user into another.
	public bool
	rename bool // the key was the previousId of a server's alias call
}

// transfer is a message from one key to another: a link, the history that the link covers, or the response
// that nothing more follows.
type transfer struct {
	from, to membership.UserKey
	link     *link // without a rank
	unlogged bool  // the user's log has no history for this link
	optional bool  // the engine may retain nothing of the history, and then does not send it
	history  *linkedHistory
	at       int64 // instant of the link that a history or a response belongs to
	sentAt   int64 // log time at which a renamed key sent itself the link
	partial  bool  // a response follows the history
}

// linkedHistory is the state that a merge transfers: an id's history up to a link.
type linkedHistory struct {
	linkedAt int64 // instant of the last link that it followed
	public   bool  // a public key made that link
	empty    bool  // see withEmptyParts

	rank          int64                // of that link
	senders       []membership.UserKey // the keys that sent it along links of that rank, in order
	entries       list
	messageIDs    []string
	firsts        firsts
	backfilled    map[string]list   // by identity
	replayed      map[string]*entry // by path
	duplicates    list
	holdings      map[string]holding
	lifecycles    map[membership.AudienceKey]*lifecycle
	goals         goals
	late          *entry // a single event that arrived after the link
	inexact       map[string]bool
	expiredBefore int64    // see keyAudit
	rules         *ruleSet // the sender's active rule set
	at            int64    // the latest log time of its senders
}

// linkedKeys lists the keys that a message merges into its own. With all, any event with a userId and an
// anonymousId merges them, as one whose previousId repeats its anonymousId always does.
func (b *body) linkedKeys(all bool) []membership.UserKey {
	merges := all || b.call == audience.Identify || b.call == audience.Alias || b.previousID == b.anonymousID
	if b.update || b.userID == "" || !merges {
		return nil
	}
	var out []membership.UserKey
	for _, id := range []string{b.anonymousID, b.previousID} {
		key := membership.UserKey(id)
		if key != "" && key != b.key && len(key) <= userKeyMax && !slices.Contains(out, key) {
			out = append(out, key)
		}
	}
	return out
}

// owner returns the link that data of event time o must follow, or nil if it stays with the key. came is the
// history that brought the data, or nil.
func (k *keyAudit) owner(o int64, came *linkedHistory) *link {
	if k.ownerUnknown(o) {
		return nil
	}
	for i := range k.links {
		if l := &k.links[i]; o <= l.at && (came == nil || k.mayLeaveBy(l, came)) {
			return l
		}
	}
	return nil
}

// mayLeaveBy reports whether a link's rank lets a history continue along it.
func (k *keyAudit) mayLeaveBy(l *link, came *linkedHistory) bool {
	return l.rank > came.rank || l.rank == came.rank && !k.endsCycle(came, l.to)
}

// lateEntry returns a late entry as it is sent along the link. An update that sets no trait keeps no time of
// its own, and takes the link's instant.
func (l *link) lateEntry(late *entry) *entry {
	if !late.update || len(late.traits) > 0 {
		return late
	}
	then := *late
	then.o = l.at
	return &then
}

// ownerUnknown reports whether the key has dropped the link that covered an instant.
func (k *keyAudit) ownerUnknown(o int64) bool { return o <= k.linksFrom }

// endsCycle reports whether a history stays here instead of following another link of the same rank. It stays
// if that link closes a cycle in which this key sorts first.
func (k *keyAudit) endsCycle(came *linkedHistory, to membership.UserKey) bool {
	if len(came.senders) > linksMax {
		return true
	}
	for i, giver := range came.senders {
		if giver == to {
			return !slices.ContainsFunc(came.senders[i:], func(other membership.UserKey) bool { return other < k.key })
		}
	}
	return false
}

// sendersAlong returns the senders of data that continues along a link. came is the history that brought it,
// or nil.
func (k *keyAudit) sendersAlong(l *link, came *linkedHistory) []membership.UserKey {
	if came == nil || came.rank != l.rank {
		return []membership.UserKey{k.key}
	}
	return append(slices.Clone(came.senders), k.key)
}

// noteUserID drops the key's public links once a message shows that it is a user id.
func (k *keyAudit) noteUserID(userID string) {
	public := func(l link) bool { return l.public }
	if userID != "" && slices.ContainsFunc(k.links, public) {
		k.links, k.linksFrom = slices.DeleteFunc(k.links, public), -1
	}
}

// applyLink assigns the key's history up to the link's instant to another key. The key restarts with the
// remaining entries, and keeps its links and messageIds.
func (k *keyAudit) applyLink(l link, unstored bool) []transfer {
	k.loggedLinks = append(k.loggedLinks, loggedLink{link: l, logged: k.now, seq: k.position.Seq})
	if l.public && k.userID != "" {
		*k.refused = append(*k.refused, refusedLink{k.now, k.namedAt})
		return nil
	}
	if k.ownerUnknown(l.at) || k.userID == "" && ofStrangers(string(k.key)) {
		return nil
	}
	return k.handOver(l, k.rename(l), unstored)
}

// handOver sends the history up to a link's instant along the link. A user id that the link renames forwards
// the rest.
func (k *keyAudit) handOver(l link, renamed, unstored bool) (out []transfer) {
	since, at := k.linksFrom, l.at // entries up to since have no known owner, and stay
	l.rank = k.addLink(l)
	k.noteStoredGrants()
	k.noteSubscriptions()
	says := slices.DeleteFunc(slices.Clone(k.list), func(e *entry) bool { return e.update && len(e.traits) == 0 })
	if !k.keepsPageZone {
		says = says.withLostZones()
	}
	gone, left := says.split(since, at)
	if renamed {
		out = k.forward(k.now, k.now)
	}
	goalsGone, goalsLeft := k.goals.split(since, at)
	measured := len(goalsGone) > 0 && !k.manyGoals || len(says) == 0 && firstEnrollment(k.audiences) <= at
	if !measured && (unstored && !k.surelyRetained(gone) || len(gone) == 0 && !k.hasBackfilled(since, at)) {
		covered, _ := k.duplicates.split(since, at)
		*k.stranded = append(*k.stranded, covered...)
		return out
	}
	torn := k.splitState(k.list, func(e *entry) int {
		if since < e.o && e.o <= at {
			return 0
		}
		return 1
	})
	if k.mayOnlyCount(at + 1) {
		torn[inexactSessions] = true
	}
	maps.Copy(torn, k.inexact)
	k.expireActivity()
	p := &linkedHistory{
		expiredBefore: k.expiredBefore, rules: k.rules, at: k.now, inexact: torn, public: l.public, rank: l.rank, senders: k.sendersAlong(&l, nil),
		entries: gone, messageIDs: slices.Clone(k.messageIDs), firsts: maps.Clone(k.firsts), holdings: k.holdings, lifecycles: k.audiences,
		backfilled: make(map[string]list), replayed: make(map[string]*entry), duplicates: slices.Clone(k.duplicates),
	}
	p.goals, k.goals = goalsGone, goalsLeft
	for id, events := range k.backfilled {
		p.backfilled[id], k.backfilled[id] = events.split(since, at)
		if len(left) == 0 && len(k.backfilled[id]) > 0 {
			// Only a duplicate of a transferred message remains, and the backfill has counted it.
			k.remnant = true
			k.markAllUncertain()
		}
	}
	for path, e := range k.replayed {
		if since < e.o && e.o <= at {
			p.replayed[path] = e
			delete(k.replayed, path)
		}
	}
	if torn[inexactSessions] {
		k.markInexact(map[string]bool{inexactSessions: true})
	}
	if overruled(left, gone) {
		k.markInexact(map[string]bool{inexactTraits: true})
	}
	k.reset(left.withoutOverridden(says))
	k.restart(l.to)
	return append(out, transfer{from: k.key, to: l.to, at: l.at, history: p})
}

// withoutOverridden returns the part of a history that stays after a merge, without the values of trait updates
// that a transferred entry overrides. They do not return (protocol rule 17), and an update that has no other
// value is no history. A trusted value stays until a trusted one overrides it, and a page's zone until a page's does.
func (l list) withoutOverridden(whole list) (out list) {
	setters := whole.setters()
	trusted := slices.DeleteFunc(slices.Clone(whole), func(e *entry) bool { return !e.trusted() }).setters()
	for _, e := range l {
		if !e.update {
			out = append(out, e)
			continue
		}
		rest, b := *e, *e.body
		rest.body, b.traits = &b, maps.Clone(e.traits)
		maps.DeleteFunc(b.traits, func(name string, _ any) bool {
			isPageZone := name == zoneTrait && e == whole.latestPageZone()
			return !isPageZone && trusted[name] != e && !slices.Contains(l, setters[name])
		})
		if len(b.traits) > 0 {
			out = append(out, &rest)
		}
	}
	return out
}

// addLink stores a link and returns its rank. Beyond linksMax, two consecutive links to one user collapse
// into the later one; failing that, the oldest link is dropped.
func (k *keyAudit) addLink(l link) (rank int64) {
	if l.rank = l.at; l.at < k.rank {
		l.rank = k.rank + 1
	}
	k.rank = l.rank
	k.pageSignIns, k.serverSignIns = nil, nil
	k.links = append(k.links, l)
	slices.SortStableFunc(k.links, func(a, b link) int { return cmp.Compare(a.at, b.at) })
	if len(k.links) <= linksMax {
		return l.rank
	}
	for i := range k.links[1:] {
		if k.links[i].to == k.links[i+1].to {
			k.links = slices.Delete(k.links, i, i+1)
			return l.rank
		}
	}
	k.linksFrom, k.links = k.links[0].at, k.links[1:]
	return l.rank
}

// hasBackfilled reports whether a condition has a backfilled event in (since, at]. It can be a duplicate that
// is not in the key's own history.
func (k *keyAudit) hasBackfilled(since, at int64) bool {
	for _, events := range k.backfilled {
		if until, _ := events.split(since, at); len(until) > 0 {
			return true
		}
	}
	return false
}

// split divides a list into the entries in (since, at] and the rest.
func (l list) split(since, at int64) (taken, left list) {
	before, after := l[:len(l)-len(l.from(since+1))], l.from(at+1)
	return slices.Clone(l[len(before) : len(l)-len(after)]), slices.Concat(before, after)
}

// restart evaluates a key's remaining history with new lifecycles. A member who would enter again at once
// stays a member, unless the key is waiting.
func (k *keyAudit) restart(user membership.UserKey) {
	before := k.audiences
	k.audiences, k.holdings = make(map[membership.AudienceKey]*lifecycle), make(map[string]holding)
	clear(k.changedAt)
	k.adopt(k.rules)
	k.spreadThroughCaps()
	why := cause{word: membership.CauseMerge, with: user}
	if k.wait != nil {
		k.wait.note(why)
	}
	for _, key := range k.rules.order {
		a, d := k.audiences[key], k.rules.defs[key]
		truth := len(k.list) > 0 && k.wait == nil && k.truth(d.When)
		if !k.rules.active(key) {
			continue
		}
		k.updateMark(a, d.Definition, a.flip(truth, k.now))
		is := a.decide(d.Definition, k, false) && k.passCaps(a, d.Definition, true)
		old := cmp.Or(before[key], &lifecycle{})
		a.shadow = d.Status == audience.Shadow
		if is {
			a.enter(d.Definition, k.now, true)
			a.withheld = k.withholds(a, d.Definition, true)
		}
		if old.member && (!is || old.withheld != a.withheld) {
			k.emit(key, &lifecycle{shadow: a.shadow, withheld: old.withheld}, membership.Exited, d.Version, why, false)
		}
		if is && (!old.member || old.withheld != a.withheld) {
			k.emit(key, a, membership.Entered, d.Version, why, false)
		}
	}
	k.beginClockWaits()
	if len(k.list) == 0 {
		clear(k.holdings) // no history
		k.doubtConstants()
	}
}

// join merges a transferred history into the key, and forwards the parts that the key's own links assign to
// others.
func (k *keyAudit) join(from membership.UserKey, p *linkedHistory) []transfer {
	k.rank = max(k.rank, p.rank)
	trusted := p.trustedTraits()
	if k.mergeMessageIDs(p.messageIDs); p.public {
		p.markUntrusted()
	}
	if p.late != nil {
		return k.joinLate(from, p, trusted)
	}
	k.migrateLifecycles(p)
	var out []transfer
	var along []*link // the link of each transfer in out
	stays := *p
	stays.entries, stays.backfilled, stays.replayed = nil, make(map[string]list), make(map[string]*entry)
	stays.goals = make(goals)
	whose := func(e *entry) *linkedHistory {
		l := k.owner(e.o, p)
		if l == nil {
			return &stays
		}
		i := slices.Index(along, l)
		if i < 0 {
			i, along = len(out), append(along, l)
			out = append(out, k.newPart(l, p))
		}
		return out[i].history
	}
	p.divide(whose)
	// The parts leave in the order of their links. One with only a goal may be the oldest.
	slices.SortStableFunc(out, func(a, b transfer) int { return cmp.Compare(a.at, b.at) })
	slices.SortStableFunc(along, func(a, b *link) int { return cmp.Compare(a.at, b.at) })
	if len(out) > 0 {
		lacks := k.splitState(p.entries, func(e *entry) int { return slices.Index(along, k.owner(e.o, p)) })
		maps.Copy(lacks, p.inexact)
		maps.Copy(lacks, k.inheritedInTransit(p))
		stays.inexact = lacks
		given := k.withHistory(p.entries, p.inexact)
		var parts []*linkedHistory
		for i := range out {
			out[i].history.inexact, out[i].optional = lacks, !given.surelyRetained(out[i].history.entries)
			parts = append(parts, out[i].history)
		}
		if len(stays.entries)+len(stays.goals) > 0 {
			parts = append(parts, &stays)
		}
		p.assignLifecycles(parts, given)
		out = k.withEmptyParts(out, along, p, given)
		if len(stays.entries)+len(stays.goals) == 0 {
			return out
		}
		if !given.surelyRetained(stays.entries) {
			defer k.wait.keepCause()()
		}
	}
	k.checkRuleChange(p, stays.entries, len(out) > 0)
	if k.now-p.linkedAt > importedAfter {
		k.noteInput(oldEvent)
	}
	k.joinLingers(&stays)
	k.checkSessionNumber(&stays)
	k.mergeState(&stays)
	k.setAside(from, trusted)
	k.merge(from, p.linkedAt, stays.lifecycles)
	return out
}

// newPart returns the transfer for the part of a history that continues along a link, still without its items.
func (k *keyAudit) newPart(l *link, p *linkedHistory) transfer {
	return transfer{from: k.key, to: l.to, at: l.at, history: &linkedHistory{
		public: l.public, rank: l.rank, senders: k.sendersAlong(l, p), rules: k.rules, at: max(p.at, k.now),
		messageIDs: p.messageIDs, firsts: p.firsts, duplicates: p.duplicates, inexact: p.inexact, expiredBefore: p.expiredBefore,
		backfilled: make(map[string]list), replayed: make(map[string]*entry), goals: make(goals),
	}}
}

// divide moves each item of a history into the part that whose returns.
func (p *linkedHistory) divide(whose func(*entry) *linkedHistory) {
	for _, e := range p.entries {
		of := whose(e)
		of.entries = append(of.entries, e)
	}
	for _, id := range slices.Sorted(maps.Keys(p.backfilled)) {
		for _, e := range p.backfilled[id] {
			of := whose(e)
			of.backfilled[id] = append(of.backfilled[id], e)
		}
	}
	for path, e := range p.replayed {
		whose(e).replayed[path] = e
	}
	for _, measurement := range slices.Sorted(maps.Keys(p.goals)) {
		for _, e := range p.goals[measurement] {
			of := whose(e)
			of.goals[measurement] = append(of.goals[measurement], e)
		}
	}
	if first := firstEnrollment(p.lifecycles); len(p.entries) == 0 && first != membership.Never { // of an expired key
		whose(&entry{o: first})
	}
	if p.empty {
		whose(&entry{o: p.linkedAt}).empty = true
	}
}

// mergeMessageIDs adds another key's messageIds.
func (k *keyAudit) mergeMessageIDs(ids []string) {
	for _, id := range ids {
		if !slices.Contains(k.messageIDs, id) {
			k.messageIDs = append(k.messageIDs, id)
		}
	}
}

// assignLifecycles gives the lifecycles to the last part of a divided history of which the engine retains
// anything. Where that part is unknown, each candidate gets uncertain ones.
func (p *linkedHistory) assignLifecycles(parts []*linkedHistory, given *keyAudit) {
	uncertain := make(map[membership.AudienceKey]*lifecycle)
	for key, a := range p.lifecycles {
		if a.truth || a.member || a.offered || a.waitCause != "" || a.exited || len(a.entries) > 0 || a.enrollment != nil {
			doubt := *a
			doubt.uncertain = true
			uncertain[key] = &doubt
		}
	}
	for i, part := range slices.Backward(parts) {
		sure := given.surelyRetained(part.entries)
		part.holdings, part.lifecycles = p.holdings, p.lifecycles
		if !sure || i < len(parts)-1 {
			part.lifecycles, part.inexact = uncertain, maps.Clone(part.inexact)
			for id := range p.holdings {
				part.inexact[id] = true
			}
		}
		if sure {
			return
		}
	}
}

// mergeState joins a transferred history with the key's own.
func (k *keyAudit) mergeState(p *linkedHistory) {
	k.expireActivity()
	k.joinFirsts(p.firsts)
	own, before := k.events, k.history
	k.reset(k.list.joined(k.withoutDeclined(p.entries), k.rules.consents, true))
	k.noteChanges(&before, nil)
	k.markCounted()
	if k.reachesBack(own, k.expiredBefore) || k.reachesBack(p.entries, p.expiredBefore) {
		k.markInexact(map[string]bool{inexactSessions: true})
	}
	for _, e := range p.duplicates {
		k.duplicates = k.duplicates.with(e)
	}
	for id, events := range p.backfilled {
		for _, e := range events {
			k.backfilled[id] = k.backfilled[id].with(e)
		}
	}
	for path, e := range p.replayed {
		if own := k.replayed[path]; own == nil || own.compare(e) < 0 {
			k.replayed[path] = e
		}
	}
	for id, theirs := range p.holdings {
		own, known := k.holdings[id]
		if !known || theirs.since < own.since {
			own.since = theirs.since
		}
		own.marked = own.marked || (theirs.marked && !own.met)
		k.holdings[id] = own
	}
	k.addGoals(p.goals)
	k.markInexact(maps.Clone(p.inexact))
	k.markInexact(k.expiredAtSender(p))
	k.adopt(k.rules)
}

// joinLate receives an event that happened before a link and arrived after it.
func (k *keyAudit) joinLate(from membership.UserKey, p *linkedHistory, trusted list) []transfer {
	if l := k.owner(p.late.o, p); l != nil {
		given, lacks := k.withHistory(list{p.late}, nil), k.inheritedInTransit(p)
		maps.Copy(lacks, p.inexact)
		return []transfer{{from: k.key, to: l.to, at: l.at, optional: !given.surelyRetained(list{p.late}), history: &linkedHistory{
			public: l.public, rank: l.rank, senders: k.sendersAlong(l, p), late: l.lateEntry(p.late), goals: p.goals, messageIDs: p.messageIDs, firsts: p.firsts, rules: k.rules, at: max(p.at, k.now), inexact: lacks,
		}}}
	}
	k.checkRuleChange(p, list{p.late}, false)
	if !p.late.declared.within(k.rules.consents) {
		k.markInexact(map[string]bool{inexactTraits: true}) // only its sender knew the declaration
	}
	k.mergeState(&linkedHistory{firsts: p.firsts, entries: list{k.ifMeant(p.late)}, goals: p.goals, inexact: p.inexact, at: p.at})
	k.setAside(from, trusted)
	k.evaluate(cause{word: membership.CauseEvent, with: from})
	return nil
}
