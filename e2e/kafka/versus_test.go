//go:build kafka && linux

package kafka

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/internal/testutil"
)

const allRows = "plain,sdk,exactly-once,at-least-once"

var (
	events     = flag.Int("kafka.events", 900_000, "the events whose CPU time is measured")
	browser    = flag.Bool("kafka.browser", false, "give each event the fields of analytics.js, which add 1 KB")
	warmUp     = flag.Float64("kafka.warm-up", 0.5, "the events before those, as a fraction of them")
	selected   = flag.String("kafka.rows", allRows, "the rows to measure, with commas")
	against    = flag.String("kafka.against", "", "further Ushers to measure, with commas: commits, or absolute paths of binaries")
	thisBuild  = flag.String("kafka.binary", "", "a commit or the absolute path of a binary, to measure instead of this source")
	serveFlags = flag.String("kafka.serve", "", "further flags of usher serve, such as --pprof")
	latency    = flag.Bool("kafka.latency", true, "measure latency too")
	together   = flag.Bool("kafka.together", false, "measure the CPU of all rows at once, so that a noisy host affects them alike")

	streamsSettings = flag.String("kafka.streams", "", "further settings of Kafka Streams, with commas, such as statestore.cache.max.bytes=0")
	tunedSettings   = flag.String("kafka.tuned", "", "the same for the rows that are tuned for latency, such as commit.interval.ms=2")
)

const (
	// Latency is measured on pacedEvents at pacedRate a second.
	pacedEvents, pacedRate = 6000, 1000

	// Small requests use other code than the large ones at full speed. So rounds of them come first, until Java's
	// compiler takes less than quietJIT cores from the servers. That matters most where no batch delays an event.
	warmUpRoundEvents, warmUpRate         = 8000, 2000
	warmUpRoundsMax, tunedWarmUpRoundsMax = 2, 10
	quietJIT                              = 0.1
)

// row is a system and its results. A latency that was not measured is nil.
type row struct {
	name   string
	system system

	fullSpeed cost
	idleCores float64
	paced     *pacedResult
	tuned     *pacedResult // of Kafka Streams, with the settings for latency
}

// BenchmarkVersusKafka gives the same events to each system, and prints a table. Use -benchtime 1x.
func BenchmarkVersusKafka(b *testing.B) {
	if *events < 1 || *warmUp < 0 {
		b.Fatalf("got -kafka.events=%d and -kafka.warm-up=%v, want at least 1 and 0", *events, *warmUp)
	}
	for b.Loop() {
		rows := startRows(b)
		if count := int(*warmUp * float64(*events)); count > 0 {
			runInTurns(b, "warm-up", rows, drawVisits(1, count), sent)
		}
		visits := drawVisits(2, *events)
		runInTurns(b, "measurement", rows, visits, fired)
		measureIdle(b, rows)
		// Kafka's idle servers use more CPU than Usher's, so they are stopped first.
		for _, r := range slices.Backward(rows) {
			if *latency {
				r.measureLatency(b)
			}
			r.system.stop()
		}
		if !b.Failed() {
			report(os.Stdout, rows, visits)
		}
	}
}

func progress(format string, args ...any) {
	fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// startRows starts the selected systems. Usher's come first, because their last checkpoints take longest.
func startRows(b *testing.B) (rows []*row) {
	ids := strings.Split(*selected, ",")
	for _, id := range ids {
		if !slices.Contains(strings.Split(allRows, ","), id) {
			b.Fatalf("-kafka.rows: got %q, want some of %s", id, allRows)
		}
	}
	plain, sdk := slices.Contains(ids, "plain"), slices.Contains(ids, "sdk")
	var builds []string
	if plain || sdk {
		builds = append([]string{*thisBuild}, strings.FieldsFunc(*against, func(r rune) bool { return r == ',' })...)
	}
	binaries := make([]string, len(builds))
	for i, build := range builds { // before a node runs, whose lease the compiler could starve
		binaries[i] = findUsher(b, build)
	}
	for i, binary := range binaries {
		name := strings.TrimSpace("Usher " + builds[i])
		if plain {
			rows = append(rows, &row{name: name + ", plain publishes", system: startUsher(b, binary, false)})
		}
		if sdk {
			rows = append(rows, &row{name: name + ", the Go SDK's batches", system: startUsher(b, binary, true)})
		}
	}
	if slices.Contains(ids, "exactly-once") {
		rows = append(rows, &row{name: "Kafka Streams, exactly once", system: startKafka(b, exactlyOnce)})
	}
	if slices.Contains(ids, "at-least-once") {
		rows = append(rows, &row{name: "Kafka Streams, at least once", system: startKafka(b, atLeastOnce)})
	}
	return rows
}

// runInTurns sends traffic to each row at full speed, and notes its cost. A row begins when the one before has
// reached a stage, so that the long waits after it overlap.
func runInTurns(b *testing.B, phase string, rows []*row, t *traffic, handOver stage) {
	group, ctx := errgroup.WithContext(b.Context())
	for _, r := range rows {
		turn, endTurn := context.WithCancel(ctx)
		group.Go(func() error {
			defer endTurn()
			progress("%s: %s begins", r.name, phase)
			c, err := runFullSpeed(ctx, r.system, t, func(reached stage) {
				if reached == handOver {
					endTurn()
				}
			})
			if err != nil {
				return fmt.Errorf("%s: %s: %w", r.name, phase, err)
			}
			progress("%s: %s is stored after %.0f s, with %.2f s of CPU and %.2f s of JIT", r.name, phase, c.took.Seconds(), c.work.Seconds(), c.jit.Seconds())
			r.fullSpeed = c
			return nil
		})
		if !*together {
			<-turn.Done()
		}
	}
	testutil.Must(b, group.Wait())
}

func measureIdle(b *testing.B, rows []*row) {
	var group errgroup.Group
	for _, r := range rows {
		group.Go(func() (err error) {
			r.idleCores, err = idleCores(r.system)
			return err
		})
	}
	testutil.Must(b, group.Wait())
}

func (r *row) measureLatency(b *testing.B) {
	r.paced = r.warmUpAndPace(b, "default settings", 100, warmUpRoundsMax)
	if k, ok := r.system.(*kafkaSystem); ok {
		testutil.Must(b, k.tuneForLatency(b.Context()))
		r.tuned = r.warmUpAndPace(b, "tuned settings", 200, tunedWarmUpRoundsMax)
	}
}

// warmUpAndPace measures the events of a seed, after a warm-up with the following seeds. All must be new to the system.
func (r *row) warmUpAndPace(b *testing.B, settings string, seed, roundsMax uint64) *pacedResult {
	run := func(phase string, t *traffic, rate int) *pacedResult {
		result, err := runPaced(b.Context(), r.system, t, rate)
		if err != nil {
			b.Fatalf("%s: %s with %s: %v", r.name, phase, settings, err)
		}
		progress("%s: %s with %s had %.2f cores of JIT", r.name, phase, settings, result.cost.jitCores())
		return result
	}
	for round := range roundsMax {
		result := run("warm-up for latency", drawPaced(seed+1+round, warmUpRoundEvents), warmUpRate)
		if result.cost.jitCores() < quietJIT {
			break
		}
	}
	return run("latency", drawPaced(seed, pacedEvents), pacedRate)
}
