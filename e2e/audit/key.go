package audit

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// keyAudit walks one key through its history.
type keyAudit struct {
	history
	cfg       *Config
	partition int
	linkCalls bool
	force     *inForce
	current   int // the place of force among the partition's
	late      int // how much has come of what was recalled too late for a change

	links    []link     // by at
	since    int64      // of the latest that was forgotten, -1 for none: whose it was until then is not known
	rank     int64      // the highest met
	faded    int64      // what happened before may be forgotten by what looks at visits
	news     []signedIn // all links, in the order of the log
	wait     *wait      // nil unless the key waits for another id's history
	input    attribution
	backfill bool // it is a replay for a change of rules, which never waits
	// renamedTo is the key's new id, if it was the previousId of the latest alias call that
	// named it; aliasAt is when that happened.
	renamedTo membership.UserKey
	aliasAt   int64
	// namedAt is the log time at which the key was last named as a user; refused has
	// what pages said of users, for all of a family.
	namedAt int64
	refused *[]refusal

	lacks    map[string]bool // what sessions cannot have been given whole
	lackedAt int64
	doubts   map[membership.AudienceKey][]doubt

	audiences map[membership.AudienceKey]*lifecycle
	heldSince map[string]int64
	pasts     map[string]list          // by identity, what conditions with a backfill began with
	replayed  map[string]*entry        // by path, the latest event of which a replay knew the context
	repeated  list                     // what had been counted before; an edit may count it
	remnant   bool                     // such a thing is all that was left when the key signed in
	selected  map[*audience.Match]list // of the events

	goals     goals
	manyGoals bool // it has had more than goalsMax
	heldOut   []HeldOut

	now       int64
	heard     int64               // log time of the last message
	forgotten bool                // until the next message
	position  membership.Position // of the next transition
	counts    map[register]uint64
	lastSeen  map[register]int // messages applied when the register last changed
	applied   int              // messages applied
	out       []Expected
}

// register names one audience's register; the key is given.
type register struct {
	audience membership.AudienceKey
	shadow   bool
}

// cause is what an evaluation comes from.
type cause struct {
	word    membership.Cause // empty for time alone
	event   *entry
	ended   *visit             // that ended at this evaluation
	with    membership.UserKey // of a merge, the other
	old     bool               // its event or sign-in is dated more than importedAfter ago
	direct  bool               // it is for the user's own, current message
	noVisit bool               // a wait ends while no visit is open
}

func newKeyAudit(key membership.UserKey, cfg *Config, force *inForce) *keyAudit {
	k := &keyAudit{
		history:   history{key: key, idle: int64(cmp.Or(cfg.Idle, 30*60*1000)), noActivity: cfg.NoActivity},
		cfg:       cfg,
		partition: cfg.Partition,
		linkCalls: cfg.LinkCalls,
		since:     -1,
		refused:   new([]refusal),
		lacks:     make(map[string]bool),
		doubts:    make(map[membership.AudienceKey][]doubt),
		audiences: make(map[membership.AudienceKey]*lifecycle),
		goals:     make(goals),
		heldSince: make(map[string]int64),
		pasts:     make(map[string]list),
		replayed:  make(map[string]*entry),
		counts:    make(map[register]uint64),
		lastSeen:  make(map[register]int),
	}
	k.adopt(force)
	return k
}

// adopt puts a rule set in force, before the evaluation that follows.
func (k *keyAudit) adopt(force *inForce) {
	k.force = force
	k.selected = make(map[*audience.Match]list)
	for _, key := range force.order {
		if k.audiences[key] == nil {
			k.audiences[key] = &lifecycle{}
		}
	}
	unknown := func(id string) bool { _, kept := force.origin[id]; return !kept }
	maps.DeleteFunc(k.heldSince, func(id string, _ int64) bool { return unknown(id) })
	maps.DeleteFunc(k.pasts, func(id string, _ list) bool { return unknown(id) })
	maps.DeleteFunc(k.replayed, func(path string, _ *entry) bool { _, kept := force.read[path]; return !kept })
	k.doubt()
}

