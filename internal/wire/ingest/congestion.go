package ingest

import "time"

// Bounds of the time for which a busy sender holds messages back.
const (
	holdMin = 5 * time.Millisecond
	holdMax = 100 * time.Millisecond
)

// congestion estimates how long messages queue in the servers. The longer that is, the more
// it pays to wait for a larger batch, which a replicated log stores in fewer Raft rounds.
type congestion struct {
	fastest, mean time.Duration // of the round trips
}

func (c *congestion) hold() time.Duration { return min(max(c.mean-c.fastest, holdMin), holdMax) }

// answered learns from a round trip.
func (s *Sender) answered(took time.Duration) {
	s.timeout.Answered(took)
	c := &s.congestion
	if c.fastest == 0 || took < c.fastest {
		c.fastest = took
	}
	c.mean += (took - c.mean) / 4
}
