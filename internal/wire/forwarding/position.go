package forwarding

import (
	"errors"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// SubjectPosition is the request that stores a [Position].
	SubjectPosition = subject.ImportPrefix + "forward-position"
	// RecordKind is the kind of the record that holds the [Positions].
	RecordKind = "forwarders"
	// PositionsKey is that record's key.
	PositionsKey = "positions"
	// positionsMax bounds that record.
	positionsMax = 200
)

// Position says how far the logs have a forwarder's messages. A backup includes it, because only the forwarder knows
// how far behind it is.
type Position struct {
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	// From is a time of the stream's server. Every message that was stored earlier has been handled.
	From time.Time `json:"from"`
}

// Validate checks a position, which any producer may have sent.
func (p Position) Validate() error {
	if !isName(p.Stream) || !isName(p.Consumer) || p.From.IsZero() {
		return errors.New("a forwarder's position needs the names of its stream and its consumer, and a time")
	}
	return nil
}

// Positions has one position for each forwarder. The one that changed last is at the end.
type Positions []Position

// With returns the positions after a forwarder has sent its own, and whether that is a change.
func (all Positions) With(p Position) (next Positions, changed bool) {
	i := slices.IndexFunc(all, func(old Position) bool { return old.Stream == p.Stream && old.Consumer == p.Consumer })
	if i >= 0 && all[i].From.Equal(p.From) {
		return all, false
	}
	next = slices.Clone(all)
	if i >= 0 {
		next = slices.Delete(next, i, i+1)
	}
	next = append(next, p)
	return next[max(0, len(next)-positionsMax):], true
}
