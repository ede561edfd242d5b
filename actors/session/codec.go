package session

import (
	"fmt"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A snapshot's first field is the version of its layout.
const (
	snapshotVersion = 5
	// ownershipVersion adds a field, and is written only by the keys that need it.
	ownershipVersion = 6
	// recordVersion adds one more, for an address.
	recordVersion = 7
)

// Encode appends the user's snapshot to dst. It is MessagePack, and equal states give equal bytes.
func (s *Session) Encode(dst []byte) []byte { return s.encode(dst, s.set.Revision()) }

func (s *Session) encode(dst []byte, revision uint64) []byte {
	w := rules.NewSnapshotWriter(dst)
	fields, version := 11, uint64(snapshotVersion)
	if s.ownership != nil {
		fields, version = 12, ownershipVersion
	}
	if s.record != nil {
		fields, version = 13, recordVersion
	}
	if s.imported != nil {
		fields++
	}
	w.List(fields)
	w.Uint(version)
	w.Uint(revision)
	w.Int(s.at)
	w.Uint(s.seq)
	w.Int(s.lastMessageAt)
	w.Text(s.userID)
	w.Text(s.anonymousID)
	w.List(len(s.messageIDs.hashes))
	for i := range s.messageIDs.hashes {
		w.Uint(s.messageIDs.hashes[(int(s.messageIDs.head)+i)%len(s.messageIDs.hashes)])
	}
	s.writeLinks(w)
	s.writeWait(w)
	if version >= ownershipVersion {
		o := s.owning()
		o.write(w)
	}
	if s.record != nil {
		s.record.Write(w)
	}
	if s.imported != nil {
		s.imported.Write(w)
	}
	s.state.Write(w, s.set)
	return w.Bytes()
}

// Decode restores a state from a snapshot. The rule set must be the revision under which it was encoded, and
// hold the conditions that it names. Otherwise the error wraps [rules.ErrSnapshot].
func Decode(key membership.UserKey, state []byte, rs *rules.RuleSet, cfg Config) (*Session, error) {
	s, revision, err := decode(key, state, rs, cfg)
	if err == nil && s.lags {
		return nil, fmt.Errorf("session %q: %w: revision %d of the rules, not %d", key, rules.ErrSnapshot, revision, rs.Revision())
	}
	return s, err
}

// DecodeUnaffected is like [Decode], but also accepts a snapshot of an earlier revision. The changes since
// then must not have affected the user (see [Probe]).
func DecodeUnaffected(key membership.UserKey, state []byte, rs *rules.RuleSet, cfg Config) (*Session, error) {
	s, _, err := decode(key, state, rs, cfg)
	if err != nil || !s.lags {
		return s, err
	}
	if ev := rules.NewEvaluator(); !s.recordTraits(ev) || !s.stable(ev) {
		return nil, fmt.Errorf("session %q: %w: it has missed a change up to revision %d", key, rules.ErrSnapshot, rs.Revision())
	}
	return s, nil
}

// stable reports whether the rule set leaves the state's decisions as they are, at the state's own time. Its
// future is then the same as if it had been decided under that rule set. Deferred decisions cannot be judged.
func (s *Session) stable(ev *rules.Evaluator) bool {
	ev.Begin(&s.state, s.key, s.set, s.idle)
	ev.At(s.at)
	return s.wait == nil && !ev.HasStaleDecision()
}

// recordTraits is [rules.Evaluator.RecordTraits].
func (s *Session) recordTraits(ev *rules.Evaluator) bool {
	ev.Begin(&s.state, s.key, s.set, s.idle)
	ev.At(s.at)
	return ev.RecordTraits()
}

// decode reads a snapshot of any revision up to that of rs, and also returns that revision.
func decode(key membership.UserKey, state []byte, rs *rules.RuleSet, cfg Config) (*Session, uint64, error) {
	s := New(key, rs, cfg)
	revision, err := s.read(rules.NewSnapshotReader(state))
	if err != nil {
		return nil, 0, err
	}
	return s, revision, nil
}

// read is decode into a new state.
func (s *Session) read(r *rules.SnapshotReader) (uint64, error) {
	rs, revision := s.set, s.readHead(r)
	if revision > rs.Revision() {
		r.Fail("revision %d of the rules, not %d", revision, rs.Revision())
	}
	s.state.Read(r, rs)
	s.state.RestoreIdentified(s.Identified())
	if err := r.End(); err != nil {
		return 0, fmt.Errorf("session %q: %w", s.key, err)
	}
	s.lags = revision < rs.Revision()
	s.restoreDeadline()
	return revision, nil
}

// restoreDeadline derives the next deadline, which a snapshot's state does not hold.
func (s *Session) restoreDeadline() {
	s.next = s.state.Deadline(s.set, s.idle, s.at)
	if s.wait != nil {
		s.next = min(s.next, s.wait.until)
	}
	s.next = s.withOwnDeadlines(s.next)
}

// DecodeTraits returns a snapshot's traits, in the form of [View]. It needs no rule set, and does not check
// the rest of the snapshot.
func DecodeTraits(state []byte) (map[string]any, error) {
	var s Session
	r := rules.NewSnapshotReader(state)
	s.readHead(r)
	s.state.ReadThroughTraits(r)
	return s.state.Traits.Map(), r.Err()
}

// DecodeEnrollment returns a snapshot's enrollment in a measurement. It needs no rule set, and reads only the
// start of the snapshot.
func DecodeEnrollment(state []byte, measurement uint64, within audience.Millis) (enrollment rules.Enrollment, enrolled bool, err error) {
	var s Session
	r := rules.NewSnapshotReader(state)
	s.readHead(r)
	s.state.ReadThroughTrials(r)
	enrollment, enrolled = s.state.Enrollment(measurement, within)
	return enrollment, enrolled, r.Err()
}

// DecodeMergedInto returns the user into whom an encoded state's key was last merged, or "".
func DecodeMergedInto(state []byte) (membership.UserKey, error) {
	var s Session
	r := rules.NewSnapshotReader(state)
	s.readHead(r)
	if known := s.links().known; len(known) > 0 {
		return known[len(known)-1].User, r.Err()
	}
	return "", r.Err()
}

// readHead reads the fields before the rules' state, and returns the revision.
func (s *Session) readHead(r *rules.SnapshotReader) (revision uint64) {
	fields, version := r.List(), r.Uint()
	if version < 2 || version > recordVersion {
		r.Fail("version %d, not %d", version, snapshotVersion)
	}
	required := 10 + max(int(version)-4, 0)
	hasLedger := version >= 5 && fields == required+1
	if fields != required && !hasLedger {
		r.Fail("%d fields in version %d", fields, version)
	}
	revision = r.Uint()
	s.at = r.Int()
	s.seq = r.Uint()
	s.lastMessageAt = r.Int()
	s.userID, s.anonymousID = r.Text(), r.Text()
	n := r.List()
	if n > messageIDsMax {
		r.Fail("%d messageIds", n)
		n = 0
	}
	s.messageIDs.hashes = make([]uint64, n)
	for i := range s.messageIDs.hashes {
		s.messageIDs.hashes[i] = r.Uint()
	}
	s.readLinks(r, version)
	if version >= 5 { // since evaluation 16
		s.readWait(r)
	}
	if version >= ownershipVersion {
		s.ownership = readOwnership(r)
	}
	if version == recordVersion {
		s.record = new(address.ReadRecord(r))
	}
	if hasLedger {
		s.imported = rules.ReadImportLedger(r)
	}
	return revision
}

func (s *Session) writeLinks(w *rules.SnapshotWriter) {
	ls := s.links()
	if s.linked == nil {
		w.List(0)
		return
	}
	optional := 0 // last fields, which are the standing links, the overdue ones, and the aside with the grants
	switch {
	case !ls.aside.empty() || !ls.grants.empty() || ls.hasAddresses():
		optional = 3
	case len(ls.overdue.refs) > 0:
		optional = 2
	case len(ls.standing) > 0 || ls.withholder.key != "":
		optional = 1
	}
	w.List(5 + 4*len(ls.known) + optional)
	w.Int(ls.rank)
	w.Int(ls.droppedUntil)
	w.Text(string(ls.rename.to))
	w.Int(ls.rename.at)
	w.List(len(ls.mergedKeys))
	for _, key := range ls.mergedKeys {
		w.Text(string(key))
	}
	for _, l := range ls.known {
		w.Text(string(l.User))
		w.Int(l.At)
		w.Int(l.Rank)
		w.Bool(l.Public)
	}
	if optional > 0 {
		ls.writeStanding(w)
	}
	if optional > 1 {
		ls.overdue.write(w)
	}
	if optional > 2 {
		ls.writeAsideAndGrants(w)
	}
}

func (s *Session) readLinks(r *rules.SnapshotReader, version uint64) {
	n := r.List()
	if n == 0 {
		return
	}
	s.linked = &links{rank: r.Int()}
	head := 2
	if version >= 4 { // since evaluation 11
		head, s.linked.droppedUntil = 3, r.Int()
	}
	if version >= 5 {
		head, s.linked.rename = 5, rename{membership.UserKey(r.Text()), r.Int()}
	}
	for range r.List() {
		s.linked.mergedKeys = append(s.linked.mergedKeys, membership.UserKey(r.Text()))
	}
	width := 4
	if version == 2 { // of evaluation 7: no link says whether it is public
		width = 3
	}
	for range (n - head) / width {
		l := rules.Link{User: membership.UserKey(r.Text()), At: r.Int(), Rank: r.Int()}
		l.Public = width == 4 && r.Bool()
		s.linked.known = append(s.linked.known, l)
	}
	optional := (n - head) % width
	if version >= 5 && optional > 0 { // since evaluation 17
		s.linked.readStanding(r)
	}
	if version >= 5 && optional > 1 { // since evaluation 19
		s.linked.overdue.read(r)
	}
	if version >= 5 && optional > 2 {
		s.linked.readAsideAndGrants(r)
	}
}

// The number of stored fields up to the end of the aside, of the grants and of the addresses. They share a list,
// because a fourth optional field of the links would be read as a link.
const asideFields, grantsFields, addressesFields = 2, 3, 6

func (ls *links) hasAddresses() bool { return len(ls.subscriptions) > 0 || !ls.addresses.empty() }

func (ls *links) writeAsideAndGrants(w *rules.SnapshotWriter) {
	n := asideFields
	if ls.hasAddresses() {
		n = addressesFields
	} else if !ls.grants.empty() {
		n = grantsFields
	}
	w.List(n)
	ls.aside.write(w)
	if n > asideFields {
		ls.grants.write(w)
	}
	if n > grantsFields {
		writeSubscriptions(w, ls.subscriptions)
		ls.addresses.write(w)
	}
}

func (ls *links) readAsideAndGrants(r *rules.SnapshotReader) {
	n := r.List()
	if n != asideFields && n != grantsFields && n != addressesFields {
		r.Fail("sign-ins and grants of %d fields", n)
	}
	ls.aside.read(r)
	if n > asideFields { // since evaluation 20
		ls.grants = readGrants(r)
	}
	if n > grantsFields {
		ls.subscriptions = readSubscriptions(r)
		ls.addresses = readAddressHistory(r)
	}
}

const tripleFields = 3

// readTriples begins a flat list of records with three fields each, and returns their number.
func readTriples(r *rules.SnapshotReader) int {
	n := r.List()
	if n%tripleFields != 0 {
		r.Fail("%d fields in records of three", n)
	}
	return n / tripleFields
}

func (s *Session) writeWait(w *rules.SnapshotWriter) {
	if s.wait == nil {
		w.List(0)
		return
	}
	w.List(7)
	w.Int(s.wait.until)
	for _, refs := range [...][]linkRef{s.wait.awaited, s.wait.owed} {
		w.List(2 * len(refs))
		for _, ref := range refs {
			w.Text(string(ref.key))
			w.Int(ref.at)
		}
	}
	t := &s.wait.trigger
	for _, text := range [...]string{string(t.cause), string(t.other), t.messageID, t.eventName} {
		w.Text(text)
	}
}

func (s *Session) readWait(r *rules.SnapshotReader) {
	n := r.List()
	if n == 0 {
		return
	}
	if n != 7 {
		r.Fail("a wait of %d fields", n)
	}
	w := &mergeWait{until: r.Int()}
	for _, refs := range [...]*[]linkRef{&w.awaited, &w.owed} {
		for range r.List() / 2 {
			*refs = append(*refs, linkRef{membership.UserKey(r.Text()), r.Int()})
		}
	}
	w.trigger = trigger{membership.Cause(r.Text()), membership.UserKey(r.Text()), r.Text(), r.Text()}
	s.wait = w
}
