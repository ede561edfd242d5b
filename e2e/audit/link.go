package audit

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// linksMax is how many links of a key are remembered.
const linksMax = 32

// link says that what a key did up to an instant is somebody else's. Rank
// orders the links by which things travel, so that none travels in a circle.
type link struct {
	to   membership.UserKey
	at   int64
	rank int64
	// public: a page said so, who may say nothing of users
	public bool
	rename bool // the key was the previousId of a server's alias call
}

// gift is what the step of one key gives another: the news that it signed in,
// what was done before that, or the answer that nothing more follows.
type gift struct {
	from, to membership.UserKey
	link     *link // the news, without a rank
	unstored bool  // the log of the user has nothing that follows from the news
	slight   bool  // it may be that nothing is remembered of what is given, and it is not
	past     *past
	at       int64 // of the link that a past or an answer belongs to
	given    int64 // log time at which a renamed key sent itself the link
	partial  bool  // an answer follows the past
}

// past is what somebody did before signing in.
type past struct {
	linkedAt int64 // the instant of the link by which it came last
	public   bool  // a public key made that link

	rank       int64                // of the link by which it comes
	givers     []membership.UserKey // who gave it along links of that rank, in turn
	entries    list
	messageIDs []string
	firsts     firsts
	backfilled map[string]list   // by identity
	replayed   map[string]*entry // by path
	repeated   list
	heldSince  map[string]int64
	lifecycles map[membership.AudienceKey]*lifecycle
	goals      goals
	late       *entry // that came after the link, alone
	lacks      map[string]bool
	faded      int64    // see keyAudit
	under      *inForce // where it was given
	at         int64    // the latest log time there
}

