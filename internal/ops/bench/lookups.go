package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

// LookupsInFlight is the number of concurrent requests at full speed, and their limit at a fixed rate.
const LookupsInFlight = 32

// LookupSettings describe a run of [RunLookups]. The caller validates them.
type LookupSettings struct {
	Audiences  int      `json:"audiences"` // a multiple of [AudiencesStep]
	Users      int      `json:"users"`     // active visitors; as many others are idle
	Rate       int      `json:"rate"`      // of look-ups, and of live events, while latency is measured
	Rows       []string `json:"rows"`      // of [LookupRows]
	Replicas   int      `json:"replicas"`
	Nodes      int      `json:"nodes"` // beside separate servers; 0 is one node with an embedded server
	Partitions int      `json:"partitions"`
	Seconds    float64  `json:"seconds"`              // of each row's two phases
	Binary     string   `json:"binary"`               // absolute path of the usher to measure
	ServeFlags []string `json:"serveFlags,omitempty"` // for each node
	Dir        string   `json:"dir"`                  // in which the scratch directory is created
	// Environment is that of Binary, less the variables that configure Usher or tracing.
	Environment []string `json:"-"`
}

// LookupReport is the outcome of [RunLookups].
type LookupReport struct {
	Build    node.Build     `json:"build"` // of the measured binary
	Machine  Machine        `json:"machine"`
	Settings LookupSettings `json:"settings"`
	Rows     []LookupRow    `json:"rows"`
}

// LookupRow holds the figures of one kind of look-up, or of a baseline.
type LookupRow struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	// PerSecond and CPUMicros are those at full speed. The CPU is that of the responding processes and their NATS
	// servers for each request, without the client.
	PerSecond float64 `json:"perSecond"`
	CPUMicros float64 `json:"cpuMicros"`
	// Ratio is CPUMicros over that of the baseline with the same transport.
	Ratio float64 `json:"ratio"`
	// Latency runs from a request's scheduled time to its response, beside live events.
	Latency Percentiles `json:"latency"`
	// Sustained reports that the responses kept up with the rate. Otherwise Latency measures a backlog.
	Sustained bool `json:"sustained"`
}

// RunLookups measures look-ups on a scratch installation, beside baselines that return a constant.
//
// It uses only the commands and the APIs of the binary, so it can measure another release. It returns an error
// unless every request got a response of the expected kind. It leaves no process or file behind.
func RunLookups(ctx context.Context, s LookupSettings, progress func(string)) (_ *LookupReport, err error) {
	if _, _, err := usageOf(os.Getpid()); err != nil {
		return nil, err
	}
	scratch, err := newScratch(s.Dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	s.Dir = filepath.Dir(scratch)
	progress("starting; scratch directory " + scratch)
	var site *lookupSite
	running, err := startSystem(ctx, scratch, func(running *system) error {
		site = newLookupSite(running, &s)
		return site.open()
	})
	if err != nil {
		return nil, err
	}
	rows, err := site.measureAll(progress)
	if err != nil {
		return nil, fmt.Errorf("%w%s", running.stop(err), site.in.nodeLogs())
	}
	return &LookupReport{Build: site.in.build, Machine: thisMachine(scratch), Settings: s, Rows: rows}, running.stop(nil)
}

// measureAll measures the CPU of all rows first, because live events leave saves behind.
func (s *lookupSite) measureAll(progress func(string)) ([]LookupRow, error) {
	kinds := slices.DeleteFunc(s.kinds(), func(k lookupKind) bool {
		return !k.baseline && !slices.Contains(s.Rows, k.name)
	})
	rows := make([]LookupRow, len(kinds))
	var baselineCPU float64
	for i := range kinds {
		kind, row := &kinds[i], &rows[i]
		row.Name, row.Title = kind.name, kind.title
		progress("measuring CPU: " + kind.title)
		if err := s.measureCPU(kind, row); err != nil {
			return nil, fmt.Errorf("measure %s: %w", kind.name, err)
		}
		if kind.baseline {
			baselineCPU = row.CPUMicros
		}
		row.Ratio = row.CPUMicros / baselineCPU
	}
	for i := range kinds {
		progress("measuring latency: " + kinds[i].title)
		if err := s.measureLatency(&kinds[i], &rows[i]); err != nil {
			return nil, fmt.Errorf("measure %s: %w", kinds[i].name, err)
		}
	}
	return rows, s.awaitEvaluated()
}

// measureCPU sends look-ups at full speed.
func (s *lookupSite) measureCPU(kind *lookupKind, row *LookupRow) error {
	clients, err := s.connectClients(kind)
	if err != nil {
		return err
	}
	defer closeClients(clients)
	var sent atomic.Int64
	before := s.cpuOf(kind)
	began := time.Now()
	err = parallel.Each(len(clients), len(clients), func(c int) error {
		for time.Since(began).Seconds() < s.Seconds {
			if err := kind.lookUp(clients[c], int(sent.Add(1))); err != nil {
				return err
			}
		}
		return nil
	})
	requests := float64(sent.Load())
	row.PerSecond = requests / time.Since(began).Seconds()
	row.CPUMicros = float64((s.cpuOf(kind) - before).Microseconds()) / requests
	return err
}

// cpuOf returns the CPU time so far of the processes that serve a kind of look-up.
func (s *lookupSite) cpuOf(kind *lookupKind) time.Duration {
	if !kind.baseline {
		return s.in.processCPU()
	}
	cpu, _, _ := usageOf(s.constant.pid) // its end fails the run
	for _, server := range s.in.servers {
		used, _, _ := usageOf(server.pid)
		cpu += used
	}
	return cpu
}

// measureLatency sends look-ups at a fixed rate, while the active visitors send as many events.
func (s *lookupSite) measureLatency(kind *lookupKind, row *LookupRow) error {
	clients, err := s.connectClients(kind)
	if err != nil {
		return err
	}
	defer closeClients(clients)
	count := int(float64(s.Rate) * s.Seconds)
	events := s.liveEvents(count)
	requests := newPacedLookups(kind, clients, count)
	var schedule *workload.Schedule
	err = parallel.Each(2, 2, func(i int) (err error) {
		if i == 0 {
			_, err = workload.Pace(s.in.ctx, s.producer, events, s.Rate)
			return err
		}
		schedule, err = workload.Pace(s.in.ctx, requests, make([]workload.Event, count), s.Rate)
		return err
	})
	if err != nil {
		return err
	}
	took := make([]time.Duration, count)
	for i, at := range requests.answered {
		took[i] = at.Sub(schedule.Due(i))
	}
	elapsed := slices.MaxFunc(requests.answered, time.Time.Compare).Sub(schedule.Start)
	row.Latency = percentiles(took)
	row.Sustained = s.Seconds >= sustainedShare*elapsed.Seconds()
	return nil
}
