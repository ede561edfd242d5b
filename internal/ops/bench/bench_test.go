package bench

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/ops/workload"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == ChildArgument {
		os.Exit(Child(os.Stdin, os.Stdout, os.Stderr, os.Getenv))
	}
	// The variables of a real installation must not reach the scratch servers.
	for _, name := range []string{"USHER_NATS_LISTEN", "USHER_NATS_ROUTES", "USHER_NODE_PASSWORD"} {
		if err := os.Setenv(name, "{unusable"); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}

func small(t *testing.T) Settings {
	t.Helper()
	dir := t.TempDir()
	t.Cleanup(func() {
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("the run left %v (%v)", left, err)
		}
	})
	return Settings{Replicas: 1, Partitions: 2, Producer: Plain, Users: 50, Rate: 2000, Seconds: 0.1, Events: 200, Dir: dir}
}

// The embedded set-up is tested through the command, in e2e.
func TestReplicated(t *testing.T) {
	t.Parallel()
	s := small(t)
	s.Replicas, s.Producer = 3, SDK
	r, err := Run(t.Context(), s, func(string) {})
	if err != nil {
		t.Fatal(err)
	}
	for _, got := range []Result{r.Usher, r.Baseline} {
		cpu := got.CPU
		if cpu.Servers <= 0 || cpu.Node <= 0 || cpu.Producer <= 0 || cpu.Total != cpu.Servers+cpu.Node+cpu.Producer || got.EventsPerSecond <= 0 {
			t.Errorf("got %+v, want a throughput and the CPU of each role", got)
		}
		if n := got.Latency.Samples; n == 0 || n != r.Usher.Latency.Samples || got.Transitions <= n || got.Transitions != r.Usher.Transitions {
			t.Errorf("got %+v, want the samples and transitions of %+v", got, r.Usher)
		}
	}
}

func TestBrowserEventsAreVerifiedAfterTheNodeHasStopped(t *testing.T) {
	t.Parallel()
	s := small(t)
	s.Producer = Browser
	r, err := Run(t.Context(), s, func(string) {})
	if err != nil {
		t.Fatal(err)
	}
	for _, got := range []Result{r.Usher, r.Baseline} {
		if got.Transitions == 0 || got.Transitions != r.Usher.Transitions || got.CPU.Node <= 0 || got.PacedCores() <= 0 {
			t.Errorf("got %+v, want the CPU of both phases, and Usher's %d transitions", got, r.Usher.Transitions)
		}
		if got.LogBytes < 1000 || got.LogBytes > 1400 {
			t.Errorf("got %.0f bytes of log per event, want 1,000 to 1,400", got.LogBytes)
		}
	}
}

func TestBrowserEventsGetTheFieldsOfTheDefaultKey(t *testing.T) {
	t.Parallel()
	logBytes := func(noKeyOptions bool) float64 {
		s := small(t)
		s.Producer = Browser
		s.NoKeyOptions = noKeyOptions
		r, err := Run(t.Context(), s, func(string) {})
		if err != nil {
			t.Fatal(err)
		}
		return r.Usher.LogBytes
	}
	const derivedMin = 80 // the bytes of a device, a browser and an operating system
	if got, without := logBytes(false), logBytes(true); got < without+derivedMin {
		t.Errorf("got %.0f bytes of log per event, and %.0f without options; want at least %d more", got, without, derivedMin)
	}
}

func TestChildFailureIsReported(t *testing.T) {
	t.Parallel()
	s := small(t)
	s.Partitions = -7
	r, err := Run(t.Context(), s, func(string) {})
	if r != nil || err == nil || !strings.Contains(err.Error(), "-7 partitions") {
		t.Errorf("got %v, %v, want the child's error", r, err)
	}
}

func TestMissingDirectory(t *testing.T) {
	t.Parallel()
	s := small(t)
	s.Dir = filepath.Join(s.Dir, "missing")
	if _, err := Run(t.Context(), s, func(string) {}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v, want %v", err, os.ErrNotExist)
	}
}

func TestVerify(t *testing.T) {
	t.Parallel()
	for ids, want := range map[string]error{
		"m-1,m-3,m-3":     nil,
		"m-3,,m-1,m-3":    nil, // with one that a deadline caused
		"m-1,m-3":         errInvalid,
		"m-1,m-1,m-3,m-3": errInvalid,
		"m-2,m-3,m-3":     errInvalid,
	} {
		var arrivals []workload.Arrival
		for id := range strings.SplitSeq(ids, ",") {
			arrivals = append(arrivals, workload.Arrival{EventID: id})
		}
		if total, err := verify(arrivals, []byte{1, 0, 2}); !errors.Is(err, want) || err == nil && total != 3 {
			t.Errorf("%s: got %d, %v, want 3 or %v", ids, total, err, want)
		}
	}
}

func TestLatencyCountsFromTheSchedule(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	start := time.Unix(1000, 0)
	schedule := &workload.Schedule{Start: start, Rate: 2, Late: []time.Duration{0, 300 * ms}} // m-2 and m-3
	arrivals := []workload.Arrival{
		{EventID: "m-1", At: start}, {EventID: "m-2", At: start.Add(4 * ms)}, {EventID: "m-3", At: start.Add(801 * ms)},
		{At: start}, {EventID: "m-4", At: start.Add(time.Hour)},
	}
	for elapsed, rate := range map[time.Duration]float64{801 * ms: 2, 2 * time.Second: 1} {
		want := Latency{Percentiles: Percentiles{P50: 4, P99: 301, Max: 301, Samples: 2}, SendDelayP99: 300, AchievedRate: rate, Sustained: rate == 2}
		if got, err := latency(arrivals, schedule, 1, elapsed); err != nil || got != want {
			t.Errorf("after %v: got %+v, %v, want %+v", elapsed, got, err, want)
		}
	}
	if got, err := latency(arrivals[:1], schedule, 1, time.Second); err == nil {
		t.Errorf("got %+v without a sample, want an error", got)
	}
}
