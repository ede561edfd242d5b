package chaos

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

var (
	seed      = flag.Uint64("seed", 0, "seed of the faults; 0 is another one each time")
	users     = flag.Int("users", 1_500, "users of each scenario")
	rate      = flag.Int("rate", 500, "events per second")
	faults    = flag.Int("faults", 0, "faults of each scenario; 0 is as many as the scenario has by default")
	scenario  = flag.String("scenario", shortSelection, "regular expression of the scenarios to run")
	partition = flag.Int("partitions", 8, "partitions of the installation")
	perUser   = flag.Int("events", 3, "events that a user sends on the average")
)

// shortSelection is the scenarios that run with the other tests. All of them take about an hour.
const shortSelection = "^(kill-node|freeze-node)$"

// TestChaos runs each scenario on an installation of its own.
func TestChaos(t *testing.T) {
	selected := regexp.MustCompile(*scenario)
	base := *seed
	if base == 0 {
		base = uint64(time.Now().UnixNano())
	}
	known := slices.Sorted(func(yield func(string) bool) {
		for name := range scenarios() {
			if !yield(name) {
				return
			}
		}
	})
	ran := 0
	for _, name := range known {
		if !selected.MatchString(name) {
			continue
		}
		ran++
		t.Run(name, func(t *testing.T) {
			t.Logf("make chaos SEED=%d SCENARIO='^%s$' USERS=%d EVENTS=%d RATE=%d FAULTS=%d PARTITIONS=%d", base, name, *users, *perUser, *rate, *faults, *partition)
			runScenario(t, scenarios()[name], rand.New(rand.NewPCG(base, 0)))
		})
	}
	if ran == 0 {
		t.Fatalf("no scenario matches %q; there are %s", *scenario, strings.Join(known, ", "))
	}
}

// plan is one scenario: the faults that are injected under load.
type plan struct {
	// short and long are the default numbers of faults in a short and in a long run.
	short, long int
	// each injects one fault, and returns when the installation has recovered.
	each func(*installation)
	// needs is the setup that the scenario requires.
	needs needs
}

// needs is a scenario's requirements beyond the ordinary installation.
type needs struct {
	routes    bool // proxies between the servers
	smallDisk bool // one server on a disk that can be filled
	retries   bool // producers that duplicate and reorder events
	model     bool // a stored sync that loads a model; the scenario ends with a restore
}

// longRun is the number of users from which a run is a long one.
const longRun = 200_000

func (p *plan) times() int {
	switch {
	case *faults > 0:
		return *faults
	case *users >= longRun:
		return p.long
	default:
		return p.short
	}
}

func runScenario(t *testing.T, p plan, random *rand.Rand) {
	in := install(t, random, p.needs)
	began := time.Now()
	in.consumer = in.consume()
	in.produce()
	in.makeFaults(p)
	in.producers.await()
	t.Logf("%d events stored, %d messages in batches, %d sent again, %d faults, %v",
		in.producers.stored.Load(), in.producers.batched.Load(), in.producers.retried.Load(), in.faults, time.Since(began).Round(time.Second))
	in.heal()
	in.awaitQuiet()
	report := in.judge()
	if p.needs.model {
		in.restoreAndLoad(report)
	}
}

// makeFaults injects the faults at random moments of the load, and holds the load back so that it outlasts
// them.
func (in *installation) makeFaults(p plan) {
	n, total := p.times(), float64(in.producers.total)
	for i := range n {
		share := (float64(i) + 0.2 + 0.6*in.random.Float64()) / float64(n)
		in.producers.reach(int64(share * total))
		in.faults++
		in.producers.allow(int64(total * float64(i+1) / float64(n)))
		p.each(in)
		if in.t.Failed() {
			in.t.FailNow()
		}
	}
}

// say logs progress, with the time since the start.
func (in *installation) say(format string, args ...any) {
	in.t.Logf("%7.2fs %s", time.Since(in.began).Seconds(), fmt.Sprintf(format, args...))
}

// definitions are the audiences of these tests.
func definitions(t *testing.T) []*audience.Definition {
	t.Helper()
	name := filepath.Join("..", "testdata", "kill.yaml")
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := rules.Parse(name, text)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}
