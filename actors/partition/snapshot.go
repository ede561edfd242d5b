package partition

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Snapshot is one user's stored record: their state, the position of that state, and their membership
// records.
type Snapshot struct {
	AppliedAt  int64  // ingestion time of the last input applied, Unix milliseconds
	AppliedSeq uint64 // its sequence
	Next       int64  // next deadline that may have an output, Unix milliseconds; membership.Never if none
	Silent     int64  // ingestion time from which the key counts as inactive, Unix milliseconds; membership.Never while it must not expire
	Revision   uint64 // of the rule set the state was encoded under
	Evaluation int    // the version that evaluated and encoded it
	Losses     uint64 // Checkpoint.Losses at the capture
	Life       int64  // Start.Now of the machine that took it, Unix milliseconds
	Registers  []Register
	State      []byte
	Trail      []byte // log positions of the key's latest messages, for explanations; opaque to the machine
}

// Later reports whether s was taken after d, by applied position.
func (s *Snapshot) Later(d *Snapshot) bool {
	if s.AppliedAt != d.AppliedAt {
		return s.AppliedAt > d.AppliedAt
	}
	return s.AppliedSeq > d.AppliedSeq
}

func (s *Snapshot) applied() membership.Position {
	return membership.Position{At: s.AppliedAt, Seq: s.AppliedSeq}
}

// Register is the last known message of a membership record. Sequence is 0 if the record is empty; N, Kind
// and Position then still describe its last known message, if any.
type Register struct {
	Audience membership.AudienceKey
	Sequence uint64 // in the transitions stream
	N        uint64
	Position membership.Position
	Cause    membership.Cause
	Details  string // what else a page gets of an entry, encoded; empty if unknown. No decision depends on it
	Shadow   bool
	Kind     membership.TransitionKind
}

// Forgettable reports whether a stored snapshot has expired (rule 11): at the stored checkpoint, which must
// be read before the snapshot, the key had been inactive for the given time.
//
// Deleting it needs no log position and no notice to the machine. The snapshot covers the key's messages up
// to the checkpoint. Any later message finds the state expired and resets it, on any owner, with or without
// the snapshot. The caller must spare a newer snapshot, and delete those that this one replaced first (rule 11c).
func Forgettable(snapshot []byte, stored *Checkpoint, silent audience.Millis) bool {
	r := rules.NewSnapshotReader(snapshot)
	s := readHead(r)
	return r.Err() == nil && s.Silent <= stored.LogTime-int64(silent)
}

// ErrSnapshot is returned when a snapshot record cannot be decoded.
var ErrSnapshot = errors.New("snapshot record cannot be decoded")

// snapshotVersion is the first element of every record. A reader refuses
// versions it does not know.
const snapshotVersion = 2

// registersMax bounds a snapshot's count of membership records, so that a damaged one cannot cause an
// unbounded allocation.
const registersMax = 200_000

// A snapshot is a MessagePack array: version, evaluation, next deadline, revision, inactive since, applied
// time, applied sequence, losses, life, membership records, state. The state is last so that
// [DecodeSnapshotHead] can skip it. Byte strings may follow the array: the trail, and then the details of each
// membership record. Older builds ignore them, and they affect no decision.
const (
	snapshotFields = 11
	registerFields = 9
)

// EncodeSnapshot writes a record.
func EncodeSnapshot(s *Snapshot) []byte {
	w := rules.NewSnapshotWriter(make([]byte, 0, 64+64*len(s.Registers)+len(s.State)+len(s.Trail)))
	w.List(snapshotFields)
	w.Int(snapshotVersion)
	w.Int(int64(s.Evaluation))
	w.Int(s.Next)
	w.Uint(s.Revision)
	w.Int(s.Silent)
	w.Int(s.AppliedAt)
	w.Uint(s.AppliedSeq)
	w.Uint(s.Losses)
	w.Int(s.Life)
	w.List(len(s.Registers))
	for i := range s.Registers {
		writeRegister(w, &s.Registers[i])
	}
	w.Binary(s.State)
	detailed := s.Registers
	for len(detailed) > 0 && detailed[len(detailed)-1].Details == "" {
		detailed = detailed[:len(detailed)-1]
	}
	if len(s.Trail) > 0 {
		w.Binary(s.Trail)
	} else if len(detailed) > 0 {
		w.Binary([]byte{})
	}
	for i := range detailed {
		w.Binary([]byte(detailed[i].Details))
	}
	return w.Bytes()
}

func writeRegister(w *rules.SnapshotWriter, r *Register) {
	w.List(registerFields)
	w.Text(string(r.Audience))
	w.Bool(r.Shadow)
	w.Uint(r.Sequence)
	w.Uint(r.N)
	w.Uint(uint64(r.Kind))
	writePosition(w, r.Position)
	w.Text(string(r.Cause))
}

