package audit

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// keyAudit is the auditor's state of one key.
type keyAudit struct {
	history
	cfg       *Config
	partition int
	linkCalls bool
	rules     *ruleSet
	current   int // index of rules in timeline.ruleSets
	late      int // how many of the key's late backfills have been applied

	links         []link       // by at
	linksFrom     int64        // instant of the latest dropped link, or -1: the key's owner until then is unknown
	rank          int64        // the highest link rank seen
	expiredBefore int64        // conditions on sessions may have dropped the events before this instant
	loggedLinks   []loggedLink // all links, in log order
	wait          *wait        // nil unless the key waits for another id's history
	input         attribution
	revising      bool
	near          bool            // during nearProspect
	unscheduled   bool            // while a prospect supposes that the scheduled transitions had not happened
	constantsRead map[string]bool // by identity; see comparedAt
	decidedAsUser bool            // at the latest evaluation
	backfill      bool            // it is a replay for a change of rules, which never waits
	// renamedTo is the key's new id, if it was the previousId of the latest alias call that
	// named it; aliasAt is when that happened.
	renamedTo membership.UserKey
	aliasAt   int64
	// namedAt is the log time of the last message with the key as its userId. refused is shared by the key's
	// identity group.
	namedAt int64
	refused *[]refusedLink
	// stranded has the group's duplicates that a link covered without transferring any history.
	stranded *list

	pageSignIns, serverSignIns []signIn
	everGranted                map[string]bool // by trait, while the key is an anonymous id

	subscribedAt map[subscription]int64 // the dates of the grants that its merges have taken
	unsubscribed []optOut               // what the present step sends for those

	inexact       map[string]bool // state that a merge or an edit cannot have passed on in full
	inexactAt     int64
	uncertainties map[membership.AudienceKey][]uncertainty

	audiences  map[membership.AudienceKey]*lifecycle
	holdings   map[string]holding
	changedAt  map[string]int64         // by identity, the ingestion time of a changed condition's change
	backfilled map[string]list          // the initial events of new conditions, by identity
	replayed   map[string]*entry        // by path, the latest event whose context a backfill has read
	duplicates list                     // deduplicated events, which a backfill may count
	remnant    bool                     // only such a duplicate remained after the key was merged
	selected   map[*audience.Match]list // cache of the events that each match selects

	// endedWaits has the audiences entered in the present evaluation, each with the cause of its wait.
	endedWaits map[membership.AudienceKey]membership.Cause
	// scheduled has the audiences, and by identity the held conditions, with a scheduled transition in that evaluation.
	scheduled map[string]bool
	// announced has the announcements and their followers whose entry the input of that evaluation does not silence.
	announced map[membership.AudienceKey]bool

	claimant     *body // the event whose sender owns the entity
	claimTrusted bool
	claims       []Claim
	claimedAt    int64 // log time in the owner's log, under created_by
	owners       []uint64
	retracted    bool  // the entity's history is uncertain: see claimDeclared
	durable      bool  // a server or a signed-in user has written to the entity
	ownsUntil    int64 // the user's owned entities have expired by then

	goals     goals
	manyGoals bool // it has had more than goalsMax
	heldOut   []HeldOut
	blocked   int // see Verdict.Blocked

	now           int64
	lastMessageAt int64               // log time of the last message
	expired       bool                // until the next message
	position      membership.Position // of the next transition
	counts        map[recordKey]uint64
	lastSeen      map[recordKey]int // the value of applied at each record's last transition
	applied       int               // messages applied
	out           []Expected
}

// recordKey names one of the key's membership records.
type recordKey struct {
	audience membership.AudienceKey
	shadow   bool
}

// cause describes the input that triggers an evaluation.
type cause struct {
	word      membership.Cause // empty for time alone
	event     *entry
	ended     *session           // the session that ends at this evaluation
	with      membership.UserKey // the other key of a merge
	or        []cause            // see wait.keepCause
	old       bool               // its event or link is dated more than importedAfter ago
	direct    bool               // it is for the user's own, current message
	noSession bool               // a wait ends while no session is open
}