// signsIn lists the keys that a message signs in as its own; all is whether any
// event does that has a userId and an anonymousId.
func (b *body) signsIn(all bool) []membership.UserKey {
	if b.update || b.userID == "" || !all && b.call != audience.Identify && b.call != audience.Alias {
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

// owner is the link along which something travels on that happened at o and came
// with a past, nil for none; nil if it stays.
func (k *keyAudit) owner(o int64, came *past) *link {
	if k.forgot(o) {
		return nil
	}
	for i := range k.links {
		if l := &k.links[i]; o <= l.at && (came == nil || l.rank > came.rank || l.rank == came.rank && !k.rests(came, l.to)) {
			return l
		}
	}
	return nil
}

// given is what came late as it goes along the link. Of an update that sets nothing no more
// is known from there on than the link, as if it had happened then.
func (l *link) given(late *entry) *entry {
	if !late.update || len(late.traits) > 0 {
		return late
	}
	then := *late
	then.o = l.at
	return &then
}

// forgot reports whether it is not known any more whose the key was at an instant.
func (k *keyAudit) forgot(o int64) bool { return o <= k.since }

// rests reports whether something stays here that would go on to somebody by another link
// of the rank by which it came: if that closes a circle of which this key has the first name.
func (k *keyAudit) rests(came *past, to membership.UserKey) bool {
	if len(came.givers) > linksMax {
		return true
	}
	for i, giver := range came.givers {
		if giver == to {
			return !slices.ContainsFunc(came.givers[i:], func(other membership.UserKey) bool { return other < k.key })
		}
	}
	return false
}

// giversAlong are those of what came with a past, nil for none, and goes on along a link.
func (k *keyAudit) giversAlong(l *link, came *past) []membership.UserKey {
	if came == nil || came.rank != l.rank {
		return []membership.UserKey{k.key}
	}
	return append(slices.Clone(came.givers), k.key)
}

// named hears a userId, by which the key is a user's: what pages said of its being
// somebody else's does not hold.
func (k *keyAudit) named(userID string) {
	public := func(l link) bool { return l.public }
	if userID != "" && slices.ContainsFunc(k.links, public) {
		k.links, k.since = slices.DeleteFunc(k.links, public), -1
	}
}

// signIn learns that what was done here until the link's instant is another's. The
// key begins anew with what is left, but for its links and the messageIds that
// it has counted.
func (k *keyAudit) signIn(l link, unstored bool) []gift {
	k.news = append(k.news, signedIn{link: l, logged: k.now, seq: k.position.Seq})
	if l.public && k.userID != "" {
		*k.refused = append(*k.refused, refusal{k.now, k.namedAt})
		return nil
	}
	if k.forgot(l.at) {
		return nil
	}
	return k.handOver(l, k.rename(l), unstored)
}

// handOver gives what was done here until a link along it. A user id that the link renames
// forwards the rest.
func (k *keyAudit) handOver(l link, renamed, unstored bool) (out []gift) {
	since, at := k.since, l.at // what stayed here of before that is nobody's to give
	l.rank = k.remember(l)
	says := slices.DeleteFunc(slices.Clone(k.list), func(e *entry) bool { return e.update && len(e.traits) == 0 })
	gone, left := says.split(since, at)
	if renamed {
		out = k.forward(k.now, k.now)
	}
	goalsGone, goalsLeft := k.goals.split(since, at)
	measured := len(goalsGone) > 0 && !k.manyGoals || len(says) == 0 && firstEnrollment(k.audiences) <= at
	if !measured && (unstored && !k.matters(gone) || len(gone) == 0 && !k.repeats(since, at)) {
		return out
	}
	torn := k.torn(k.list, func(e *entry) int {
		if since < e.o && e.o <= at {
			return 0
		}
		return 1
	})
	if k.mayOnlyCount(at + 1) {
		torn[lacksVisits] = true
	}
	maps.Copy(torn, k.lacks)
	k.fade()
	p := &past{
		faded: k.faded, under: k.force, at: k.now, lacks: torn, public: l.public, rank: l.rank, givers: k.giversAlong(&l, nil),
		entries: gone, messageIDs: slices.Clone(k.messageIDs), firsts: maps.Clone(k.firsts), heldSince: k.heldSince, lifecycles: k.audiences,
		backfilled: make(map[string]list), replayed: make(map[string]*entry), repeated: slices.Clone(k.repeated),
	}
	p.goals, k.goals = goalsGone, goalsLeft
	for id, events := range k.pasts {
		p.backfilled[id], k.pasts[id] = events.split(since, at)
		if len(left) == 0 && len(k.pasts[id]) > 0 {
			// A message that the key had counted came again, and the log has but that.
			k.remnant = true
			k.doubtAll()
		}
	}
	for path, e := range k.replayed {
		if since < e.o && e.o <= at {
			p.replayed[path] = e
			delete(k.replayed, path)
		}
	}
	if torn[lacksVisits] {
		k.lack(map[string]bool{lacksVisits: true})
	}
	if overruled(left, gone) {
		k.lack(map[string]bool{lacksTraits: true})
	}
	k.know(left)
	k.beginAnew(l.to)
	return append(out, gift{from: k.key, to: l.to, at: l.at, past: p})
}

// remember takes in a link and returns its rank. Of too many the later of two that follow each other to one user
// stands for both, or else the oldest is forgotten.
func (k *keyAudit) remember(l link) (rank int64) {
	if l.rank = l.at; l.at < k.rank {
		l.rank = k.rank + 1
	}
	k.rank = l.rank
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
	k.since, k.links = k.links[0].at, k.links[1:]
	return l.rank
}

// repeats reports whether a condition began with an event after an instant and until another
// of which the log has but a repetition, that the key had not counted.
func (k *keyAudit) repeats(since, at int64) bool {
	for _, events := range k.pasts {
		if until, _ := events.split(since, at); len(until) > 0 {
			return true
		}
	}
	return false
}

// split takes from a list what occurred after an instant and until another.
func (l list) split(since, at int64) (taken, left list) {
	before, after := l[:len(l)-len(l.from(since+1))], l.from(at+1)
	return slices.Clone(l[len(before) : len(l)-len(after)]), slices.Concat(before, after)
}

// beginAnew evaluates what is left of a key as if it were just heard of. Who
// would enter at once, and was in, stays, unless the key is waiting.
func (k *keyAudit) beginAnew(user membership.UserKey) {
	before := k.audiences
	k.audiences, k.heldSince = make(map[membership.AudienceKey]*lifecycle), make(map[string]int64)
	k.adopt(k.force)
	why := cause{word: membership.CauseMerge, with: user}
	if k.wait != nil {
		k.wait.note(why)
	}
	for _, key := range k.force.order {
		a, d := k.audiences[key], k.force.defs[key]
		truth := len(k.list) > 0 && k.wait == nil && k.truth(d.When)
		if !k.force.active(key) {
			continue
		}
		a.flip(truth, k.now)
		is := a.decide(d.Definition, k, false)
		old := cmp.Or(before[key], &lifecycle{})
		a.shadow = d.Status == audience.Shadow
		if is {
			a.enter(d.Definition, k.now)
			a.withheld = k.withholds(a, d.Definition, true)
		}
		if old.member && (!is || old.withheld != a.withheld) {
			k.emit(key, &lifecycle{shadow: a.shadow, withheld: old.withheld}, membership.Exited, d.Version, why, false)
		}
		if is && (!old.member || old.withheld != a.withheld) {
			k.emit(key, a, membership.Entered, d.Version, why, false)
		}
	}
	if len(k.list) == 0 {
		clear(k.heldSince) // of nobody
	}
}

// join takes what somebody did before signing in as this key, and passes on
// what is no longer this key's.
func (k *keyAudit) join(from membership.UserKey, p *past) []gift {
	k.rank = max(k.rank, p.rank)
	if k.heardOf(p.messageIDs); p.public {
		p.borrow()
	}
	if p.late != nil {
		return k.joinLate(from, p)
	}
	k.redefined(p)
	var out []gift
	var along []*link // of each
	stays := *p
	stays.entries, stays.backfilled, stays.replayed = nil, make(map[string]list), make(map[string]*entry)
	stays.goals = make(goals)
	whose := func(e *entry) *past {
		l := k.owner(e.o, p)
		if l == nil {
			return &stays
		}
		i := slices.Index(along, l)
		if i < 0 {
			i, along = len(out), append(along, l)
			out = append(out, gift{from: k.key, to: l.to, at: l.at, past: &past{
				public: l.public, rank: l.rank, givers: k.giversAlong(l, p), messageIDs: p.messageIDs, firsts: p.firsts, lacks: p.lacks, faded: p.faded, under: k.force, at: max(p.at, k.now),
				backfilled: make(map[string]list), replayed: make(map[string]*entry), repeated: p.repeated, goals: make(goals),
			}})
		}
		return out[i].past
	}
	p.divide(whose)
	if len(out) > 0 {
		lacks := k.torn(p.entries, func(e *entry) int { return slices.Index(along, k.owner(e.o, p)) })
		maps.Copy(lacks, p.lacks)
		maps.Copy(lacks, k.overtook(p))
		stays.lacks = lacks
		given := k.whoKnows(p.entries, p.lacks)
		var parts []*past
		for i := range out {
			out[i].past.lacks, out[i].slight = lacks, !given.matters(out[i].past.entries)
			parts = append(parts, out[i].past)
		}
		if len(stays.entries)+len(stays.goals) > 0 {
			parts = append(parts, &stays)
		}
		p.goAlong(parts, given)
		if len(stays.entries)+len(stays.goals) == 0 {
			return out
		}
	}
	k.crossed(p, stays.entries, len(out) > 0)
	if k.now-p.linkedAt > importedAfter {
		k.noteInput(oldEvent)
	}
	k.joinLingers(&stays)
	k.doubtNumber(&stays)
	k.takeIn(&stays)
	k.merge(from, p.linkedAt, stays.lifecycles)
	return out
}

// divide gives each thing that a past holds to the part that whose names.
func (p *past) divide(whose func(*entry) *past) {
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
}

// heardOf takes over which messageIds another has counted.
func (k *keyAudit) heardOf(ids []string) {
	for _, id := range ids {
		if !slices.Contains(k.messageIDs, id) {
			k.messageIDs = append(k.messageIDs, id)
		}
	}
}

// goAlong gives how far the audiences have come to the last part of a past of which
// anything is remembered. Which that is may not be certain.
func (p *past) goAlong(parts []*past, given *keyAudit) {
	doubted := make(map[membership.AudienceKey]*lifecycle)
	for key, a := range p.lifecycles {
		if a.truth || a.member || a.offered || a.waitCause != "" || a.exited || len(a.entries) > 0 || a.enrollment != nil {
			doubt := *a
			doubt.doubtful = true
			doubted[key] = &doubt
		}
	}
	for i, part := range slices.Backward(parts) {
		sure := given.matters(part.entries)
		part.heldSince, part.lifecycles = p.heldSince, p.lifecycles
		if !sure || i < len(parts)-1 {
			part.lifecycles, part.lacks = doubted, maps.Clone(part.lacks)
			for id := range p.heldSince {
				part.lacks[id] = true
			}
		}
		if sure {
			return
		}
	}
}

// takeIn joins what is remembered of two.
func (k *keyAudit) takeIn(p *past) {
	k.fade()
	k.joinFirsts(p.firsts)
	all := k.list
	for _, e := range p.entries {
		all = all.with(e)
	}
	own := k.events
	k.know(all)
	k.markCounted()
	if k.reachesBack(own, k.faded) || k.reachesBack(p.entries, p.faded) {
		k.lack(map[string]bool{lacksVisits: true})
	}
	for _, e := range p.repeated {
		k.repeated = k.repeated.with(e)
	}
	for id, events := range p.backfilled {
		for _, e := range events {
			k.pasts[id] = k.pasts[id].with(e)
		}
	}
	for path, e := range p.replayed {
		if own := k.replayed[path]; own == nil || own.compare(e) < 0 {
			k.replayed[path] = e
		}
	}
	for id, since := range p.heldSince {
		if own, known := k.heldSince[id]; !known || since < own {
			k.heldSince[id] = since
		}
	}
	k.addGoals(p.goals)
	k.lack(maps.Clone(p.lacks))
	k.lack(k.letGo(p))
	k.adopt(k.force)
}

// joinLate takes an event that happened before somebody signed in and came after
// it.
func (k *keyAudit) joinLate(from membership.UserKey, p *past) []gift {
	if l := k.owner(p.late.o, p); l != nil {
		given, lacks := k.whoKnows(list{p.late}, nil), k.overtook(p)
		maps.Copy(lacks, p.lacks)
		return []gift{{from: k.key, to: l.to, at: l.at, slight: !given.matters(list{p.late}), past: &past{
			public: l.public, rank: l.rank, givers: k.giversAlong(l, p), late: l.given(p.late), goals: p.goals, messageIDs: p.messageIDs, firsts: p.firsts, under: k.force, at: max(p.at, k.now), lacks: lacks,
		}}}
	}
	k.crossed(p, list{p.late}, false)
	k.takeIn(&past{firsts: p.firsts, entries: list{p.late}, goals: p.goals, lacks: p.lacks, at: p.at})
	k.evaluate(cause{word: membership.CauseEvent, with: from})
	return nil
}