func writePosition(w *rules.SnapshotWriter, p membership.Position) {
	w.Int(p.At)
	w.Uint(p.Seq)
	w.Int(int64(p.Order))
}

// DecodeSnapshot reads a record. The error wraps [ErrSnapshot].
func DecodeSnapshot(data []byte) (*Snapshot, error) {
	r := rules.NewSnapshotReader(data)
	s := readUpToState(r, len(data))
	s.State = slices.Clone(r.Binary())
	if r.Err() != nil {
		return nil, snapshotError(r)
	}
	readAfterState(r, &s)
	return &s, nil
}

// readAfterState reads the trail and the details. What is undecodable counts as missing.
func readAfterState(r *rules.SnapshotReader, s *Snapshot) {
	if r.More() {
		s.Trail = append([]byte(nil), r.Binary()...)
	}
	for i := 0; i < len(s.Registers) && r.More(); i++ {
		s.Registers[i].Details = r.Text()
	}
}

// DecodeSnapshotHead reads a record's [SnapshotHead], without Key. The error wraps [ErrSnapshot].
func DecodeSnapshotHead(data []byte) (SnapshotHead, error) {
	r := rules.NewSnapshotReader(data)
	s := readHead(r)
	h := SnapshotHead{Next: s.Next, Revision: s.Revision, Evaluation: s.Evaluation, Applied: s.applied()}
	for n := min(r.List(), registersMax); n > 0 && r.Err() == nil; n-- {
		if x := readRegister(r); x.Kind == membership.Entered {
			h.Members = append(h.Members, Membership{Audience: x.Audience, Shadow: x.Shadow, Since: x.Position.At})
		}
	}
	if r.Err() != nil {
		return SnapshotHead{}, snapshotError(r)
	}
	return h, nil
}

// DecodeSnapshotState returns the user state in a record, without copying it. If data is truncated, so is the
// state. The error wraps [ErrSnapshot].
func DecodeSnapshotState(data []byte) ([]byte, error) {
	r := rules.NewSnapshotReader(data)
	readUpToState(r, len(data))
	state, _ := r.BinaryPrefix()
	if r.Err() != nil {
		return nil, snapshotError(r)
	}
	return state, nil
}

func snapshotError(r *rules.SnapshotReader) error {
	return fmt.Errorf("%w: %s", ErrSnapshot, problemOf(r))
}

// problemOf returns a reader's error without its mention of a rule set, which only user states depend on.
func problemOf(r *rules.SnapshotReader) string {
	return strings.TrimPrefix(r.Err().Error(), rules.ErrSnapshot.Error()+": ")
}

// readHead reads the fields before the membership records.
func readHead(r *rules.SnapshotReader) Snapshot {
	r.Fields(snapshotFields)
	if v := r.Int(); v != snapshotVersion {
		r.Fail("version %d, expected %d", v, snapshotVersion)
	}
	return Snapshot{
		Evaluation: int(r.Int()), Next: r.Int(), Revision: r.Uint(), Silent: r.Int(),
		AppliedAt: r.Int(), AppliedSeq: r.Uint(), Losses: r.Uint(), Life: r.Int(),
	}
}

// readUpToState reads the fields before the state. size is the record's length.
func readUpToState(r *rules.SnapshotReader, size int) Snapshot {
	s := readHead(r)
	if n := r.List(); n > registersMax || n > size/registerFields {
		r.Fail("%d registers", n)
	} else if n > 0 {
		s.Registers = make([]Register, 0, n)
		for range n {
			s.Registers = append(s.Registers, readRegister(r))
		}
	}
	return s
}

func readRegister(r *rules.SnapshotReader) Register {
	r.Fields(registerFields)
	return Register{
		Audience: membership.AudienceKey(r.Text()), Shadow: r.Bool(), Sequence: r.Uint(), N: r.Uint(),
		Kind: membership.TransitionKind(r.Count(int64(membership.Exited))), Position: readPosition(r), Cause: readCause(r),
	}
}

func readPosition(r *rules.SnapshotReader) membership.Position {
	return membership.Position{At: r.Int(), Seq: r.Uint(), Order: int(r.Int())}
}

// readCause reads a cause and interns the known ones.
func readCause(r *rules.SnapshotReader) membership.Cause {
	read := r.Binary()
	for _, known := range [...]membership.Cause{
		membership.CauseEvent, membership.CauseTraits, membership.CauseWindow, membership.CauseSessionStart, membership.CauseSessionEnd,
		membership.CauseDeadline, membership.CauseRuleChanged, membership.CauseMerge, membership.CauseReconciled, membership.CauseImport,
		membership.CauseExpired, membership.CauseChanged,
	} {
		if string(read) == string(known) {
			return known
		}
	}
	return membership.Cause(read)
}
