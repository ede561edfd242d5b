package forward

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/wire/forwarding"
)

// recordKey is the key of the [record] in the consumer's metadata.
const recordKey = "usher_forward"

// position is a place in the source stream: after the message Seq. No message before it was stored after Stored, and
// none after it earlier. The time still applies when the stream has restarted its sequences.
type position struct {
	Seq    uint64    `json:"seq"`
	Stored time.Time `json:"stored"`
}

// advance moves the position forward, never back.
func (p *position) advance(to position) {
	if to.Seq <= p.Seq {
		return
	}
	p.Seq = to.Seq
	if to.Stored.After(p.Stored) {
		p.Stored = to.Stored
	}
}

// record is what forwarders keep in their consumer. It is empty in a consumer of release 0.6.0.
type record struct {
	// Owner is the installation that gets the messages, and Mapping the digest of the last active forwarder's flags.
	Owner   forwarding.Identity `json:"installation,omitzero"`
	Mapping string              `json:"mapping,omitempty"`
	// Former is the installation from which the owner took the consumer, if any.
	Former formerOwner `json:"former,omitzero"`
	// TakeOvers counts the uses of --take-over, so that each of its values works only once.
	TakeOvers int `json:"takeOvers,omitempty"`

	// Instance differs each time that the consumer is created.
	Instance string `json:"instance,omitempty"`
	// Placed is false if the consumer began at the stream's end, for lack of a position.
	Placed bool `json:"placed,omitempty"`
	// FirstStart is the sequence at which the first instance began.
	FirstStart uint64 `json:"firstStart,omitempty"`
	// StartTimes are the latest values of --start-time that have been applied.
	StartTimes []string `json:"startTimes,omitempty"`
	Again      again    `json:"again,omitzero"`

	// Handled trails the acknowledgements. Unlike their floor, it does not move when the stream removes messages.
	Handled *position `json:"handled,omitempty"`
}

// formerOwner is an installation that has lost its consumer.
type formerOwner struct {
	ID string `json:"id"`
	// From is the --start-time of the messages that it lacks.
	From time.Time `json:"from"`
}

// again is the range of sequences to which --count-again gave other messageIds.
type again struct {
	First  uint64 `json:"first"`
	Last   uint64 `json:"last"`
	Suffix string `json:"suffix"`
}

func (a again) suffixOf(seq uint64) string {
	if seq < a.First || seq > a.Last {
		return ""
	}
	return a.Suffix
}

func recordOf(config *jetstream.ConsumerConfig) record {
	var r record
	if json.Unmarshal([]byte(config.Metadata[recordKey]), &r) != nil {
		r = record{}
	}
	if r.FirstStart == 0 {
		r.FirstStart = config.OptStartSeq
	}
	return r
}

// addTo returns a consumer's metadata with the record.
func (r *record) addTo(metadata map[string]string) map[string]string {
	data, _ := json.Marshal(r) // it has no value that can fail
	merged := make(map[string]string, len(metadata)+1)
	maps.Copy(merged, metadata)
	merged[recordKey] = string(data)
	return merged
}

// belongsElsewhere reports whether the owner is another installation. An owner may have been given its first name.
func (r *record) belongsElsewhere(own forwarding.Identity) bool {
	if own.ID == "" || r.Owner.ID == "" {
		return false
	}
	renamed := r.Owner.Name != "" && r.Owner.Name != own.Name
	return r.Owner.ID != own.ID || renamed
}

// filtersOf returns a consumer's subject filters, sorted.
func filtersOf(config *jetstream.ConsumerConfig) []string {
	if config.FilterSubject != "" {
		return []string{config.FilterSubject}
	}
	return slices.Sorted(slices.Values(config.FilterSubjects))
}

// digest returns a short code for some values.
func digest(values ...any) string {
	data, _ := json.Marshal(values) // callers pass only text and numbers
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:4])
}

// RefusedError is why a forwarder must not use its consumer or stream. It says what to do.
type RefusedError struct{ text string }

func (e *RefusedError) Error() string { return e.text }

func refusef(format string, args ...any) error {
	return &RefusedError{text: fmt.Sprintf(format, args...)}
}
