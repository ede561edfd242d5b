//go:build languages

package pipeline

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	firstSeed = flag.Uint64("first", 1, "the first seed")
	seeds     = flag.Uint64("seeds", 1, "how many seeds run; -parallel says how many at once")
	draws     = flag.Int("draws", 5, "how many operations a seed draws")
	script    = flag.String("operations", "", "operations to run instead of drawn ones, separated by commas")
)

const (
	// stuckAfter is how long the test waits for a handler before it leaves the matter to the judge.
	stuckAfter = 45 * time.Second
	// findingsMax is how many findings are printed.
	findingsMax = 12
)

// TestMain runs a worker or the tests, and removes the binary at the end.
func TestMain(m *testing.M) {
	if os.Getenv(workerVariable) != "" {
		if err := work(os.Args[1], os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	m.Run()
	if path, err := binary(); err == nil {
		_ = os.RemoveAll(filepath.Dir(path)) // it is a temporary directory
	}
}

func TestOperations(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			runSeed(t, seed)
		})
	}
}

func runSeed(t *testing.T, seed uint64) {
	plan := drawPlan(t, seed)
	in := install(t, seed, thisBuild(t))
	in.awaitWorking()
	in.startMirror()
	stopLoad := in.producer.start(rand.New(rand.NewPCG(seed, 1)))
	defer stopLoad()
	var done []string
	for _, name := range plan {
		in.pause(between(in.random, time.Second, 2*time.Second))
		in.changeMembers()
		in.say("== %s", name)
		began := time.Now()
		operations()[name](in)
		in.awaitWorking()
		done = append(done, fmt.Sprintf("%s %.1fs", name, time.Since(began).Seconds()))
	}
	stopLoad()
	in.drain()
	in.judgeList()
	t.Log(strings.Join(done, ", "))
	in.judgeLedger(slices.Contains(plan, "recreate-stream"))
}

func (in *installation) judgeLedger(streamRecreated bool) {
	t := in.t
	l := in.ledger.read()
	findings := judge(l)
	t.Logf("%d events, %d runs, %d findings", len(l.events), len(l.runs), len(findings))
	for _, f := range findings[:min(len(findings), findingsMax)] {
		t.Error(f)
	}
	for _, line := range in.falseReports(streamRecreated) {
		t.Errorf("a forwarder's report is false: %s", line)
	}
}

// drawPlan returns the names of a seed's operations.
func drawPlan(t *testing.T, seed uint64) (plan []string) {
	names := slices.Sorted(maps.Keys(operations()))
	if *script != "" {
		plan = strings.Split(*script, ",")
		if slices.ContainsFunc(plan, func(name string) bool { return operations()[name] == nil }) {
			t.Fatalf("-operations: got %q, want some of %s", *script, strings.Join(names, ","))
		}
		return plan
	}
	random := rand.New(rand.NewPCG(seed, 2))
	for len(plan) < *draws {
		for _, i := range random.Perm(len(names)) {
			plan = append(plan, names[i])
		}
	}
	return plan[:*draws]
}

// awaitWorking waits until a new event reaches a handler, so that the next operation meets a working pipeline.
func (in *installation) awaitWorking() {
	since := in.ledger.now()
	in.producer.write(in.newUser(), job{})
	err := in.poll(stuckAfter, func() error {
		l := in.ledger.read()
		if slices.ContainsFunc(l.events, func(e event) bool { return e.written >= since && len(l.runsOf(e)) > 0 }) {
			return nil
		}
		return fmt.Errorf("no event since %s has reached a handler", seconds(since))
	})
	if err != nil {
		in.t.Fatalf("after %v: %v", stuckAfter, err)
	}
	in.say("the pipeline works")
}

// drain waits until nothing is left that could reach a handler, and redrives the dead letters.
func (in *installation) drain() {
	in.say("the load ends")
	in.producer.writing.Wait()
	in.awaitIdle()
	// An idle group does not show that the nodes have evaluated every event, so one redrive may be too early.
	for deadline := time.Now().Add(stuckAfter); len(in.ledger.read().unhandled()) > 0 && time.Now().Before(deadline); {
		in.redrive(func() {})
		in.pause(time.Second)
		in.awaitIdle()
	}
}

// awaitIdle waits until neither consumer has a message left, and no handler runs.
func (in *installation) awaitIdle() {
	in.request("the pipeline is idle", func(ctx context.Context) error {
		if err := in.forwarded(ctx); err != nil {
			return err
		}
		info, err := in.groupConsumer(ctx)
		if err != nil {
			return err
		}
		if info.NumPending > 0 || info.NumAckPending > 0 {
			return fmt.Errorf("the group has %d pending and %d unacknowledged", info.NumPending, info.NumAckPending)
		}
		for _, r := range in.ledger.read().runs {
			if r.result == running {
				return fmt.Errorf("%v", r)
			}
		}
		return nil
	})
}
