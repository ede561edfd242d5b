package generate

import (
	"math/rand/v2"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
)

// Source draws at random. It is not safe for concurrent use.
type Source struct {
	*rand.Rand
	long         bool        // see Long
	acrossLevels bool        // see AcrossLevels
	firstLevel   level.Level // set with acrossLevels
	models       bool        // see WithModels
}

// New returns the source of a seed. Streams of one seed are independent.
func New(seed, stream uint64) *Source {
	return &Source{Rand: rand.New(rand.NewPCG(seed, stream))}
}

// chance is true in percent of 100 draws.
func (s *Source) chance(percent int) bool { return s.IntN(100) < percent }

func pick[T any](s *Source, from ...T) T { return from[s.IntN(len(from))] }

const (
	second = audience.Millis(1000)
	minute = 60 * second
	hour   = 60 * minute
)

// duration draws one of few durations, so that instants coincide.
func (s *Source) duration() audience.Millis {
	if s.long && s.chance(50) {
		return s.longDuration()
	}
	return pick(s, second, 5*second, 30*second, minute, 2*minute, 10*minute, 30*minute, hour, 3*hour)
}

// Gap draws the time between two messages in milliseconds: often one of the
// durations, to the millisecond, or beside it.
func (s *Source) Gap() int64 {
	switch s.IntN(10) {
	case 0:
		return 0
	case 1, 2:
		return int64(s.duration())
	case 3:
		return int64(s.duration()) + int64(s.IntN(3)) - 1
	case 4:
		return int64(s.IntN(int(40 * minute)))
	case 5:
		return 1
	default:
		return int64(s.IntN(int(90 * second)))
	}
}

// AlignedGap draws a gap that is one of the durations, or none, so that many
// deadlines fall on one instant, and messages on them.
func (s *Source) AlignedGap() int64 {
	if s.chance(40) {
		return 0
	}
	return int64(s.duration())
}
