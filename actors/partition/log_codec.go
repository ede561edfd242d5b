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
	Revision uint64             `json:"revision"`
	Digest   string             `json:"digest,omitempty"`
	Keep     audience.Millis    `json:"keep,omitempty"`
	Defined  int64              `json:"defined,omitempty"`
	Skips    uint64             `json:"skips,omitempty"`
	Fixed    bool               `json:"fixed,omitempty"`
	Sessions rules.OpenSessions `json:"sessions,omitzero"`
}

// EncodeRules writes the payload of a rules message: the revision, and the
// digest of its manifest.
func EncodeRules(revision uint64, digest string) []byte {
	return EncodeAppendRules(AppendRules{Revision: revision}, digest)
}

// EncodeAppendRules is [EncodeRules] with the log's retention and the time when the definitions were stored.
func EncodeAppendRules(r AppendRules, digest string) []byte {
	b, _ := json.Marshal(rulesBody{r.Revision, digest, r.Keep, r.Defined, r.Skips, r.Fixed, r.Sessions}) // cannot fail: numbers and strings
	return b
}

// DecodeRules returns the revision that a rules message activates.
func DecodeRules(payload []byte) (revision uint64, err error) {
	var b rulesBody
	if err := json.Unmarshal(payload, &b); err != nil {
		return 0, &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: "rules message: " + err.Error()}
	}
	return b.Revision, nil
}

// RevisionBefore returns the revision that precedes a rules message's own in the logs. It returns false if the
// message is invalid.
func RevisionBefore(payload []byte) (revision uint64, ok bool) {
	var b rulesBody
	if json.Unmarshal(payload, &b) != nil || b.Revision <= b.Skips {
		return 0, false
	}
	return b.Revision - b.Skips - 1, true
}

// DecodeReach returns the bounds of a rules message's backfill. at is the message's ingestion time.
func DecodeReach(payload []byte, at int64) rules.Reach {
	var b rulesBody
	if json.Unmarshal(payload, &b) != nil {
		return rules.Reach{Until: at}
	}
	r := rules.Reach{Until: b.Defined, Keep: max(b.Keep, 0), Fixed: b.Fixed, Sessions: b.Sessions}
	timely := b.Defined > 0 && b.Defined <= at && at-b.Defined <= int64(rules.Margin(r.Keep))
	if !b.Fixed && !timely {
		r.Until = at
	}
	return r
}

// PurgeBefore returns the time, in Unix nanoseconds, before which a log may be purged. unwanted is the
// retention's cutoff. pending holds the rules messages after the stored checkpoint, which must be read first;
// their backfills may still need the retention that they recorded. For a rules message that is appended later, the
// caller measures unwanted from when the first revision after the checkpoint was stored.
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

// Routed checks that key belongs to the given partition. The error is a *[membership.Rejection].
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
