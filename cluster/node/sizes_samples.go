package node

import (
	"slices"
	"time"
)

const (
	// samplesMax bounds the samples of a series. At the limit, pairs are merged and the interval doubles, up
	// to a maximum. So a new installation has a curve at once, and an older one has its last hour or day.
	samplesMax = 64
	stepMin    = time.Second
	hourStep   = 64 * time.Second
	dayStep    = 22 * time.Minute
)

// sampleTimes is the time axis of a series.
type sampleTimes struct {
	At   []int64 `json:"at"` // Unix milliseconds
	step time.Duration
}

func (l *sampleTimes) clone() sampleTimes { return sampleTimes{slices.Clone(l.At), l.step} }

// resume recovers the interval of stored samples.
func (l *sampleTimes) resume() {
	if n := len(l.At); n > 1 {
		l.step = time.Duration(l.At[n-1]-l.At[n-2]) * time.Millisecond
	}
}

// due returns the time of the next sample.
func (l *sampleTimes) due() time.Time {
	if len(l.At) == 0 {
		return time.Time{}
	}
	return time.UnixMilli(l.At[len(l.At)-1]).Add(l.step)
}

// compaction says how a series makes room for another sample.
type compaction uint8

const (
	keepAll compaction = iota
	dropFirst
	joinPairs
)

// add appends a sample time, and returns how the series' values must be compacted.
func (l *sampleTimes) add(now time.Time, most time.Duration) compaction {
	how := keepAll
	l.step = max(l.step, stepMin)
	switch {
	case len(l.At) < samplesMax:
	case l.step >= most:
		how = dropFirst
	default:
		how = joinPairs
		l.step = min(2*l.step, most)
	}
	l.At = append(compact(l.At, how, func(_, later int64) int64 { return later }), now.UnixMilli())
	return how
}

// compact applies a compaction to a series' values.
func compact[T any](all []T, how compaction, join func(earlier, later T) T) []T {
	switch how {
	case dropFirst:
		return slices.Delete(all, 0, 1)
	case joinPairs:
		for i := range len(all) / 2 {
			all[i] = join(all[2*i], all[2*i+1])
		}
		return all[:len(all)/2]
	default:
		return all
	}
}
