package rules

import (
	"cmp"
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Write encodes the state. It writes conditions by id and audiences by key, so that the encoding does not
// depend on the rule set's numbering.
func (s *State) Write(w *SnapshotWriter, rs *RuleSet) {
	s.writeOptional(w)
	w.Bool(s.known)
	s.writeSessions(w)
	w.List(3 * len(s.anonymousEvents))
	for _, d := range s.anonymousEvents {
		w.Int(d.at)
		w.Bool(d.active)
		w.Bool(d.page)
	}
	w.List(2 * len(s.passive))
	for _, x := range s.passive {
		w.Int(x.at)
		w.Bool(x.page)
	}
	w.List(len(s.Traits))
	for i := range s.Traits {
		s.Traits[i].writeTrait(w)
	}
	s.latest.write(w)
	indexes := s.writeMoments(w)
	w.List(len(s.records))
	for i := range s.records {
		s.writeCondition(w, rs, i, indexes)
	}
	w.List(len(s.sums))
	for _, rec := range s.sums {
		w.List(3)
		w.Uint(rs.conds[rec.cond].id)
		w.Uint(uint64(rec.n))
		w.Text(rec.total.String())
	}
	w.List(len(s.context))
	for _, rec := range s.context {
		w.List(2)
		w.Text(rs.context[rec.path].path)
		w.Plain(rec.value)
	}
	s.writeLifecycles(w, rs)
}

// The flags of a stored membershipState.
const (
	grantFlag = 1 << iota
	heldOutFlag
	waitCauseUnit   // the next two bits hold the WaitCause
	awaitsSlotFlag  = 4 * waitCauseUnit
	interruptedFlag = 2 * awaitsSlotFlag
	byScheduleFlag  = 2 * interruptedFlag // only from level 23, which a schedule needs
)

func (r membershipState) flags() (flags uint64) {
	if r.grant {
		flags |= grantFlag
	}
	if r.heldOut {
		flags |= heldOutFlag
	}
	if r.awaitsSlot {
		flags |= awaitsSlotFlag
	}
	if r.bySchedule {
		flags |= byScheduleFlag
	}
	if r.interrupted {
		flags |= interruptedFlag
	}
	return flags | uint64(r.waitCause)*waitCauseUnit
}

func (s *State) writeLifecycles(w *SnapshotWriter, rs *RuleSet) {
	w.List(len(s.members))
	for _, rec := range s.members {
		fields, flags := 5, rec.flags()
		if flags != 0 {
			fields++
		}
		w.List(fields)
		w.Text(rs.decisions[rec.decision].name)
		w.Bool(rec.raw)
		w.Bool(rec.member)
		w.Int(rec.since)
		w.Int(rec.wake)
		if flags != 0 {
			w.Uint(flags)
		}
	}
	w.List(len(s.lifecycles))
	for _, rec := range s.lifecycles {
		w.List(4 + len(rec.entries))
		w.Text(rs.decisions[rec.decision].name)
		w.Bool(rec.exited)
		w.Int(rec.flippedAt)
		w.Int(rec.exitAt)
		for _, at := range rec.entries {
			w.Int(at)
		}
	}
}

func (s *State) writeSessions(w *SnapshotWriter) {
	if s.archive == nil {
		w.List(1 + len(s.sessions))
	} else {
		w.List(2 + len(s.sessions))
		s.archive.write(w)
	}
	w.Uint(uint64(s.sessionsBefore))
	for i := range s.sessions {
		v := &s.sessions[i]
		w.List(8 + 2*len(v.entered))
		w.Int(v.begin)
		w.Int(v.last - v.begin)
		w.Uint(uint64(v.events))
		w.Uint(uint64(v.pages))
		w.Text(v.id)
		v.idOf.write(w, v.begin)
		v.entryOf.write(w, v.begin)
		w.Bool(v.paged)
		for _, x := range v.entered {
			w.Int(int64(x.property))
			w.Text(x.text)
		}
	}
}

func (p *position) write(w *SnapshotWriter) {
	w.List(4)
	w.Int(p.at)
	w.Int(p.ingested - p.at)
	w.Uint(p.seq)
	w.Uint(uint64(p.part))
}

// write encodes a moment, with its time relative to from to save bytes. A zero moment is an empty list.
func (m *moment) write(w *SnapshotWriter, from int64) {
	if *m == (moment{}) {
		w.List(0)
		return
	}
	w.List(4)
	w.Int(m.at - from)
	w.Uint(uint64(m.late))
	w.Uint(m.seq)
	w.Uint(uint64(m.part))
}

// conditionFields is the length of a stored condition. Since evaluation 21, its slices may follow.
const conditionFields = 7

// writeCondition encodes a condition's record with its occurrences.
func (s *State) writeCondition(w *SnapshotWriter, rs *RuleSet, i int, indexes []int) {
	rec := &s.records[i]
	list := s.slicesOf(rec.cond)
	if list == nil {
		w.List(conditionFields)
	} else {
		w.List(conditionFields + 1)
	}
	w.Uint(rs.conds[rec.cond].id)
	w.Bool(rec.holds)
	w.Bool(rec.truncated)
	w.Int(rec.next)
	w.List(int(rec.n))
	for _, r := range s.referencesOf(i) {
		w.Uint(uint64(newReference(indexes[r.moment()], r.since())))
	}
	bits := s.bitsOf(rec.cond)
	w.List(len(bits))
	for _, b := range bits {
		w.Uint(b)
	}
	values := s.valuesOf(rec.cond)
	w.List(len(values))
	for _, x := range values {
		w.Plain(x)
	}
	if list != nil {
		list.write(w)
	}
}

// Read reads a state that was written under a rule set of the same revision.
func (s *State) Read(r *SnapshotReader, rs *RuleSet) {
	s.ReadThroughTraits(r)
	s.checkMeasurements(r, rs)
	s.latest.read(r)
	s.readMoments(r)
	s.readConditions(r, rs)
	s.readSums(r, rs)
	s.readContext(r, rs)
	s.readMembers(r, rs)
	s.readLifecycles(r, rs)
}

// ReadThroughTraits reads the start of a state, up to and including its traits. That part
// needs no rule set.
func (s *State) ReadThroughTraits(r *SnapshotReader) {
	s.ReadThroughTrials(r)
	s.known = r.Bool()
	s.readSessions(r)
	for range r.List() / 3 {
		s.anonymousEvents = append(s.anonymousEvents, anonymousEvent{r.instant(), r.Bool(), r.Bool()})
	}
	for range r.List() / 2 {
		s.passive = append(s.passive, passiveEvent{r.instant(), r.Bool()})
	}
	s.readTraits(r)
}

func (s *State) readSessions(r *SnapshotReader) {
	n := r.List() - 1
	if r.listFollows() {
		s.setArchive(readArchive(r))
		n--
	}
	s.sessionsBefore = uint32(r.Count(math.MaxUint32))
	if n > sessionsMax {
		r.Fail("%d visits", n)
	}
	for range n {
		fields := r.List()
		v := session{begin: r.instant()}
		v.last = v.begin + r.Count(membership.TimeMax)
		v.events, v.pages = uint32(r.Count(math.MaxUint32)), uint32(r.Count(math.MaxUint32))
		v.id, v.idOf = r.Text(), r.momentOf(v.begin)
		v.entryOf, v.paged = r.momentOf(v.begin), r.Bool()
		for range (fields - 8) / 2 {
			v.entered = append(v.entered, entryText{int(r.Count(entryPathCount - 1)), r.Text()})
		}
		if k := len(s.sessions); k > 0 && s.sessions[k-1].begin >= v.begin {
			r.Fail("sessions out of order")
		}
		if r.err != nil {
			return
		}
		s.sessions = append(s.sessions, v)
	}
}

// momentOf reads an optional moment of a session. Evaluation 8 and earlier stored only its time.
func (r *SnapshotReader) momentOf(begin int64) moment {
	if r.listFollows() {
		return r.moment(begin)
	}
	if at := r.Int(); at != membership.Never {
		return moment{at: at}
	}
	return moment{}
}

func (r *SnapshotReader) moment(from int64) moment {
	n := r.List()
	if n == 0 {
		return moment{}
	}
	m := moment{at: from + r.Int(), late: uint32(r.Count(lateMax)), seq: r.Uint(), part: uint16(r.Count(math.MaxUint16))}
	if n != 4 || m.at > membership.TimeMax {
		r.Fail("not a moment")
	}
	return m
}

// instant reads a time. It has no lower bound, because an event may be arbitrarily old.
func (r *SnapshotReader) instant() int64 {
	at := r.Int()
	if at > membership.TimeMax {
		r.Fail("invalid time %d", at)
	}
	return at
}

func (p *position) read(r *SnapshotReader) {
	r.Fields(4)
	p.at = r.instant()
	p.ingested = p.at + r.Count(math.MaxInt64>>1)
	p.seq, p.part = r.Uint(), uint16(r.Count(math.MaxUint16))
}

// A stored trait has four fields. A fifth says whether it is untrusted, if that does not follow
// from its key, or if more follow: its consent mark, its page value, and the value that it hides, each if it has one.
const traitFields = 4

// These bits are added to a stored consent mark.
const (
	neverGrantedBit = 8
	declinedBit     = 16 // since evaluation 20
	pageValueBit    = 32 // since level 24: a page value follows
	traitBits       = neverGrantedBit | declinedBit | pageValueBit
)

func (t *trait) writeTrait(w *SnapshotWriter) {
	fields, mark := traitFields, uint64(t.mark)
	if t.neverGranted {
		mark |= neverGrantedBit
	}
	if t.declined {
		mark |= declinedBit
	}
	if t.page != nil {
		mark |= pageValueBit
		fields++
	}
	if mark != 0 {
		fields++
	}
	if t.hidden != nil {
		fields++
	}
	if fields > traitFields || t.untrusted != t.public {
		fields++
	}
	w.List(fields)
	w.Text(t.name)
	w.Plain(t.value)
	w.Bool(t.public)
	t.write(w)
	if fields > traitFields {
		w.Bool(t.untrusted)
	}
	if mark != 0 {
		w.Uint(mark)
	}
	if t.page != nil {
		t.page.writeTrait(w)
	}
	if t.hidden != nil {
		t.hidden.writeTrait(w)
	}
}

func readTrait(r *SnapshotReader, mayHide bool) trait {
	fields := r.List()
	optional := fields - traitFields
	t := trait{name: r.Text()}
	t.value, t.public = r.Plain(depthMax), r.Bool()
	t.read(r)
	t.untrusted = t.public
	if optional > 0 {
		t.untrusted = r.Bool()
		optional--
	}
	if optional > 0 && !r.listFollows() {
		mark := r.Count(traitBits | int64(lastMark))
		t.mark = consentMark(mark &^ traitBits)
		t.neverGranted, t.declined = mark&neverGrantedBit != 0, mark&declinedBit != 0
		if t.mark > lastMark {
			r.Fail("the consent mark %d", mark)
		}
		optional--
		if mark&pageValueBit != 0 && mayHide {
			page := readTrait(r, false)
			t.page = &page
			optional--
		}
	}
	if optional > 0 && mayHide {
		hidden := readTrait(r, false)
		t.hidden = &hidden
		optional--
	}
	if optional != 0 {
		r.Fail("a trait of %d fields", fields)
	}
	return t
}

func (s *State) readTraits(r *SnapshotReader) {
	if r.filter != nil {
		s.Traits = r.filter.read(r)
		return
	}
	n := r.List()
	if n > 0 {
		s.Traits = make(Traits, 0, n)
	}
	for range n {
		t := readTrait(r, true)
		if len(s.Traits) > 0 && s.Traits[len(s.Traits)-1].name >= t.name {
			r.Fail("traits out of order")
		}
		if r.err != nil {
			return
		}
		s.Traits = append(s.Traits, t)
	}
}

// condition returns the condition of an id, which must sort after last. It returns false if the rule set does
// not have it, which is valid only in a transfer.
func (r *SnapshotReader) condition(rs *RuleSet, id uint64, last int) (c condIndex, ok bool) {
	c, ok = rs.condition(id)
	unknown := !ok && !r.lenient
	outOfOrder := ok && int(c) <= last
	if r.err == nil && (unknown || outOfOrder) {
		r.Fail("condition %x is unknown or out of order", id)
	}
	return c, ok && r.err == nil
}

func (s *State) readMoments(r *SnapshotReader) {
	n := r.List()
	last := moment{}
	for range n {
		m := r.moment(last.at)
		outOfOrder := len(s.moments) > 0 && compareMoments(&last, &m) >= 0
		if m == (moment{}) || outOfOrder {
			r.Fail("moments out of order")
		}
		if r.err != nil {
			return
		}
		last = m
		s.moments = append(s.moments, m)
	}
}

func (s *State) readConditions(r *SnapshotReader, rs *RuleSet) {
	n := r.List()
	s.records = make([]conditionRecord, 0, n)
	last := -1
	var left []inFlightState
	for range n {
		fields := r.List()
		id := r.Uint()
		c, known := r.condition(rs, id, last)
		rec := conditionRecord{cond: c, from: uint32(len(s.references))}
		rec.holds = r.Bool()
		rec.truncated = r.Bool()
		rec.next = r.Int()
		s.readReferences(r, &rec)
		bits := make([]uint64, 0, r.List())
		for range cap(bits) {
			bits = append(bits, r.Uint())
		}
		values := make([]any, 0, r.List())
		for range cap(values) {
			values = append(values, r.Plain(depthMax))
		}
		var list *sliceList
		if fields == conditionFields+1 {
			list = readSliceList(r)
		} else if fields != conditionFields {
			r.Fail("a condition of %d fields", fields)
		}
		if r.err != nil {
			return
		}
		if successors := r.successorsOf(rs, id); len(successors) > 0 {
			sent := s.inFlightStateOf(successors, &rec, bits, values)
			sent.signature, sent.list = r.signatures[id], list
			left = append(left, sent)
		}
		if !known {
			s.references = s.references[:rec.from]
			continue
		}
		unexpectedSlices := list != nil && !rs.conds[c].hasSlices && !r.lenient
		if !rs.conds[c].keeps(int(rec.n), len(bits), len(values)) || unexpectedSlices {
			r.Fail("a condition of another kind")
			return
		}
		s.setSlices(c, list)
		if len(bits) > 0 {
			s.bits = append(s.bits, bitsRecord{c, bits})
		}
		if len(values) > 0 {
			s.values = append(s.values, valuesRecord{c, values})
		}
		last = int(c)
		s.records = append(s.records, rec)
	}
	if len(left) > 0 {
		s.inheritInFlight(rs, left)
	}
}

// keeps reports whether these numbers of occurrences, bits and values fit the condition's kind.
func (c *condition) keeps(n, bits, values int) bool {
	marks := 0
	if c.hasBits {
		marks = n
	}
	return bits == marks && values == c.width*n && (n == 0 || c.stateful != nil)
}

func (s *State) readReferences(r *SnapshotReader, rec *conditionRecord) {
	n := r.List()
	if n > retainedMax {
		r.Fail("%d occurrences", n)
		return
	}
	last := -1
	for i := range n {
		ref := reference(r.Count(math.MaxUint32))
		misplacedSince := ref.since() && i > 0
		if ref.moment() >= len(s.moments) || ref.moment() < last || misplacedSince {
			r.Fail("occurrences out of order or range")
		}
		if r.err != nil {
			return
		}
		last = ref.moment()
		s.references = append(s.references, ref)
		rec.n++
	}
}

func (s *State) readSums(r *SnapshotReader, rs *RuleSet) {
	last := -1
	for range r.List() {
		fields, id := r.List()-2, r.Uint()
		c, known := r.condition(rs, id, last)
		n := uint32(r.Count(math.MaxUint32))
		total, ok := r.total(fields)
		if !ok {
			r.Fail("a total that is not a number")
		}
		if r.err != nil {
			return
		}
		if known {
			last = int(c)
			s.sums = append(s.sums, sumRecord{c, n, total})
		}
		for _, successor := range r.successorsOf(rs, id) {
			s.sums = append(s.sums, sumRecord{successor, n, total})
		}
	}
	if r.lenient {
		slices.SortFunc(s.sums, func(a, b sumRecord) int { return cmp.Compare(a.cond, b.cond) })
	}
}

func (s *State) readContext(r *SnapshotReader, rs *RuleSet) {
	last := -1
	for range r.List() {
		r.Fields(2)
		path := r.Text()
		rec := contextRecord{value: r.Plain(depthMax)}
		rec.path = slices.IndexFunc(rs.context, func(p contextPath) bool { return p.path == path })
		if rec.path < 0 && r.lenient {
			continue
		}
		if rec.path <= last || rec.value == nil {
			r.Fail("context %q is unknown, empty or out of order", path)
		}
		if r.err != nil {
			return
		}
		last = rec.path
		s.context = append(s.context, rec)
	}
}

// readDecision reads the name of a decision, which must sort after last. It returns false if the rule set
// does not have it. A transfer may have unknown names and another order, because it may come from another
// rule set.
func readDecision(r *SnapshotReader, rs *RuleSet, last int) (d decisionIndex, ok bool) {
	name := r.Text()
	d, ok = rs.decisionByName[name]
	if r.err == nil && !r.lenient && (!ok || int(d) <= last) {
		r.Fail("%q is unknown or out of order", name)
	}
	return d, ok && r.err == nil
}

func (s *State) readMembers(r *SnapshotReader, rs *RuleSet) {
	n := r.List()
	s.members = make([]membershipState, 0, n)
	last := -1
	for range n {
		fields := r.List()
		d, known := readDecision(r, rs, last)
		rec := membershipState{decision: d, raw: r.Bool(), member: r.Bool(), since: r.Int(), wake: r.Int()}
		if fields == 6 {
			flags := r.Count(2*byScheduleFlag - 1)
			rec.interrupted = flags&interruptedFlag != 0
			rec.bySchedule = flags&byScheduleFlag != 0
			rec.grant, rec.heldOut = flags&grantFlag != 0, flags&heldOutFlag != 0
			rec.waitCause, rec.awaitsSlot = WaitCause(flags%awaitsSlotFlag/waitCauseUnit), flags&awaitsSlotFlag != 0
		} else if fields != 5 {
			r.Fail("a decision of %d fields", fields)
		}
		if r.err != nil {
			return
		}
		if known {
			last = int(d)
			s.members = append(s.members, rec)
		}
	}
	if r.lenient {
		slices.SortFunc(s.members, func(a, b membershipState) int { return cmp.Compare(a.decision, b.decision) })
	}
}

func (s *State) readLifecycles(r *SnapshotReader, rs *RuleSet) {
	n := r.List()
	if n > 0 {
		s.lifecycles = make([]lifecycleRecord, 0, n)
	}
	last := -1
	for range n {
		entries := r.List() - 4
		d, known := readDecision(r, rs, last)
		rec := lifecycleRecord{decision: d}
		rec.exited = r.Bool()
		rec.flippedAt = r.Int()
		rec.exitAt = r.Int()
		for range entries {
			rec.entries = append(rec.entries, r.Int())
		}
		if known && rs.decisions[d].audience.Definition == nil && (rec.exited || !rs.decisions[d].isCap()) {
			r.Fail("lifecycle of an unknown audience")
		}
		if r.err != nil {
			return
		}
		if known {
			last = int(d)
			s.lifecycles = append(s.lifecycles, rec)
		}
	}
	if r.lenient {
		slices.SortFunc(s.lifecycles, func(a, b lifecycleRecord) int { return cmp.Compare(a.decision, b.decision) })
	}
}
