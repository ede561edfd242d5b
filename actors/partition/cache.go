package partition

import (
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// entry is one key that the machine has in hand: being loaded, active, or
// being passivated. Keys without an entry are known by their snapshot and
// their timer only.
//
// Its life, by phase: loading (the snapshot is read), activating (the session
// is made of it), active, passivating, gone. A key whose snapshot cannot be
// used is rebuilding instead of activating; one that is erased goes from active
// through forgetting and erasing. An active one is saved now and then, by save:
// quieting (given nothing more, until what it was given is stepped and
// acknowledged), capturing (its state is asked for), giving (captured, while what it
// gave others is not stored yet), writing, and comparing if the write is refused or
// in doubt.
//
// Inputs go from held to delivered, and leave that when they are stepped.
// What comes of them is counted in unacked until it is stored. A session is
// given inputs only while it is active and neither quieting nor capturing: see
// takes.
type entry struct {
	key   membership.UserKey
	phase entryPhase
	save  savePhase

	reconcile reconcilePhase

	evicting bool     // passivate as soon as it is saved
	dirty    bool     // stepped since the last capture
	queued   bool     // stands in Machine.dirty
	inRound  bool     // the checkpoint round waits for it
	again    bool     // the save under way was captured before the round began
	swept    bool     // the sweep waits for it to be loaded
	bars     bool     // nothing is read before it is erased
	upgrades bool     // the upgrade waits for it to be loaded
	listed   bool     // in Machine.recent
	queuedAt int32    // its index in Machine.dirty, while it is queued
	erasure  *erasure // that has a place: what comes after it is held

	timer timer

	open []RegisterKey // that say the key is a member, for a reconciliation

	createdUnder uint64         // revision in force when the entry was made, or its session last passivated
	stored       uint64         // revision of the snapshot record, as known
	asked        int            // Machine.sweepsDone when the snapshot was asked for
	loaded       *Snapshot      // read, waiting for its rule set
	anew         *rules.RuleSet // of this evaluation, which the session has yet to be given
	writing      *Snapshot      // captured, being written
	record       []byte         // the snapshot as it is stored, if the session is still like it and it may be packed
	used         int64          // wall clock: when something came last

	behind    []*change  // that the session has not been given, before all that is held
	held      []held     // inputs that cannot be delivered yet, in log order
	delivered []delivery // and not stepped, in order
	unacked   int32      // publications, and rejections of a panic, not acknowledged
	gives     int32      // transfers not stored
	registers []register

	prev, next *entry // in Machine.recent, while active and not evicting
}

type entryPhase uint8

const (
	loading    entryPhase = iota
	activating            // the session is being decoded
	rebuilding            // from the recorded log
	active
	passivating
	forgetting // being passivated, then erased
	erasing
	gone
)

type savePhase uint8

const (
	notSaving savePhase = iota
	quieting            // waits until nothing is delivered or unacknowledged
	capturing
	giving // captured, and what it gave others is not stored yet
	writing
	comparing // refused or in doubt: the stored record is being read
)

// delivery is one input that the session has been given and has not stepped.
type delivery struct {
	f     *flight // the message that it comes from
	kind  rules.InputKind
	event *rules.Event // nil for another kind
}

// held is one input that waits until its key's session can take it, in its
// place between the others; or a query, which is answered there.
type held struct {
	input rules.Input
	f     *flight // the message that is not done before the input is stepped
	query uint64  // of a query: which
	ask   bool    // it is a query: input and f are not set
}

// takes reports whether the entry's session can be given inputs now.
func (e *entry) takes() bool {
	return e.phase == active && e.save != quieting && e.save != capturing
}

// rests reports whether the entry's session can wait for a change of rules: it is
// active, and nothing is to come of it that must follow the change.
func (e *entry) rests() bool {
	return e.listed && e.takes() && e.erasure == nil && e.reconcile == notReconciling && len(e.held) == 0
}

// begins reports whether the entry's session has yet to be given what stands
// between its snapshot and now.
func (e *entry) begins() bool {
	return e.phase == loading || e.phase == activating || e.phase == rebuilding
}

// still reports whether what its registers say is what the entry's session holds, and
// quiet whether nothing at all is under way for it.
func (e *entry) still() bool { return len(e.delivered) == 0 && e.unacked == 0 }
func (e *entry) quiet() bool { return e.still() && e.gives == 0 }

// entry returns key's entry; it makes one and begins to load it if there is
// none.
func (m *Machine) entry(key membership.UserKey) *entry {
	if e := m.keys[key]; e != nil {
		m.catchUp(e)
		return e
	}
	e := &entry{key: m.own(key), createdUnder: m.revisionFor(key)}
	m.keys[e.key] = e
	m.timers.attach(e)
	m.load(e)
	m.resumeInherited(e)
	return e
}

// own returns a key that keeps nothing else alive, as one does that was read from a
// message.
func (m *Machine) own(key membership.UserKey) membership.UserKey {
	if e := m.keys[key]; e != nil {
		return e.key
	}
	return membership.UserKey(strings.Clone(string(key)))
}

func (m *Machine) load(e *entry) {
	e.phase = loading
	m.loading++
	m.awaitAnew(e)
	e.asked = m.sweepsDone
	if m.unpack(e) || m.stored.lacks(e.key) {
		m.new = append(m.new, e)
		return
	}
	m.emit(ReadSnapshot{Key: e.key})
}

// deliver gives one input to a key, now or when it can take it.
func (m *Machine) deliver(key membership.UserKey, in rules.Input, f *flight) {
	f.hold()
	if gives(in.Kind) {
		f.gives++
	}
	e := m.entry(key)
	if e.evicting && e.erasure == nil {
		m.keep(e)
	}
	if e.takes() && e.erasure == nil {
		m.send(e, in, f)
		return
	}
	e.held = append(e.held, held{input: in, f: f})
	m.held++
	if e.erasure != nil && gives(in.Kind) && !e.bars {
		e.bars = true
		m.barring++
	}
}

// keep calls off a passivation that has not begun.
func (m *Machine) keep(e *entry) {
	if e.phase == active {
		e.evicting = false
		m.evicting--
		m.recent.push(e)
	}
}

func (m *Machine) send(e *entry, in rules.Input, f *flight) {
	if e.listed {
		m.recent.touch(e)
		e.used = m.now
	}
	e.delivered = append(e.delivered, delivery{f, in.Kind, in.Event})
	m.delivers = append(m.delivers, Deliver{Key: e.key, Input: in})
	m.emit(&m.delivers[len(m.delivers)-1])
}

// unhold delivers what was held, as far as the session takes it: to a key that
// is to be erased, what comes before its place.
func (m *Machine) unhold(e *entry) {
	if !e.takes() {
		return
	}
	for len(e.held) > 0 {
		h := e.held[0]
		if !h.ask && e.erasure != nil && h.input.Seq >= e.erasure.at.seq {
			return
		}
		if h.ask {
			m.emit(m.inspect(e, h.query))
		} else {
			m.send(e, h.input, h.f)
		}
		e.held[0] = held{}
		e.held = e.held[1:]
		m.held--
	}
	e.held = nil
}

// onSnapshotRead begins the key's session, or compares after a refused save. What was asked
// for before a change had come to every key is read again: another owner may have saved the
// key since, so that the sweep passed over it, and nobody else has what its new conditions
// begin with.
func (m *Machine) onSnapshotRead(in SnapshotRead) {
	e := m.keys[in.Key]
	switch {
	case e == nil:
	case e.save == comparing:
		m.compare(e, in)
	case e.phase == loading && e.loaded == nil && e.asked < m.sweepsDone:
		e.asked = m.sweepsDone
		m.emit(ReadSnapshot{Key: e.key})
	case e.phase == loading && e.loaded == nil:
		e.stored = in.Revision
		if in.Data == nil {
			m.activate(e, &Snapshot{Revision: m.blankRevision(e), Next: membership.Never})
			return
		}
		m.stored.add(e.key)
		s, err := DecodeSnapshot(in.Data)
		if err != nil {
			if h, unusable := DecodeSnapshotHead(in.Data); unusable == nil { // an erased one that lacks its parts
				head := &Snapshot{AppliedAt: h.Applied.At, AppliedSeq: h.Applied.Seq}
				if s := m.unlessErased(e, head); s != head {
					m.activate(e, s)
					return
				}
			}
			m.setAside(e.key, in.Data, err)
			m.rebuildLater(e)
			return
		}
		m.keepRecord(e, in.Data)
		m.activate(e, s)
	}
}

// setAside keeps a snapshot that cannot be used among the rejected messages.
func (m *Machine) setAside(key membership.UserKey, data []byte, err error) {
	if m.cfg.Without&RuleBounds != 0 {
		return
	}
	m.emit(Alarm{Kind: SnapshotUnusable, Key: key, Detail: err.Error()})
	m.emit(Reject{Kind: snapshotKind, Reason: string(SnapshotUnusable), Detail: string(key) + ": " + err.Error(), Payload: data})
}

// snapshotKind is the kind of a rejected snapshot.
const snapshotKind MessageKind = "snapshot"

// activate starts the session from s, once its rule set is there. A sweep waits for it if it
// is behind, also where the stored snapshot is not, since another owner has saved that.
func (m *Machine) activate(e *entry, s *Snapshot) {
	s = m.unlessErased(e, s)
	if len(m.sweeps) > 0 && s.Revision < m.sweeps[0].change.revision {
		m.sweeps[0].await(e)
	}
	set := m.ruleSets[s.Revision]
	if set == nil {
		e.loaded = s
		m.readRuleSet(s.Revision)
		m.waiting[s.Revision] = append(m.waiting[s.Revision], e)
		return
	}
	if s.State != nil && s.Evaluation != m.cfg.Evaluation {
		e.anew = set
		if set = m.formerSet(e, s); set == nil {
			return
		}
	}
	m.emit(Activate{Key: e.key, State: s.State, Trail: s.Trail, Rules: set})
	e.phase, e.loaded = activating, s
	if s.State == nil { // no answer comes
		m.onActivated(Activated{Key: e.key})
	}
}

// onActivated goes on with a session, or rebuilds it if its state could not be
// decoded.
func (m *Machine) onActivated(in Activated) {
	e := m.keys[in.Key]
	if e == nil || e.phase != activating {
		return
	}
	s := e.loaded
	if in.Err != nil {
		m.setAside(e.key, s.State, in.Err)
		m.rebuildLater(e)
		return
	}
	e.loaded = nil
	if len(s.Registers) > 0 {
		e.registers = make([]register, 0, len(s.Registers))
	}
	for _, r := range s.Registers {
		if a, ok := m.rules.Definition(r.Audience); ok {
			r.Audience = a.Audience // one text for all keys
		}
		unread := r.Sequence == 0 && r.Kind != membership.NoTransition
		known := restored(r)
		known.mustRead = unread || m.mayBeLost(s, r.Sequence)
		e.registers = append(e.registers, known)
	}
	m.found(e.key, s.Registers)
	m.begin(e, s.Revision, s.Next)
}

// begin brings a session up to the revision in force when the entry was made,
// and delivers what was held.
func (m *Machine) begin(e *entry, revision uint64, next int64) {
	m.loading--
	e.phase = active
	e.evicting, e.used = false, m.now
	m.recent.push(e)
	m.decideAnew(e)
	m.endAnew(e)
	for _, c := range m.changes {
		if c.revision > revision && c.revision <= e.createdUnder {
			c.f.hold()
			m.send(e, c.input(e.key), c.f)
		}
	}
	m.unhold(e)
	m.activated(e, next)
}

// activated settles what waited for the session to be there. One that was
// only asked about goes again. Its next deadline is the snapshot's, unless a
// step under way is about to tell it.
func (m *Machine) activated(e *entry, next int64) {
	if e.swept {
		e.swept = false
		if len(m.sweeps) > 0 { // a drain gives sweeps up
			m.sweeps[0].loading--
		}
	}
	if e.quiet() {
		m.timers.set(e, next)
	}
	switch {
	case e.erasure != nil:
		m.claim(e)
		if e.erasure.passed { // a round may be waiting for what the entry holds
			m.end(e.erasure)
		}
	case e.quiet():
		m.retire(e)
	}
}

// onStepped takes what the oldest delivered input of a key decided.
func (m *Machine) onStepped(in *Stepped) {
	e := m.keys[in.Key]
	if e == nil || len(e.delivered) == 0 {
		return
	}
	d := e.delivered[0]
	if e.delivered = e.delivered[1:]; len(e.delivered) == 0 {
		e.delivered = nil
	}
	if gives(d.kind) {
		d.f.gives--
	}
	m.spareEvent(d.event)
	if in.Rejection != nil {
		m.panicked(e, d, in.Rejection, in.Next)
	} else {
		if in.Left != nil && e.phase != rebuilding {
			m.rejectStepped(e, d.f, in.Left)
		}
		m.give(e, d.f, in.Transfers)
		for i := range in.Transitions {
			m.publish(e, d.f, &in.Transitions[i])
		}
		switch {
		case e.phase == rebuilding:
			m.rebuild.deadline = in.Next
		case !in.Skipped:
			m.markDirty(e)
		}
		m.timers.set(e, in.Next)
	}
	m.release(d.f)
	m.proceed(e)
}

// panicked rejects the message whose step panicked, or found no room for it. The key's
// next deadline is as before, which nobody may have told yet: the session may just have
// been loaded. A deadline's panic rejects nothing: the message that noticed it is
// another's. It is tried again with the key's next message.
func (m *Machine) panicked(e *entry, d delivery, r *membership.Rejection, next int64) {
	if e.phase == rebuilding {
		return // it was rejected when it was stepped first
	}
	if r.Reason == membership.ReasonPanic {
		m.emit(Alarm{Kind: StepPanicked, Key: e.key, Seq: d.f.at.seq, Detail: r.Detail})
	}
	if d.kind != rules.TickInput {
		m.timers.set(e, next)
	}
	if gives(d.kind) {
		m.rejectStepped(e, d.f, r)
	}
}

// rejectStepped rejects a message, or what is left of it, that its key's session has
// stepped. The session is not saved before that is stored: one that a later message
// brought past it would skip it on replay, and nobody would reject it.
func (m *Machine) rejectStepped(e *entry, f *flight, r *membership.Rejection) {
	m.reject(f, r)
	m.rejects[f.at.seq] = rejection{f: f, e: e}
	e.unacked++
	m.unacked++
}

// proceed takes the entry's next step once something under way has ended.
func (m *Machine) proceed(e *entry) {
	switch {
	case e.save == quieting:
		m.capture(e)
	case e.save == giving && e.gives == 0:
		m.writeCaptured(e)
	}
	if e.phase == forgetting && e.save == notSaving {
		m.emit(Passivate{Key: e.key})
	}
	m.reconcileNext(e)
}

// entryList is a list of entries by time of use, least recent first.
type entryList struct {
	first, last *entry
	len         int
}

func (l *entryList) push(e *entry) {
	e.prev, e.next, e.listed = l.last, nil, true
	if l.last == nil {
		l.first = e
	} else {
		l.last.next = e
	}
	l.last = e
	l.len++
}

func (l *entryList) remove(e *entry) {
	if !e.listed {
		return
	}
	if e.prev == nil {
		l.first = e.next
	} else {
		e.prev.next = e.next
	}
	if e.next == nil {
		l.last = e.prev
	} else {
		e.next.prev = e.prev
	}
	e.prev, e.next, e.listed = nil, nil, false
	l.len--
}

func (l *entryList) touch(e *entry) {
	if l.last != e {
		l.remove(e)
		l.push(e)
	}
}