func newKeyAudit(key membership.UserKey, cfg *Config, rules *ruleSet) *keyAudit {
	k := &keyAudit{
		history:       history{key: key, idle: int64(cmp.Or(cfg.Idle, 30*60*1000)), noActivity: cfg.NoActivity},
		cfg:           cfg,
		partition:     cfg.Partition,
		linkCalls:     cfg.LinkCalls,
		linksFrom:     -1,
		refused:       new([]refusedLink),
		stranded:      new(list),
		constantsRead: make(map[string]bool),
		everGranted:   make(map[string]bool),
		inexact:       make(map[string]bool),
		uncertainties: make(map[membership.AudienceKey][]uncertainty),
		audiences:     make(map[membership.AudienceKey]*lifecycle),
		endedWaits:    make(map[membership.AudienceKey]membership.Cause),
		goals:         make(goals),
		holdings:      make(map[string]holding),
		scheduled:     make(map[string]bool),
		announced:     make(map[membership.AudienceKey]bool),
		changedAt:     make(map[string]int64),
		backfilled:    make(map[string]list),
		replayed:      make(map[string]*entry),
		counts:        make(map[recordKey]uint64),
		lastSeen:      make(map[recordKey]int),
	}
	k.adopt(rules)
	return k
}

// adopt activates a rule set, without evaluating it.
func (k *keyAudit) adopt(rules *ruleSet) {
	k.rules = rules
	k.adoptZoneRule()
	k.selected = make(map[*audience.Match]list)
	for _, key := range rules.order {
		if k.audiences[key] == nil {
			k.audiences[key] = &lifecycle{}
		}
	}
	unknown := func(id string) bool { _, kept := rules.origin[id]; return !kept }
	maps.DeleteFunc(k.holdings, func(id string, _ holding) bool { return unknown(id) })
	maps.DeleteFunc(k.backfilled, func(id string, _ list) bool { return unknown(id) })
	maps.DeleteFunc(k.replayed, func(path string, _ *entry) bool { _, kept := rules.read[path]; return !kept })
	k.markDependents()
}

// advanceTo fires every deadline at or before t, in order.
func (k *keyAudit) advanceTo(t int64) {
	for due := k.nextInstant(); ; due = k.nextInstant() {
		if at := k.expiry(); at <= min(due, t) {
			k.expire(at)
			break
		}
		if due > t {
			break
		}
		why := cause{ended: k.openSession(k.now)}
		if why.ended != nil && due < why.ended.last+k.idle {
			why.ended = nil
		}
		if k.place(due, 0); k.wait != nil && k.wait.until == due {
			k.resume(why)
		} else {
			k.evaluate(why)
		}
	}
	k.now = max(k.now, t)
}

// place sets the position of the next transitions. The order keeps counting through evaluations at one
// position.
func (k *keyAudit) place(at int64, seq uint64) {
	k.now = at
	if k.position.At != at || k.position.Seq != seq {
		k.position = membership.Position{At: at, Seq: seq}
	}
}

// apply applies one of the key's messages. An event from before one of the key's links is transferred along
// that link instead.
func (k *keyAudit) apply(s step) []transfer {
	k.advanceTo(s.at)
	if s.body.handOver != nil {
		k.changeOwner(s.body.handOver)
		return nil
	}
	if k.ignores(s.body) {
		return nil
	}
	if k.ownsUntil = max(k.ownsUntil, s.body.ownsUntil); s.body.ownedAlong != nil {
		return k.receiveOwned(&s)
	}
	defer k.followChanges()()
	if s.body.imports != nil {
		k.importEvents(s)
		return nil
	}
	e := &entry{
		body: s.body, o: eventTime(s.body.timestamp, s.at, s.message.Time/1_000_000), at: s.at,
		partition: k.partition, seq: s.message.Seq, revision: k.rules.revision, declared: k.rules.consents,
		oldZones: !k.level().HasCurrentZones(), models: k.rules.models,
	}
	e = e.withoutUntrustedGrants()
	if o := e.origin; o != nil { // its sender has checked the messageId, and corrected the time
		e.o = min(e.timestamp, s.at)
		if len(k.rules.createdBy) > 0 {
			k.place(s.at, s.message.Seq)
			k.claimDeclared(s.body)
		} else if o.owned {
			k.claim(s.body)
		}
	}
	k.durable = k.durable || !e.public || e.origin != nil && e.origin.event.userID != ""
	if e.origin == nil && k.seen(s.body.retryID) || k.repeatsID(e) {
		e.duplicate = e.duplicate || !k.backfill
		k.duplicates = k.duplicates.with(e)
		return nil
	}
	k.applied++
	k.place(s.at, s.message.Seq)
	others := e.linkedKeys(k.linkCalls)
	k.awaitMerges(e, others)
	var out []transfer
	signedIn := k.lastLink()
	if k.noteUserID(e.userID); e.userID != "" {
		k.namedAt, out = s.at, k.forward(e.o, s.at)
	}
	k.noteGuestMessage(e)
	if l := k.owner(e.o, nil); l != nil {
		out = append(out, transfer{from: k.key, to: l.to, at: l.at, history: k.lateHistory(e, l)})
	} else {
		k.record(e)
		k.noteSignIns(e, others)
		out = append(out, k.passOnWithdrawals(e, signedIn)...)
		if !k.backfill {
			s.body.contact = k.contactOf(e)
		}
	}
	k.endSubscriptions(e)
	for _, key := range others {
		out = append(out, transfer{from: k.key, to: key, link: &link{to: k.key, at: e.o, public: e.public, rename: e.renames(key)}})
	}
	return k.withhold(out)
}

