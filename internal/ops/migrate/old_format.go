package migrate

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/actors/partition"
)

// The types in this file are the snapshot of evaluation 1. Each is a MessagePack
// array of its fields, in order. Times are Unix milliseconds.

type oldSnapshot struct {
	Version    int
	Next       int64
	Revision   uint64
	Silent     int64
	AppliedAt  int64
	AppliedSeq uint64
	Losses     uint64
	Life       int64
	Registers  msgpack.RawMessage // unchanged since
	Session    []byte
}

type oldSession struct {
	Version             int
	Revision            uint64
	At                  int64
	Seq                 uint64
	Heard               int64
	UserID, AnonymousID string
	MessageIDs          []uint64
	State               oldState
}

type oldState struct {
	Known      bool
	Visit      oldVisit
	Traits     []namedValue
	Counts     []oldCount
	Windows    []oldWindow
	Members    []member
	Lives      []oldLife
	Context    []namedValue
	Aggregates []oldAggregate
	Sequences  []oldSequence
}

// oldVisit is the open session, or else the latest.
type oldVisit struct {
	Open                  bool
	Start, Last           int64
	ID                    string
	Number, Events, Pages uint32
	Entry                 []struct {
		Property int
		Value    any
	}
}

type namedValue struct {
	Name  string
	Value any
}

// oldCount counts over a session or a lifetime.
type oldCount struct {
	ID uint64
	N  uint32
}

// oldWindow counts over a duration.
type oldWindow struct {
	ID         uint64
	More, Lost bool
	Deltas     []int64 // each event's time minus the previous one's
}

// member is the state of an audience or of a held condition. It has the same form today.
type member struct {
	Name        string
	Raw, Member bool
	Since, Wake int64
}

type oldLife struct {
	Name           string
	Entries        uint16
	Exited         bool
	Turned, ExitAt int64
	Period         int64 // in which Entries count: a session's number, or a day
}

// oldAggregate has N and Terms for a sum or average without a duration, and Items otherwise.
type oldAggregate struct {
	ID    uint64
	N     uint32
	Lost  bool
	Terms []uint64 // bits of floats whose exact sum is the total
	Items []struct {
		At    int64
		Bits  uint64 // of a number, or the hash of a distinct value
		Value any    // for first and last
	}
}

type oldSequence struct {
	ID              uint64
	Satisfied, Lost bool
	Until           int64 // with lasts, when it stops being true
	Partials        []oldPartial
}

// oldPartial is a half-finished match.
type oldPartial struct {
	Steps       int   // completed
	First, Prev int64 // times of the first and the latest step
	Captured    []any // the values that later steps refer to
}

// decodeOld returns a snapshot's envelope in today's form, and its session.
func decodeOld(data []byte) (*partition.Snapshot, *oldSession, error) {
	var s oldSnapshot
	if err := unmarshal(data, &s); err != nil {
		return nil, nil, err
	}
	var session oldSession
	if err := unmarshal(s.Session, &session); err != nil {
		return nil, nil, err
	}
	if s.Version != 1 || session.Version != 1 || session.Revision != s.Revision {
		return nil, nil, fmt.Errorf("unknown format %d.%d, or inconsistent revisions", s.Version, session.Version)
	}
	envelope, err := marshal([]any{2, targetEvaluation, s.Next, s.Revision, s.Silent, s.AppliedAt, s.AppliedSeq, s.Losses, s.Life, s.Registers, []byte{}})
	if err != nil {
		return nil, nil, err
	}
	snapshot, err := partition.DecodeSnapshot(envelope)
	return snapshot, &session, err
}

// unmarshal first skips over the data, which allocates nothing, so that a damaged length
// fails before memory is reserved for it.
func unmarshal(data []byte, into any) error {
	rest := bytes.NewReader(data)
	if err := msgpack.NewDecoder(rest).Skip(); err != nil {
		return err
	}
	if rest.Len() > 0 {
		return errors.New("trailing bytes")
	}
	return msgpack.Unmarshal(data, into)
}

func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := msgpack.NewEncoder(&b)
	e.UseCompactInts(true)
	e.UseArrayEncodedStructs(true)
	e.SetSortMapKeys(true)
	err := e.Encode(v)
	return b.Bytes(), err
}
