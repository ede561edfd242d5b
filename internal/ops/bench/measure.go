package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules/membership"
)

// sustainedShare is the least share of the offered rate that counts as sustained.
const sustainedShare = 0.95

// readersMax bounds the logs that are re-evaluated at once.
const readersMax = 8

// measure runs all phases against a new system with the node or the baseline as its consumer.
func (r *run) measure(ctx context.Context, consumer role) (result Result, err error) {
	say := func(format string, args ...any) { r.progress(string(consumer) + ": " + fmt.Sprintf(format, args...)) }
	say("starting")
	s, err := startSystem(ctx, r.scratch, func(s *system) error { return s.start(r, consumer) })
	if err == nil {
		result, err = r.phases(s, consumer, say)
		err = s.stop(err)
	}
	if err != nil {
		return result, fmt.Errorf("measure %s: %w", consumer, err)
	}
	return result, nil
}

func (r *run) phases(s *system, consumer role, say func(string, ...any)) (result Result, err error) {
	say("warming up with %d events", r.pacedFrom)
	if err := s.publish(r.events[:r.pacedFrom]); err != nil {
		return result, err
	}
	say("measuring latency at %d events/s for %g s", r.Rate, r.Seconds)
	runtime.GC() // so that the producer is unlikely to collect during the phase
	var schedule *workload.Schedule
	paced := r.events[r.pacedFrom:r.fullFrom]
	result.PacedCPU, err = s.cpuPerEvent(len(paced), func() (err error) {
		if schedule, err = workload.Pace(s.ctx, s.producer, paced, r.Rate); err != nil {
			return err
		}
		return s.await(len(paced))
	})
	if err != nil {
		return result, err
	}
	elapsed := time.Since(schedule.Start)
	say("measuring throughput with %d events", r.Events)
	if result.EventsPerSecond, result.CPU, err = r.throughput(s, consumer); err != nil {
		return result, err
	}
	say("verifying the transitions")
	conn, err := s.connectAsNode(r.Partitions)
	if err != nil {
		return result, err
	}
	defer conn.Close()
	if result.LogBytes, err = r.logBytes(s.ctx, conn); err != nil {
		return result, fmt.Errorf("read the logs' size: %w", err)
	}
	if r.expected == nil {
		if r.expected, err = reevaluate(s.ctx, conn, len(r.events)); err != nil {
			return result, fmt.Errorf("re-evaluate the logs: %w", err)
		}
	}
	arrivals, err := s.subscriber.Arrivals()
	if err != nil {
		return result, err
	}
	if result.Transitions, err = verify(arrivals, r.expected); err != nil {
		return result, err
	}
	result.Latency, err = latency(arrivals, schedule, r.pacedFrom, elapsed)
	return result, err
}

// throughput publishes at full speed until everything is evaluated and received. Saving the visitors is a large
// part of the cost of short visits, so for those it also waits until the node has saved everybody.
func (r *run) throughput(s *system, consumer role) (perSecond float64, cpu CPU, err error) {
	began := time.Now()
	cpu, err = s.cpuPerEvent(r.Events, func() error {
		if err := s.publish(r.events[r.fullFrom:]); err != nil {
			return err
		}
		if r.Producer == Browser && consumer == roleNode {
			return s.stopNode()
		}
		return nil
	})
	return float64(r.Events) / time.Since(began).Seconds(), cpu, err
}

// logBytes returns the size of the logs per event, with NATS's framing.
func (r *run) logBytes(ctx context.Context, conn *bus.Conn) (float64, error) {
	js, err := jetstream.New(conn.NATS())
	if err != nil {
		return 0, err
	}
	var size uint64
	for p := range r.Partitions {
		log, err := js.Stream(ctx, subject.LogStream(p))
		if err != nil {
			return 0, err
		}
		size += log.CachedInfo().State.Bytes
	}
	return float64(size) / float64(len(r.events)), nil
}

// reevaluate runs the stored logs offline and returns how many transitions each event causes.
// That cannot be known beforehand, because windows depend on when the events were stored.
func reevaluate(ctx context.Context, conn *bus.Conn, events int) ([]byte, error) {
	logs, err := recorded.Of(ctx, conn)
	if err != nil {
		return nil, err
	}
	expected := make([]byte, events) // at most one transition for each of 100 audiences
	count := func(t *membership.Published) {
		if i, ok := workload.Index(t.MessageID); ok && i < events {
			expected[i]++ // an event is in one partition only
		}
	}
	readers := min(readersMax, logs.Settings.Partitions)
	return expected, parallel.Each(readers, readers, func(first int) error { return replayEvery(ctx, logs, first, readers, count) })
}

// replayEvery replays the partitions first, first+step and so on. A replay is not safe for concurrent use, so each
// reader prepares its own.
func replayEvery(ctx context.Context, logs *recorded.Installation, first, step int, emit func(*membership.Published)) error {
	history, err := logs.History(ctx, nil)
	if err != nil {
		return err
	}
	prepared, err := history.Replay(ctx, 0)
	if err != nil {
		return err
	}
	observer := replay.Observer{Transition: emit, After: func(_ *replay.Message, rejected error) error { return rejected }}
	for p := first; p < logs.Settings.Partitions; p += step {
		if _, err := prepared.Play(ctx, p, observer); err != nil {
			return err
		}
	}
	return nil
}

// errInvalid marks a run whose results were not the expected ones.
var errInvalid = errors.New("the run is invalid")

// verify checks that each event caused its expected number of transitions, and returns their sum.
func verify(arrivals []workload.Arrival, expected []byte) (total int, err error) {
	received := make([]int, len(expected))
	for _, a := range arrivals {
		if i, ok := workload.Index(a.EventID); ok && i < len(received) {
			received[i]++
		}
	}
	missing, extra := 0, 0
	for i, want := range expected {
		total += int(want)
		missing, extra = missing+max(int(want)-received[i], 0), extra+max(received[i]-int(want), 0)
	}
	if missing > 0 || extra > 0 {
		return 0, fmt.Errorf("%w: %d of %d expected transitions are missing, and %d unexpected ones arrived", errInvalid, missing, total, extra)
	}
	return total, nil
}

// latency summarizes a paced phase that began with the event at index first, and was fully
// evaluated after elapsed.
func latency(arrivals []workload.Arrival, schedule *workload.Schedule, first int, elapsed time.Duration) (Latency, error) {
	events := len(schedule.Late)
	var took []time.Duration
	for _, a := range arrivals {
		if i, ok := workload.Index(a.EventID); ok && i >= first && i < first+events {
			took = append(took, a.At.Sub(schedule.Due(i-first)))
		}
	}
	if len(took) == 0 {
		return Latency{}, fmt.Errorf("none of the latency phase's %d events caused a transition: raise the rate, the duration or the number of users", events)
	}
	offered := float64(schedule.Rate)
	achieved := min(offered, float64(events)/elapsed.Seconds())
	return Latency{
		Percentiles:  percentiles(took),
		SendDelayP99: milliseconds(workload.Percentile(slices.Sorted(slices.Values(schedule.Late)), 99)),
		AchievedRate: achieved, Sustained: achieved >= sustainedShare*offered,
	}, nil
}