// awaitMerges makes the key wait for the ids that a call merges. Renaming one to the key ends the key's own rename.
func (k *keyAudit) awaitMerges(e *entry, others []membership.UserKey) {
	for _, key := range others {
		k.await(key, e.o)
		if e.renames(key) && e.o > k.aliasAt {
			k.renamedTo, k.aliasAt = "", e.o
		}
	}
}

// lateHistory returns an entry from before a link as the history that follows that link.
func (k *keyAudit) lateHistory(e *entry, l *link) *linkedHistory {
	late := &linkedHistory{public: l.public, rank: l.rank, senders: k.sendersAlong(l, nil), late: l.lateEntry(e), goals: k.goalsOf(e), rules: k.rules, at: k.now}
	if e.dedupID != "" {
		late.firsts = firsts{e.dedupID: e}
	}
	if e.retryID != "" {
		late.messageIDs = []string{e.retryID}
	}
	return late
}

// receive applies a transfer at a log position, and returns the transfers that it causes.
func (k *keyAudit) receive(g transfer, at int64, seq uint64) []transfer {
	k.advanceTo(at)
	defer k.followChanges()()
	k.applied++
	k.place(at, seq)
	switch {
	case g.link != nil && g.from == k.key:
		k.loggedLinks = append(k.loggedLinks, loggedLink{link: *g.link, logged: at, seq: seq, sentAt: g.sentAt, repeated: true})
		return k.forwarded(g)
	case g.link != nil:
		out := k.applyLink(*g.link, g.unlogged)
		if len(out) == 0 || out[len(out)-1].history == nil {
			out = append(out, transfer{from: k.key, to: g.from, at: g.link.at})
		}
		return k.withhold(out)
	case g.isResponse():
		return k.takeResponse(g.from, g.at)
	case g.partial:
		k.await(g.from, g.at)
	}
	g.history.linkedAt = g.at
	defer k.evaluateIfNamed(g.from)()
	k.noteUserID(string(k.key))
	k.userID, k.rank = string(k.key), max(k.rank, g.history.rank)
	out := k.withhold(append(k.forward(g.at, g.at), k.join(g.from, g.history)...))
	if g.partial {
		return out
	}
	return append(out, k.takeResponse(g.from, g.at)...)
}

// evaluateIfNamed returns a function that evaluates a key which a transfer has shown to be a user id, even if no history
// stayed with it.
func (k *keyAudit) evaluateIfNamed(from membership.UserKey) func() {
	k.decidedAsUser = k.isUser()
	return func() {
		if !k.decidedAsUser && k.rules.testsUser() && len(k.list) > 0 {
			k.evaluate(cause{word: membership.CauseMerge, with: from})
		}
	}
}

// record adds an event or a trait update to the history, and evaluates the key.
func (k *keyAudit) record(e *entry) {
	why := cause{word: membership.CauseTraits}
	switch {
	case e.loaded:
		why.word = membership.CauseImport
		k.noteInput(membership.CauseImport)
	case !e.update && e.at-e.o > importedAfter:
		k.noteInput(oldEvent)
	}
	k.userID, k.anonymousID = cmp.Or(e.userID, k.userID), cmp.Or(e.anonymousID, k.anonymousID) // this may begin a wait
	wasOpen := k.openSession(k.now) != nil
	before := k.history
	if k.rules.consents.setBy(e) {
		k.reset(k.list.joined(list{e}, k.rules.consents, false))
	} else {
		k.insert(e)
	}
	k.noteChanges(&before, e)
	k.markCounted()
	k.addGoals(k.goalsOf(e))
	if !e.update {
		why = cause{word: membership.CauseEvent, event: e, old: e.at-e.o > importedAfter}
		if open := k.openSession(k.now); !wasOpen && open != nil && len(open.activity) == 1 {
			why.word = membership.CauseSessionStart
		}
		for m, events := range k.selected {
			if matches(e, m) {
				k.selected[m] = events.with(e)
			}
		}
	}
	why.direct = k.input.cause == "" && k.wait == nil
	k.evaluate(why)
}

