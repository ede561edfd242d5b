// Package bench implements `usher bench`. It measures a node, and then a baseline consumer that
// evaluates nothing, each on scratch servers of its own. [RunCustomers], in customers*.go, measures routine
// operations on an installation with many stored customers instead, and [RunLookups], in lookups*.go, measures look-ups.
//
// The calling process is the producer and the subscriber. Servers, node and baseline are child
// processes of the same executable, which must call [Child] when its only argument is [ChildArgument].
package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/klauspost/cpuid/v2"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// The producers.
const (
	Plain = "plain" // one acknowledged publish on events.<key> per event
	SDK   = "sdk"   // the Go SDK's asynchronous path
	// Browser sends short visits as analytics.js does, with one HTTP request to the node's gateway per event.
	Browser = "browser"
)

// Settings describe a run. The caller validates them; numbers must be positive.
type Settings struct {
	Replicas   int     `json:"replicas"` // 1: an embedded server; 3: three separate servers
	Partitions int     `json:"partitions"`
	Producer   string  `json:"producer"`
	Users      int     `json:"users"`   // also the number of warm-up events, and only that for Browser
	Rate       int     `json:"rate"`    // events per second in the latency phase
	Seconds    float64 `json:"seconds"` // of the latency phase
	Events     int     `json:"events"`  // in the throughput phase
	Dir        string  `json:"dir"`     // in which the scratch directory is created
	// NoKeyOptions gives Browser a write key without the default options, to show what those cost.
	NoKeyOptions bool `json:"noKeyOptions,omitempty"`
}

// Report is the outcome of a run.
type Report struct {
	Build     node.Build `json:"build"`
	Machine   Machine    `json:"machine"`
	Settings  Settings   `json:"settings"`
	Audiences int        `json:"audiences"`
	Usher     Result     `json:"usher"`
	Baseline  Result     `json:"baseline"`
}

// Result holds the figures of Usher or of the baseline.
type Result struct {
	Latency         Latency `json:"latency"`
	EventsPerSecond float64 `json:"eventsPerSecond"`   // at full speed, until all were evaluated
	CPU             CPU     `json:"cpuMicrosPerEvent"` // at full speed
	Transitions     int     `json:"transitions"`       // caused by the events of all phases, and verified
	// PacedCPU is that of the latency phase. It includes idling, but not the saves that follow.
	PacedCPU CPU     `json:"pacedCpuMicrosPerEvent"`
	LogBytes float64 `json:"logBytesPerEvent"` // of one replica
}

// PacedCores returns the cores that the servers and the node used in the latency phase.
func (r *Result) PacedCores() float64 {
	return (r.PacedCPU.Servers + r.PacedCPU.Node) * r.Latency.AchievedRate / 1e6
}

// Latency is the time from an event's scheduled send to a subscriber's receipt of its transition.
type Latency struct {
	Percentiles
	// SendDelayP99 is how late the producer sent events. The latencies include it.
	SendDelayP99 float64 `json:"sendDelayP99Ms"`
	// AchievedRate is the events evaluated per second. Unless it sustained the offered rate,
	// the latencies measure a growing backlog.
	AchievedRate float64 `json:"achievedRate"`
	Sustained    bool    `json:"sustained"`
}

// CPU is the user and system time per event, in microseconds.
type CPU struct {
	Total    float64 `json:"total"`
	Servers  float64 `json:"servers,omitempty"` // an embedded server counts under Node
	Node     float64 `json:"node"`              // or the baseline consumer
	Producer float64 `json:"producer"`          // with the subscriber
}

// run is the state that Usher's and the baseline's measurements share.
type run struct {
	Settings
	scratch  string
	progress func(string)
	// events holds the warm-up, then the latency phase from pacedFrom, then the throughput
	// phase from fullFrom.
	events              []workload.Event
	pacedFrom, fullFrom int
	// expected is the number of transitions that each event causes. It is derived from Usher's
	// logs, and the baseline then publishes as many.
	expected []byte
}

// Run measures, and reports each step to progress. It returns an error unless every event was
// evaluated and caused the expected transitions. It leaves no process or file behind.
func Run(ctx context.Context, s Settings, progress func(string)) (_ *Report, err error) {
	defs, err := audiences()
	if err != nil {
		return nil, err
	}
	scratch, err := newScratch(s.Dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	s.Dir = filepath.Dir(scratch)
	progress("generating events; scratch directory " + scratch)
	r := &run{Settings: s, scratch: scratch, progress: progress, pacedFrom: s.Users}
	r.fullFrom = r.pacedFrom + int(float64(s.Rate)*s.Seconds)
	next := workload.NewLoad(1, s.Users).Next
	if s.Producer == Browser {
		next = workload.NewShortVisits(1).Next
	}
	for range r.fullFrom + s.Events {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		r.events = append(r.events, next())
	}
	report := &Report{Build: node.ThisBuild(), Machine: thisMachine(scratch), Settings: s, Audiences: len(defs)}
	if report.Usher, err = r.measure(ctx, roleNode); err != nil {
		return nil, err
	}
	if report.Baseline, err = r.measure(ctx, roleBaseline); err != nil {
		return nil, err
	}
	return report, nil
}

// newScratch creates the scratch directory in dir, and returns its absolute path.
func newScratch(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	scratch, err := os.MkdirTemp(dir, "usher-bench-")
	if err != nil {
		return "", fmt.Errorf("create the scratch directory: %w", err)
	}
	return scratch, nil
}

func audiences() ([]*audience.Definition, error) {
	return rules.Parse("audiences.yaml", []byte(workload.Audiences))
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// Machine describes where a run took place.
type Machine struct {
	OS          string `json:"os"`
	Arch        string `json:"arch"`
	CPU         string `json:"cpu,omitempty"`         // the model, if known
	Cores       int    `json:"cores"`                 // that a container's limit or GOMAXPROCS allows
	MemoryBytes uint64 `json:"memoryBytes,omitempty"` // if known
	// RAMDisk reports that the scratch directory was on Linux's tmpfs, so no disk was measured.
	RAMDisk bool `json:"ramDisk"`
}

func thisMachine(dir string) Machine {
	memory, _ := memlimit.FromSystem() // 0 if unknown
	return Machine{
		OS: runtime.GOOS, Arch: runtime.GOARCH, CPU: cpuid.CPU.BrandName, Cores: runtime.GOMAXPROCS(0), MemoryBytes: memory, RAMDisk: isRAMDisk(dir),
	}
}
