package partition

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Snapshot is one user's stored record: their state, the position of that state, and their membership
// records.
type Snapshot struct {
	AppliedAt  int64  // ingestion time of the last input applied, Unix milliseconds
	AppliedSeq uint64 // its sequence
	Next       int64  // next deadline, Unix milliseconds; membership.Never if none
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
	return s.AppliedAt > d.AppliedAt || s.AppliedAt == d.AppliedAt && s.AppliedSeq > d.AppliedSeq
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
	Shadow   bool
	Kind     membership.TransitionKind
}

// Forgettable reports whether a stored snapshot has expired (rule 11): at the stored checkpoint, which must
// be read before the snapshot, the key had been inactive for the given time.
//
// Deleting it needs no log position and no notice to the machine. The snapshot covers the key's messages up
// to the checkpoint. Any later message finds the state expired and resets it, on any owner, with or without
// the snapshot. The caller must delete by revision, so that a newer snapshot stays.
func Forgettable(snapshot []byte, stored *Checkpoint, silent audience.Millis) bool {
	d := decoder{Decoder: msgpack.NewDecoder(bytes.NewReader(snapshot))}
	s := d.head()
	return d.err == nil && s.Silent <= stored.LogTime-int64(silent)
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
// [DecodeSnapshotHead] can skip it. The trail may follow the array as a byte string; older builds ignore it,
// and it affects no decision.
const (
	snapshotFields = 11
	registerFields = 9
)

// EncodeSnapshot writes a record.
func EncodeSnapshot(s *Snapshot) []byte {
	var b bytes.Buffer
	b.Grow(64 + 64*len(s.Registers) + len(s.State))
	e := msgpack.NewEncoder(&b)
	e.UseCompactInts(true)
	must(e.EncodeArrayLen(snapshotFields))
	must(e.EncodeInt(snapshotVersion))
	must(e.EncodeInt(int64(s.Evaluation)))
	must(e.EncodeInt(s.Next))
	must(e.EncodeUint(s.Revision))
	must(e.EncodeInt(s.Silent))
	must(e.EncodeInt(s.AppliedAt))
	must(e.EncodeUint(s.AppliedSeq))
	must(e.EncodeUint(s.Losses))
	must(e.EncodeInt(s.Life))
	must(e.EncodeArrayLen(len(s.Registers)))
	for i := range s.Registers {
		encodeRegister(e, &s.Registers[i])
	}
	must(e.EncodeBytes(s.State))
	if len(s.Trail) > 0 {
		must(e.EncodeBytes(s.Trail))
	}
	return b.Bytes()
}

func encodeRegister(e *msgpack.Encoder, r *Register) {
	must(e.EncodeArrayLen(registerFields))
	must(e.EncodeString(string(r.Audience)))
	must(e.EncodeBool(r.Shadow))
	must(e.EncodeUint(r.Sequence))
	must(e.EncodeUint(r.N))
	must(e.EncodeUint(uint64(r.Kind)))
	must(e.EncodeInt(r.Position.At))
	must(e.EncodeUint(r.Position.Seq))
	must(e.EncodeInt(int64(r.Position.Order)))
	must(e.EncodeString(string(r.Cause)))
}

// must asserts that a write to a bytes.Buffer succeeded.
func must(err error) {
	if err != nil {
		panic(fmt.Sprintf("partition: encoding a snapshot to memory: %v", err))
	}
}

// DecodeSnapshot reads a record. The error wraps [ErrSnapshot].
func DecodeSnapshot(data []byte) (*Snapshot, error) {
	rest := bytes.NewReader(data)
	d := decoder{Decoder: msgpack.NewDecoder(rest)}
	s := d.upToState(len(data))
	s.State = d.bytes(len(data))
	if d.err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, d.err)
	}
	if rest.Len() > 0 {
		if s.Trail = d.bytes(rest.Len()); d.err != nil {
			s.Trail = nil // an undecodable trail counts as missing
		}
	}
	return s, nil
}

// upToState reads the fields before the state. size is the record's length.
func (d *decoder) upToState(size int) *Snapshot {
	s := d.head()
	s.AppliedAt, s.AppliedSeq, s.Losses, s.Life = d.int(), d.uint(), d.uint(), d.int()
	if n := d.arrayLen(); n > registersMax || n > size/registerFields {
		d.fail(fmt.Errorf("%d registers", n))
	} else if n > 0 {
		s.Registers = make([]Register, 0, n)
		for range n {
			s.Registers = append(s.Registers, d.register())
		}
	}
	return s
}