// change applies a rule change. steps are the key's messages, for the backfill.
func (k *keyAudit) change(cfg *Config, rules *ruleSet, steps []step) {
	if rules.knew != nil {
		own := *cfg
		own.Knew = func(key membership.UserKey, _ uint64) bool { return rules.knew(key) }
		cfg = &own
	}
	if k.checkExpired(cfg, rules.at, rules.seq) {
		k.endMeasurements(rules)
		return
	}
	k.advanceTo(rules.at)
	k.endMeasurements(rules)
	k.applied++
	k.place(rules.at, rules.seq)
	k.position.Order = max(k.position.Order, rules.firstOrder)
	if rules.isNews() {
		k.takeNews(rules)
		return
	}
	k.noteInput(membership.CauseRuleChanged)
	k.noteCorrections(rules)
	before, left := k.rules, k.collectInherited(rules)
	k.changedAt = k.changesUnder(rules)
	traitsBefore := k.history
	if !rules.consents.within(before.consents) {
		k.reset(k.list.joined(nil, rules.consents, false))
	}
	k.adopt(rules)
	k.noteChanges(&traitsBefore, nil)
	for _, l := range rules.remoteLinks[k.key] {
		if l.at > rules.plan.until-rules.plan.longest {
			k.rank = max(k.rank, l.rank)
		}
	}
	if len(k.list) == 0 {
		if k.remnant {
			k.markAllUncertain()
		}
		k.trackWaits()
		return // no history
	}
	k.backfillConditions(cfg, rules, steps)
	k.inherit(left)
	k.readConstants(before)
	if k.retracted {
		k.markAllUncertain()
	}
	for key, a := range k.audiences {
		if d, kept := rules.defs[key]; kept {
			a.carry(before.defs[key].Definition, d.Definition, k.now)
			if was, existed := before.defs[key]; existed && was.Status == audience.Shadow && d.Status != audience.Shadow {
				delete(k.input.before, key)
			}
		}
	}
	k.spreadThroughCaps()
	k.revise(before)
	k.trackWaits()
}

// revise evaluates every audience under the new rules. Deleted audiences are included, and take their place
// in the order by key.
func (k *keyAudit) revise(before *ruleSet) {
	k.revising = true
	defer func() { k.revising = false }()
	all := maps.Clone(k.rules.defs)
	for key, d := range before.defs {
		if _, stays := all[key]; !stays {
			d.Definition = &audience.Definition{Audience: key, When: &audience.Group{}}
			all[key] = d
		}
	}
	if k.wait != nil && before.level == k.rules.level && !k.rules.isLoad {
		k.wait.note(cause{word: membership.CauseRuleChanged})
	}
	for _, key := range evaluationOrder(all) {
		if k.rules.active(key) {
			k.evaluateOne(key, cause{word: membership.CauseRuleChanged})
		} else {
			k.deactivate(key, all[key].Version)
		}
	}
}

// deactivate ends the membership of a deleted or paused audience. A paused one keeps its lifecycle state.
func (k *keyAudit) deactivate(key membership.AudienceKey, version uint64) {
	a := k.audiences[key]
	if a == nil {
		return
	}
	if a.member {
		k.emit(key, a, membership.Exited, version, cause{word: membership.CauseRuleChanged}, false)
	}
	d, paused := k.rules.defs[key]
	if !paused {
		delete(k.audiences, key)
		return
	}
	if a.member {
		if a.truth {
			a.interrupted = k.applied
		}
		k.updateMark(a, d.Definition, a.flip(false, k.now))
		k.noteExit(key)
		a.leave(d.Definition, k.now)
	}
	a.flip(false, k.now)
	a.marked = false
	if a.offered = false; k.wait == nil {
		k.truth(d.When)
	}
}

// evaluate computes every audience.
func (k *keyAudit) evaluate(why cause) {
	defer k.trackWaits()
	k.decidedAsUser = k.isUser()
	k.spreadThroughCaps()
	if k.wait != nil {
		k.wait.note(why)
		return
	}
	for _, key := range k.rules.order {
		k.evaluateOne(key, why)
	}
}

