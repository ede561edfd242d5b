package partition

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/internal/wire/logfilter"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// indexer is the running owner of the only partition, which has erased the key "erased".
type indexer struct {
	*Machine
	seq    uint64
	ranges []*logfilter.Range
}

func newIndexer(t *testing.T) *indexer {
	secrets := [][]byte{[]byte("secret")}
	tombstone := Tombstone{Hash: NewErasureList(secrets, nil).hash("erased"), Time: 1, LogTime: 1}
	m := New(Config{Partitions: 1, FilterLog: true, ErasureList: true})
	m.Step(Start{})
	m.Step(CheckpointRead{})
	m.Step(ErasuresRead{Secrets: secrets, Tombstones: []Tombstone{tombstone}})
	m.Step(RuleSetRead{Rules: ruleSetOf(t, 0, "")})
	m.Step(LogOpened{Reading: 1, Intact: true})
	return &indexer{Machine: m}
}

func (x *indexer) read(msg Message) {
	x.seq++
	msg.Reading, msg.Seq, msg.Time = 1, x.seq, int64(x.seq)*1e6
	for _, e := range x.Step(&msg) {
		if s, ok := e.(StoreFilter); ok {
			x.ranges = append(x.ranges, s.Range)
		}
	}
}

func (x *indexer) readTicksUpTo(seq uint64) {
	for x.seq < seq {
		x.read(Message{Kind: TickMessage, Payload: EncodeTick(AppendTick{})})
	}
}

func TestEachMessageIsIndexedUnderItsKey(t *testing.T) {
	event := func(text string) Message { return Message{Kind: EventMessage, Payload: []byte(text)} }
	transfer := func(to membership.UserKey, at int64) Message {
		t := Transfer{Position: membership.Position{At: at}, Payload: rules.EncodeErasure(to, []uint64{1}, 1)}
		return Message{Kind: TransferMessage, Payload: EncodeTransfer(&t)}
	}
	ann, erased := logfilter.TermOf("ann"), logfilter.TermOf("erased")
	for name, c := range map[string]struct {
		msg  Message
		want logfilter.Term
	}{
		"event":                 {event(`{"userId":"ann","anonymousId":"a","event":"E"}`), ann},
		"escaped key":           {event(`{"anonymousId":"\u0061nn","event":"E"}`), ann},
		"numeric key":           {event(`{"userId":42,"event":"E"}`), logfilter.TermOf("42")},
		"MessagePack":           {Message{Kind: EventMessage, Encoding: membership.MessagePack, Payload: []byte("\x82\xa6userId\xa3ann\xa5event\xa1E")}, ann},
		"rejected event":        {event(`{"userId":"ann","type":"unknown"}`), ann},
		"dropped event":         {event(`{"userId":"erased","event":"E","timestamp":"1970-01-01T00:00:00Z"}`), erased},
		"truncated event":       {event(`{"userId":"ann","event":`), logfilter.Unreadable},
		"event without a key":   {event(`{"event":"E"}`), logfilter.Unreadable},
		"trait update":          {Message{Kind: TraitsMessage, Payload: []byte(`{"userId":"ann","traits":{}}`)}, ann},
		"rejected trait update": {Message{Kind: TraitsMessage, Payload: []byte(`{"userId":"ann"}`)}, ann},
		"dropped trait update":  {Message{Kind: TraitsMessage, Payload: []byte(`{"userId":"erased","traits":{}}`)}, erased},
		"unknown kind":          {Message{Kind: "other", Payload: []byte(`{"userId":"ann"}`)}, ann},
		"transfer":              {transfer("ann", 5), ann},
		"dropped transfer":      {transfer("erased", recallMark), erased},
	} {
		t.Run(name, func(t *testing.T) {
			x := newIndexer(t)
			x.read(c.msg)
			x.read(c.msg) // a repeated transfer is skipped
			x.readTicksUpTo(logfilter.RangeSize)
			if len(x.ranges) != 1 {
				t.Fatalf("got %d ranges, want 1", len(x.ranges))
			}
			if got, want := x.ranges[0].Terms, []logfilter.Term{c.want, c.want}; !slices.Equal(got, want) {
				t.Errorf("got the terms %v, want %v", got, want)
			}
		})
	}
}

// The log loses the end of what was read, and the next message has the next sequence again.
func TestRangeWithALostTailGetsNoFilter(t *testing.T) {
	x := newIndexer(t)
	x.readTicksUpTo(500)
	x.Step(LogOpened{Reading: 1})
	x.Step(CheckpointRead{})
	x.readTicksUpTo(2 * logfilter.RangeSize)
	if len(x.ranges) != 1 || x.ranges[0].Number != 1 {
		t.Errorf("got %d ranges, want only the second", len(x.ranges))
	}
}