// DecodeSnapshotHead reads a record's [SnapshotHead], without Key. The error wraps [ErrSnapshot].
func DecodeSnapshotHead(data []byte) (SnapshotHead, error) {
	d := decoder{Decoder: msgpack.NewDecoder(bytes.NewReader(data))}
	s := d.head()
	h := SnapshotHead{Next: s.Next, Revision: s.Revision, Evaluation: s.Evaluation}
	h.Applied.At, h.Applied.Seq, _, _ = d.int(), d.uint(), d.uint(), d.int()
	for n := min(d.arrayLen(), registersMax); n > 0 && d.err == nil; n-- {
		if r := d.register(); r.Kind == membership.Entered {
			h.Members = append(h.Members, Membership{Audience: r.Audience, Shadow: r.Shadow, Since: r.Position.At})
		}
	}
	if d.err != nil {
		return SnapshotHead{}, fmt.Errorf("%w: %w", ErrSnapshot, d.err)
	}
	return h, nil
}

// decoder keeps the first error, after which every read gives zero.
type decoder struct {
	*msgpack.Decoder
	err error
}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
}

func (d *decoder) head() *Snapshot {
	if n := d.arrayLen(); n != snapshotFields && d.err == nil {
		d.fail(fmt.Errorf("%d fields, expected %d", n, snapshotFields))
	}
	if v := d.int(); v != snapshotVersion && d.err == nil {
		d.fail(fmt.Errorf("version %d, expected %d", v, snapshotVersion))
	}
	return &Snapshot{Evaluation: int(d.int()), Next: d.int(), Revision: d.uint(), Silent: d.int()}
}

func (d *decoder) register() Register {
	if n := d.arrayLen(); n != registerFields && d.err == nil {
		d.fail(fmt.Errorf("register of %d fields, expected %d", n, registerFields))
	}
	r := Register{Audience: membership.AudienceKey(d.string()), Shadow: d.bool(), Sequence: d.uint(), N: d.uint()}
	kind := d.uint()
	if kind > uint64(membership.Exited) {
		d.fail(fmt.Errorf("transition kind %d", kind))
		kind = 0
	}
	r.Kind = membership.TransitionKind(kind)
	r.Position = membership.Position{At: d.int(), Seq: d.uint(), Order: int(d.int())}
	r.Cause = d.cause()
	return r
}

// cause reads a cause and interns the known ones.
func (d *decoder) cause() membership.Cause {
	read := membership.Cause(d.string())
	for _, known := range [...]membership.Cause{
		membership.CauseEvent, membership.CauseTraits, membership.CauseWindow, membership.CauseSessionStart, membership.CauseSessionEnd,
		membership.CauseDeadline, membership.CauseRuleChanged, membership.CauseMerge, membership.CauseReconciled, membership.CauseImport,
		membership.CauseExpired, membership.CauseChanged,
	} {
		if read == known {
			return known
		}
	}
	return read
}

func (d *decoder) int() int64 {
	if d.err != nil {
		return 0
	}
	v, err := d.DecodeInt64()
	d.fail(err)
	return v
}

func (d *decoder) uint() uint64 {
	if d.err != nil {
		return 0
	}
	v, err := d.DecodeUint64()
	d.fail(err)
	return v
}

func (d *decoder) bool() bool {
	if d.err != nil {
		return false
	}
	v, err := d.DecodeBool()
	d.fail(err)
	return v
}

func (d *decoder) string() string {
	if d.err != nil {
		return ""
	}
	v, err := d.DecodeString()
	d.fail(err)
	return v
}

func (d *decoder) arrayLen() int {
	if d.err != nil {
		return 0
	}
	n, err := d.DecodeArrayLen()
	d.fail(err)
	return max(n, 0)
}

// bytes reads a byte string of at most limit bytes.
func (d *decoder) bytes(limit int) []byte {
	if d.err != nil {
		return nil
	}
	n, err := d.DecodeBytesLen()
	if err != nil || n < 0 || n > limit {
		d.fail(fmt.Errorf("%d bytes of state: %w", n, errors.Join(err, ErrSnapshot)))
		return nil
	}
	b := make([]byte, n)
	d.fail(d.ReadFull(b))
	return b
}

// DecodeSnapshotState returns the user state in a record, without copying it. If data is truncated, so is the
// state. The error wraps [ErrSnapshot].
func DecodeSnapshotState(data []byte) ([]byte, error) {
	rest := bytes.NewReader(data)
	d := decoder{Decoder: msgpack.NewDecoder(rest)}
	d.upToState(len(data))
	n, err := d.DecodeBytesLen()
	if d.fail(err); d.err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, d.err)
	}
	state := data[len(data)-rest.Len():]
	return state[:min(max(n, 0), len(state))], nil
}