// evaluateOne computes one audience and records its transition. A paused one is evaluated only to update its
// conditions' state, so that it is correct when it resumes.
func (k *keyAudit) evaluateOne(key membership.AudienceKey, why cause) {
	if k.wait != nil {
		k.moveRecord(key, why)
		return
	}
	a, d := k.audiences[key], k.rules.defs[key]
	truth := k.truth(d.When)
	if !k.rules.active(key) {
		return
	}
	flipped := a.flip(truth, k.now)
	if flipped && truth && why.direct {
		a.waitCause, a.interrupted = "", 0
	}
	if flipped && truth {
		k.followWait(a, d.Definition)
	}
	if flipped && !truth && a.member && k.revising {
		k.interrupt(key)
	}
	k.updateMark(a, d.Definition, flipped)
	switch is := a.decide(d.Definition, k, why.ended != nil || why.noSession); {
	case is && a.member:
		k.move(key, why, flipped)
	case is:
		k.admit(key, why, flipped)
	case a.member:
		if k.noteExit(key) {
			why = why.delayed(membership.CauseRuleChanged)
		}
		k.emit(key, a, membership.Exited, d.Version, why, flipped)
		a.leave(d.Definition, k.now)
	case a.offered:
		k.noteExit(key)
	}
	if a.member && truth {
		a.interrupted = 0
	}
	a.queued = a.queued && !a.carried()
	a.marked = a.marked && a.member != truth
	a.offered = false
}

// admit makes an entry that the audience's own settings allow, unless a cap blocks it.
func (k *keyAudit) admit(key membership.AudienceKey, why cause, flipped bool) {
	a, d := k.audiences[key], k.rules.defs[key]
	var wait membership.Cause
	sent := false
	if !a.carried() {
		why, wait = k.entryCause(a, d.Definition, why)
		sent = why.triggers()
		if !k.passCaps(a, d.Definition, sent) {
			return
		}
		if k.schedulesEntry(a, d.Definition) {
			k.scheduled[string(key)] = true
		}
		a.enter(d.Definition, k.now, sent)
	}
	a.member, a.shadow, a.withheld = true, d.Status == audience.Shadow, k.withholds(a, d.Definition, sent)
	k.emit(key, a, membership.Entered, d.Version, why, flipped)
	k.endedWaits[key] = wait
}

// emit records a transition at the next position.
func (k *keyAudit) emit(key membership.AudienceKey, a *lifecycle, kind membership.TransitionKind, version uint64, why cause, flipped bool) {
	if kind == membership.Entered {
		k.noteEntry(key, a)
	}
	if a.withheld {
		k.heldOut = append(k.heldOut, HeldOut{k.key, key, kind, k.position.At})
		return
	}
	r := recordKey{audience: key, shadow: a.shadow}
	k.counts[r]++
	t := Expected{}
	t.Kind, t.Audience, t.Version, t.Shadow = kind, key, version, a.shadow
	t.Key, t.UserID, t.AnonymousID = k.key, k.userID, k.anonymousID
	if t.Scope = k.rules.scope; k.claimant != nil {
		t.UserID, t.AnonymousID = k.claimant.userID, k.claimant.anonymousID
	}
	t.Position, t.N, t.Cause, t.MergedWith = k.position, k.counts[r], why.name(flipped), why.with
	if v := cmp.Or(k.openSession(k.now), why.ended); v != nil && !k.rules.undeclared { // a deleted entity has no session
		t.SessionID = cmp.Or(v.id(), strconv.FormatInt(v.begin, 10))
		t.anySession = k.inexact[inexactSessions] && v.begin <= k.inexactAt
	}
	t.orCauses = why.or
	t.Imported = kind == membership.Entered && why.marksImported()
	if why.event != nil {
		t.MessageID, t.EventName = why.event.messageID, why.event.name
	}
	if k.rules.active(key) && k.wait == nil {
		t.Because = k.reasons(k.rules.defs[key].When)
	}
	k.carry(&t)
	t.TimeAlone = t.N > 1 && k.lastSeen[r] == k.applied
	k.lastSeen[r] = k.applied
	k.position.Order++
	k.out = append(k.out, t)
}

// name returns the cause that a transition reports.
func (c cause) name(flipped bool) membership.Cause {
	switch {
	case c.word != "":
		return c.word
	case c.ended != nil:
		return membership.CauseSessionEnd
	case flipped:
		return membership.CauseWindow
	}
	return membership.CauseDeadline
}

// sortExpected orders by membership record, then by n.
func sortExpected(ts []Expected) {
	slices.SortFunc(ts, func(a, b Expected) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Audience, b.Audience), shadowOrder(a.Shadow, b.Shadow), cmp.Compare(a.N, b.N))
	})
}

func shadowOrder(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