// passTo fires every deadline at or before t, in order.
func (k *keyAudit) passTo(t int64) {
	for due := k.nextInstant(); ; due = k.nextInstant() {
		if at := k.expiry(); at <= min(due, t) {
			k.expire(at)
			break
		}
		if due > t {
			break
		}
		why := cause{ended: k.open(k.now)}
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

// place sets the position of the transitions that come next. Evaluations at
// one place go on counting.
func (k *keyAudit) place(at int64, seq uint64) {
	k.now = at
	if k.position.At != at || k.position.Seq != seq {
		k.position = membership.Position{At: at, Seq: seq}
	}
}

// apply applies a message of the key. What happened before the key signed in is
// not its own.
func (k *keyAudit) apply(s step) []gift {
	k.passTo(s.at)
	defer k.followChanges()()
	if s.body.imports != nil {
		k.importEvents(s)
		return nil
	}
	e := &entry{
		body: s.body, o: occurrence(s.body.timestamp, s.at, s.message.Time/1_000_000), at: s.at,
		partition: k.partition, seq: s.message.Seq, revision: k.force.revision,
	}
	if k.seen(s.body.messageID) || k.repeatsID(e) {
		k.repeated = k.repeated.with(e)
		return nil
	}
	k.applied++
	k.place(s.at, s.message.Seq)
	others := e.signsIn(k.linkCalls)
	for _, key := range others {
		if k.await(key, e.o); e.renames(key) && e.o > k.aliasAt {
			k.renamedTo, k.aliasAt = "", e.o
		}
	}
	var out []gift
	if k.named(e.userID); e.userID != "" {
		k.namedAt, out = s.at, k.forward(e.o, s.at)
	}
	if l := k.owner(e.o, nil); l != nil {
		late := &past{public: l.public, rank: l.rank, givers: k.giversAlong(l, nil), late: l.given(e), goals: k.goalsOf(e), under: k.force, at: k.now}
		if e.dedupID != "" {
			late.firsts = firsts{e.dedupID: e}
		}
		if e.messageID != "" {
			late.messageIDs = []string{e.messageID}
		}
		out = append(out, gift{from: k.key, to: l.to, at: l.at, past: late})
	} else {
		k.userID, k.anonymousID = cmp.Or(e.userID, k.userID), cmp.Or(e.anonymousID, k.anonymousID)
		k.experience(e)
	}
	for _, key := range others {
		out = append(out, gift{from: k.key, to: key, link: &link{to: k.key, at: e.o, public: e.public, rename: e.renames(key)}})
	}
	return k.withhold(out)
}

// take applies what another key gives this one, at a place in the log.
func (k *keyAudit) take(g gift, at int64, seq uint64) []gift {
	k.passTo(at)
	defer k.followChanges()()
	k.applied++
	k.place(at, seq)
	switch {
	case g.link != nil && g.from == k.key:
		k.news = append(k.news, signedIn{link: *g.link, logged: at, seq: seq, given: g.given, repeated: true})
		return k.forwarded(g)
	case g.link != nil:
		out := k.signIn(*g.link, g.unstored)
		if len(out) == 0 || out[len(out)-1].past == nil {
			out = append(out, gift{from: k.key, to: g.from, at: g.link.at})
		}
		return k.withhold(out)
	case g.isAnswer():
		return k.answered(g.from, g.at)
	case g.partial:
		k.await(g.from, g.at)
	}
	g.past.linkedAt = g.at
	k.named(string(k.key))
	k.userID, k.rank = string(k.key), max(k.rank, g.past.rank)
	out := k.withhold(append(k.forward(g.at, g.at), k.join(g.from, g.past)...))
	if g.partial {
		return out
	}
	return append(out, k.answered(g.from, g.at)...)
}

// experience evaluates the key with another event or trait update.
func (k *keyAudit) experience(e *entry) {
	why := cause{word: membership.CauseTraits}
	switch {
	case e.loaded:
		why.word = membership.CauseImport
		k.noteInput(membership.CauseImport)
	case !e.update && e.at-e.o > importedAfter:
		k.noteInput(oldEvent)
	}
	wasOpen := k.open(k.now) != nil
	k.learn(e)
	k.markCounted()
	k.addGoals(k.goalsOf(e))
	if !e.update {
		why = cause{word: membership.CauseEvent, event: e, old: e.at-e.o > importedAfter}
		if open := k.open(k.now); !wasOpen && open != nil && len(open.activity) == 1 {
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

// change puts another rule set in force. The steps are the key's.
func (k *keyAudit) change(cfg *Config, force *inForce, steps []step) {
	if force.knew != nil {
		own := *cfg
		own.Knew = func(key membership.UserKey, _ uint64) bool { return force.knew(key) }
		cfg = &own
	}
	if k.forgets(cfg, force.at, force.seq) {
		k.endMeasurements(force)
		return
	}
	k.passTo(force.at)
	k.endMeasurements(force)
	k.applied++
	k.place(force.at, force.seq)
	k.position.Order = max(k.position.Order, force.order0)
	k.noteInput(membership.CauseRuleChanged)
	before, left := k.force, k.bequeath(force)
	k.adopt(force)
	for _, l := range force.recalled[k.key] {
		if l.at > force.wishes.until-force.wishes.longest {
			k.rank = max(k.rank, l.rank)
		}
	}
	if len(k.list) == 0 {
		if k.remnant {
			k.doubtAll()
		}
		k.trackWaits()
		return // nobody
	}
	k.begin(cfg, force, steps)
	k.inherit(left)
	for key, a := range k.audiences {
		if d, kept := force.defs[key]; kept {
			a.carry(before.defs[key].Definition, d.Definition, k.now)
			if was, existed := before.defs[key]; existed && was.Status == audience.Shadow && d.Status != audience.Shadow {
				delete(k.input.before, key)
			}
		}
	}
	k.revise(before)
	k.trackWaits()
}

// revise evaluates every audience under the new rules, among them those that
// are there no longer: they take their place in the order by their key.
func (k *keyAudit) revise(before *inForce) {
	all := maps.Clone(k.force.defs)
	for key, d := range before.defs {
		if _, stays := all[key]; !stays {
			d.Definition = &audience.Definition{Audience: key, When: &audience.Group{}}
			all[key] = d
		}
	}
	if k.wait != nil {
		k.wait.note(cause{word: membership.CauseRuleChanged})
	}
	for _, key := range evaluationOrder(all) {
		if k.force.active(key) {
			k.evaluateOne(key, cause{word: membership.CauseRuleChanged})
		} else {
			k.dismiss(key, all[key].Version)
		}
	}
}

// dismiss ends the membership of an audience that is deleted or paused. A
// paused one keeps what its lifecycle remembers.
func (k *keyAudit) dismiss(key membership.AudienceKey, version uint64) {
	a := k.audiences[key]
	if a == nil {
		return
	}
	if a.member {
		k.emit(key, a, membership.Exited, version, cause{word: membership.CauseRuleChanged}, false)
	}
	d, paused := k.force.defs[key]
	if !paused {
		delete(k.audiences, key)
		return
	}
	if a.member {
		a.leave(d.Definition, k.now)
	}
	a.flip(false, k.now)
	if a.offered = false; k.wait == nil {
		k.truth(d.When)
	}
}

// evaluate computes every audience.
func (k *keyAudit) evaluate(why cause) {
	defer k.trackWaits()
	if k.wait != nil {
		k.wait.note(why)
		return
	}
	for _, key := range k.force.order {
		k.evaluateOne(key, why)
	}
}

// evaluateOne computes one audience and writes down its transition. A paused
// one is evaluated for nothing but what its conditions remember: it is right
// from the moment it resumes.
func (k *keyAudit) evaluateOne(key membership.AudienceKey, why cause) {
	if k.wait != nil {
		k.moveRegister(key, why)
		return
	}
	a, d := k.audiences[key], k.force.defs[key]
	truth := k.truth(d.When)
	if !k.force.active(key) {
		return
	}
	flipped := a.flip(truth, k.now)
	if flipped && truth && why.direct {
		a.waitCause = ""
	}
	was, is := a.member, a.decide(d.Definition, k, why.ended != nil || why.noVisit)
	carried, wait := a.carried(), a.waitCause
	if a.offered {
		wait = ""
	}
	a.offered = false
	switch {
	case is && !was:
		a.shadow, a.withheld = d.Status == audience.Shadow, k.withholds(a, d.Definition, !carried && why.delayed(wait).triggers())
		if a.member = true; !carried {
			a.enter(d.Definition, k.now)
		}
		k.emit(key, a, membership.Entered, d.Version, why.delayed(wait), flipped)
	case was && !is:
		k.emit(key, a, membership.Exited, d.Version, why, flipped)
		a.leave(d.Definition, k.now)
	case is:
		k.move(key, why, flipped)
	}
}

// emit writes a transition down at the next position.
func (k *keyAudit) emit(key membership.AudienceKey, a *lifecycle, kind membership.TransitionKind, version uint64, why cause, flipped bool) {
	if kind == membership.Entered {
		k.noteEntry(key, a)
	}
	if a.withheld {
		k.heldOut = append(k.heldOut, HeldOut{k.key, key, kind, k.position.At})
		return
	}
	r := register{audience: key, shadow: a.shadow}
	k.counts[r]++
	t := Expected{}
	t.Kind, t.Audience, t.Version, t.Shadow = kind, key, version, a.shadow
	t.Key, t.UserID, t.AnonymousID = k.key, k.userID, k.anonymousID
	t.Position, t.N, t.Cause, t.MergedWith = k.position, k.counts[r], why.name(flipped), why.with
	if v := cmp.Or(k.open(k.now), why.ended); v != nil {
		t.SessionID = cmp.Or(v.id(), strconv.FormatInt(v.begin, 10))
		t.anyVisit = k.lacks[lacksVisits] && v.begin <= k.lackedAt
	}
	t.Imported = kind == membership.Entered && why.marksImported()
	if why.event != nil {
		t.MessageID, t.EventName = why.event.messageID, why.event.name
	}
	if k.force.active(key) && k.wait == nil {
		t.Because = k.reasons(k.force.defs[key].When)
	}
	k.carry(&t)
	t.TimeAlone = t.N > 1 && k.lastSeen[r] == k.applied
	k.lastSeen[r] = k.applied
	k.position.Order++
	k.out = append(k.out, t)
}

// name is the cause's word.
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

// sortExpected orders by register, then n.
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
