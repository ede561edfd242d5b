// Package gap detects transitions that the stream dropped before a consumer
// received them. A membership record keeps at least its last 64 transitions, and each
// names the stream sequence of its predecessor.
package gap

const (
	// Kept is how many of its last transitions a membership record is sure to keep.
	Kept = 64
	// StoredMax is the stream's limit for a record. It leaves room for one missed trim.
	StoredMax = 200
)

// wordsMax bounds the memory of a Detector: 1 MB, for 8 million sequences.
const wordsMax = 1 << 17

// Detector remembers which stream sequences a consumer received. It judges only
// sequences that the consumer passed while this process received every
// delivery, so it reports no false gaps. It is not safe for concurrent use.
type Detector struct {
	delivery uint64   // consumer sequence of the last delivery
	from     uint64   // stream sequence of the first bit
	seen     []uint64 // one bit per stream sequence
}

// New returns a detector for a consumer whose last delivery had these consumer
// and stream sequences.
func New(delivery, stream uint64) *Detector {
	return &Detector{delivery: delivery, from: stream + 1}
}

// Observe records a delivery and reports whether the consumer passed over its
// predecessor. First is false for a redelivery.
func (d *Detector) Observe(delivery, stream, predecessor uint64, first bool) bool {
	if delivery != d.delivery+1 { // another process received the deliveries in between
		d.from, d.seen = 0, nil
	}
	d.delivery = delivery
	if d.from == 0 && first {
		d.from = stream
	}
	if d.from == 0 || stream < d.from {
		return false
	}
	d.mark(stream)
	if !first || predecessor < d.from || predecessor >= stream {
		return false
	}
	bit := predecessor - d.from
	return d.seen[bit/64]&(1<<(bit%64)) == 0
}

func (d *Detector) mark(stream uint64) {
	if words := (stream-d.from)/64 + 1; words > wordsMax {
		drop := words - wordsMax
		d.seen = d.seen[min(drop, uint64(len(d.seen))):]
		d.from += 64 * drop
	}
	bit := stream - d.from
	if missing := int(bit/64) + 1 - len(d.seen); missing > 0 {
		d.seen = append(d.seen, make([]uint64, missing)...)
	}
	d.seen[bit/64] |= 1 << (bit % 64)
}
