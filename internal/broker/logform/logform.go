// Package logform decides how a log's message is read: its encoding, and whether its Nats-Msg-Id counts.
//
// Evaluation 20 changed both. A backfill or a replay must read a message as the partition's owner did, so the upgrade
// records where each log ended, and the messages up to there keep the earlier rules. Evaluation 21 does the same for the
// withdrawals in a message that is too large.
package logform

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// FirstEvaluation is the first evaluation version with the current rules.
	FirstEvaluation = 20
	// WithdrawalsEvaluation is the first in which a message that is too large keeps its withdrawals.
	WithdrawalsEvaluation = 21
	// HeadKey is the key of the record in the definitions' bucket that has the fields of [Takeover].
	HeadKey = "head"
)

// EncodingOf recognizes a payload by its first byte. No JSON text begins like a MessagePack map.
func EncodingOf(payload []byte) membership.Encoding {
	if len(payload) == 0 {
		return membership.JSON
	}
	if c := payload[0]; msgpcode.IsFixedMap(c) || c == msgpcode.Map16 || c == msgpcode.Map32 {
		return membership.MessagePack
	}
	return membership.JSON
}

// End is where the earlier rules end in one log. With the zero value, they apply to no message.
type End struct {
	Seq uint64 `json:"seq"`
	// Time, in Unix nanoseconds, tells a new message from an old one if the log is recreated or rewound, and so
	// reuses sequences.
	Time int64 `json:"time"`

	whole *End // where the rules from before [WithdrawalsEvaluation] end, or nil
}

// WholeOnly reports whether a message was stored before [WithdrawalsEvaluation].
func (e End) WholeOnly(seq uint64, stored int64) bool {
	return e.whole != nil && seq <= e.whole.Seq && stored <= e.whole.Time
}

// Read returns a stored message's encoding, and its Nats-Msg-Id if that counts.
func (e End) Read(seq uint64, stored int64, header nats.Header, payload []byte) (membership.Encoding, string) {
	switch {
	case seq > e.Seq || stored > e.Time:
		return EncodingOf(payload), header.Get(nats.MsgIdHdr)
	case strings.HasPrefix(header.Get("Content-Type"), "application/msgpack"):
		return membership.LegacyMessagePack, ""
	default:
		return membership.JSON, ""
	}
}

// Takeover is an installation's evaluation version, and the logs' ends when it first reached [FirstEvaluation].
// One compare-and-set stores both, so no owner reads a log before its end is fixed.
type Takeover struct {
	Evaluation int   `json:"evaluation"`           // 0 in a new installation
	Ends       []End `json:"legacyEnds,omitempty"` // by partition
	WholeEnds  []End `json:"wholeEnds,omitempty"`  // the same for [WithdrawalsEvaluation]
}

// WholePending reports whether the installation has not reached [WithdrawalsEvaluation].
func (t Takeover) WholePending() bool {
	return t.Evaluation > 0 && t.Evaluation < WithdrawalsEvaluation
}

// Pending reports whether the installation still has the earlier rules.
func (t Takeover) Pending() bool { return t.Evaluation > 0 && t.Evaluation < FirstEvaluation }

// End returns where the earlier rules end in a partition's log.
func (t Takeover) End(p int) End {
	end, whole := endOf(p, t.Ends, t.Pending()), endOf(p, t.WholeEnds, t.WholePending())
	end.whole = &whole
	return end
}

func endOf(p int, ends []End, pending bool) End {
	switch {
	case pending:
		return End{Seq: math.MaxUint64, Time: math.MaxInt64}
	case p >= 0 && p < len(ends):
		return ends[p]
	default:
		return End{}
	}
}

// Cache holds an installation's takeover. It is safe for concurrent use.
type Cache struct{ loaded atomic.Pointer[Takeover] }

// Load calls read for the record under [HeadKey], which may be nil, unless the ends are already fixed.
func (c *Cache) Load(read func() ([]byte, error)) error {
	before := c.loaded.Load()
	if before != nil && before.Evaluation >= WithdrawalsEvaluation {
		return nil
	}
	var t Takeover
	data, err := read()
	if err == nil && data != nil {
		err = json.Unmarshal(data, &t)
	}
	if err != nil {
		return fmt.Errorf("read the definitions' head: %w", err)
	}
	if t.Evaluation >= WithdrawalsEvaluation {
		c.loaded.Store(&t)
	} else {
		c.loaded.CompareAndSwap(before, &t) // a concurrent call may have read the fixed ends
	}
	return nil
}

// End is [Takeover.End] as of the latest [Cache.Load], which must have succeeded once.
func (c *Cache) End(p int) End { return c.loaded.Load().End(p) }
