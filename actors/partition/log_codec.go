package partition

import (
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// tickBody is the payload of a tick message.
type tickBody struct {
	At    int64 `json:"at"` // the deadline it was appended for, Unix milliseconds
	Place Place `json:"place,omitzero"`
	Now   int64 `json:"now,omitempty"`

	Erasures *ErasureRecord `json:"erasures,omitempty"`
}

// EncodeTick writes the payload of a tick message.
func EncodeTick(t AppendTick) []byte {
	b, _ := json.Marshal(tickBody(t)) // cannot fail: numbers and strings
	return b
}

// rulesBody is the payload of a rules message.
type rulesBody struct {
	Revision uint64          `json:"revision"`
	Digest   string          `json:"digest,omitempty"`
	Keep     audience.Millis `json:"keep,omitempty"`
	Defined  int64           `json:"defined,omitempty"`
}

// EncodeRules writes the payload of a rules message: the revision, and the
// digest of its manifest.
func EncodeRules(revision uint64, digest string) []byte {
	return EncodeAppendRules(AppendRules{Revision: revision}, digest)
}

// EncodeAppendRules is EncodeRules with how long the log keeps its messages, and when
// the definitions were stored.
func EncodeAppendRules(r AppendRules, digest string) []byte {
	b, _ := json.Marshal(rulesBody{r.Revision, digest, r.Keep, r.Defined}) // cannot fail: numbers and a string
	return b
}

// DecodeRules reads the revision that a rules message puts in force.
func DecodeRules(payload []byte) (revision uint64, err error) {
	var b rulesBody
	if err := json.Unmarshal(payload, &b); err != nil {
		return 0, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "rules message: " + err.Error()}
	}
	return b.Revision, nil
}

// DecodeReach reads the reach of a rules message that was read at a log time.
func DecodeReach(payload []byte, at int64) rules.Reach {
	var b rulesBody
	if json.Unmarshal(payload, &b) != nil {
		return rules.Reach{Until: at}
	}
	r := rules.Reach{Until: b.Defined, Keep: max(b.Keep, 0)}
	if b.Defined <= 0 || b.Defined > at || at-b.Defined > int64(rules.Margin(r.Keep)) {
		r.Until = at
	}
	return r
}

// PurgeBefore is the instant, Unix nanoseconds, before which messages of a log
// may be purged that are no longer wanted when they were stored before an
// instant. Pending are the rules messages after the stored checkpoint, which
// was read before them: each may still read what the log promised to keep
// when it was appended. One appended later can read nothing older than what
// its log keeps at that time.
func PurgeBefore(unwanted int64, pending []Message) int64 {
	for i := range pending {
		reach := DecodeReach(pending[i].Payload, pending[i].Time/int64(time.Millisecond))
		if reach.Keep == 0 {
			return math.MinInt64
		}
		unwanted = min(unwanted, reach.Before(reach.Keep)*int64(time.Millisecond))
	}
	return unwanted
}

// Routed reports whether key belongs to a partition of so many. The error is a
// *[membership.Rejection].
func Routed(key membership.UserKey, partition, partitions int) error {
	token, err := subject.Encode(string(key))
	if err != nil {
		return &membership.Rejection{Reason: membership.ReasonNoKey, Detail: err.Error()}
	}
	if p := subject.Partition(token, partitions); p != partition {
		return &membership.Rejection{
			Reason: membership.ReasonMisrouted,
			Detail: fmt.Sprintf("key %q belongs to partition %d, the message is in %d: publish it on %s",
				key, p, partition, subject.Events(token)),
		}
	}
	return nil
}
