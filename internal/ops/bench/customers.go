package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

// The rows that [CustomerSettings.Rows] selects from. Every run has the rows idle, load and restart.
const (
	RowExits     = "exits"     // 10,000 old members exit by a sync, by time and by an edit; every customer enters one more audience
	RowReturning = "returning" // first events of new visitors, and of stored customers at two rates
	RowPages     = "pages"     // stored customers open a page's stream; every customer enters seven more audiences
	RowUnmatched = "unmatched" // a new audience that no stored customer can match
	RowTrait     = "trait"     // a new audience that 1% of the customers match
	RowPause     = "pause"     // pausing an audience just after another edit
	RowErase     = "erase"     // one erasure
	RowRolling   = "rolling"   // returning customers while each node restarts; needs separate servers
	RowVisits    = "visits"    // visits of stored customers at full speed, with 100 more audiences

	RowSubscribers = "subscribers" // subscribers load the members; every customer enters seven more audiences
	RowSchedule    = "schedule"    // a sale starts and ends for every customer
	RowModels      = "models"      // a stored sync loads products, events look them up, and prices drop for stored viewers
	RowBursts      = "bursts"      // old customers return at once, after a restart and later; each has seven more memberships
	RowColdBursts  = "cold-bursts" // the same on nodes that keep no index
)

// OptionalRows returns the rows that can be selected, in the order in which they run.
func OptionalRows() []string {
	return []string{
		RowBursts, RowColdBursts, RowSchedule, RowExits, RowReturning, RowPages, RowSubscribers,
		RowUnmatched, RowTrait, RowPause, RowErase, RowRolling, RowModels, RowVisits,
	}
}

// CustomerSettings describe a run of [RunCustomers]. The caller validates them.
type CustomerSettings struct {
	Customers  int      `json:"customers"` // at least [CustomersMin]
	Rows       []string `json:"rows"`
	Replicas   int      `json:"replicas"`
	Nodes      int      `json:"nodes"` // beside separate servers; 0 is one node with an embedded server
	Partitions int      `json:"partitions"`
	Seconds    float64  `json:"seconds"`              // of each row of first events
	Binary     string   `json:"binary"`               // absolute path of the usher to measure
	ServeFlags []string `json:"serveFlags,omitempty"` // for each node
	Dir        string   `json:"dir"`                  // in which the scratch directory is created
	// History, if set, selects an aged installation with that many events, which also determine Customers. Rows are
	// then of [HistoryRows], and Seconds is the length of the baseline.
	History int    `json:"history,omitempty"`
	Cache   string `json:"cache,omitempty"` // absolute path of a directory that keeps aged installations for later runs
	// Environment is that of Binary, less the variables that configure Usher or tracing.
	Environment []string `json:"-"`
}

// SaveSeconds is the longest time from a customer's event until the node has saved them. Replacing an old snapshot
// is the largest cost of a returning customer, so a shorter row of first events understates their latency.
const SaveSeconds = 45

// CustomersMin returns the fewest customers with which none has to return twice, and 1% are somebody.
func CustomersMin(seconds float64) int {
	return workload.Segments + int(seconds*(slowArrivals+fastArrivals))
}

// CustomerReport is the outcome of [RunCustomers].
type CustomerReport struct {
	Build    node.Build       `json:"build"` // of the measured binary
	Machine  Machine          `json:"machine"`
	Settings CustomerSettings `json:"settings"`
	Log      LogSize          `json:"log,omitzero"` // of an aged installation, before the first row
	Rows     []Row            `json:"rows"`
}

// Row holds the figures of one operation.
type Row struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	// Seconds is the time until the operation had its effect, if it has one.
	Seconds float64 `json:"seconds,omitempty"`
	// Events is the number of events of a row that sends them at full speed. It has no visitors on the site.
	Events int `json:"events,omitempty"`
	// CPUSeconds is the time of the nodes, servers and commands until the operation's background work had ended.
	// It includes the events of the visitors on the site, whose cost the row idle shows.
	CPUSeconds  float64 `json:"cpuSeconds"`
	MemoryBytes int64   `json:"memoryBytes"` // the peak of the nodes' and servers' total resident memory
	Cached      int     `json:"cached"`      // users in the nodes' memory afterwards
	// Live is the latency of the visitors on the site, and First that of the first event of each arriving user.
	Live  Percentiles `json:"live"`
	First Percentiles `json:"first,omitzero"`
	// Pages is the time until a page has its memberships.
	Pages Percentiles `json:"pages,omitzero"`
	// Deadlines is how late the exits by time of the visitors on the site arrive.
	Deadlines Percentiles `json:"deadlines,omitzero"`
	// Reminders is the same for users who are neither on the site nor part of the operation.
	Reminders Percentiles `json:"reminders,omitzero"`
	// Lookups is the time of a customer's consistent look-up, including any retries.
	Lookups Percentiles `json:"lookups,omitzero"`
	// AddedMemoryBytes is MemoryBytes less the memory at the row's start.
	AddedMemoryBytes int64   `json:"addedMemoryBytes"`
	Processes        []Usage `json:"processes"`
	// AddedHeapBytes is the most by which a node's live heap has grown since before a model's first load.
	AddedHeapBytes int64 `json:"addedHeapBytes,omitempty"`
	// Burst is the number of old customers who returned at once.
	Burst int `json:"burst,omitempty"`
	// Entries is the number of users whom a load has made enter.
	Entries int `json:"entries,omitempty"`
	// CommandMemoryBytes is the peak resident memory of the operator's command.
	CommandMemoryBytes int64 `json:"commandMemoryBytes,omitempty"`
	// Preview is the part of an edit's Seconds and CPUSeconds before its revision was stored.
	Preview Share `json:"preview,omitzero"`
	// Moments are those of an edit whose members are followed.
	Moments Moments `json:"moments,omitzero"`
}

// Share is a part of an operation.
type Share struct {
	Seconds    float64 `json:"seconds"`
	CPUSeconds float64 `json:"cpuSeconds"`
}

// Percentiles summarize the times from sending an event to receiving its transition.
type Percentiles struct {
	P50     float64 `json:"p50Ms"`
	P99     float64 `json:"p99Ms"`
	Max     float64 `json:"maxMs"`
	Samples int     `json:"samples"`
}

// Usage is one node's or server's part in a row.
type Usage struct {
	Name        string  `json:"name"`
	CPUSeconds  float64 `json:"cpuSeconds"`
	MemoryBytes int64   `json:"memoryBytes"` // peak
	DiskBytes   int64   `json:"diskBytes"`   // afterwards
}

// RunCustomers loads customers into a scratch installation and restarts it, or generates an aged one. It then
// measures the selected operations while visitors send events.
//
// It uses only the commands and the NATS API of the binary, so it can measure another
// release. It returns an error unless every event caused its transition and every audience had its expected
// members. It leaves no process or file behind.
func RunCustomers(ctx context.Context, s CustomerSettings, progress func(string)) (_ *CustomerReport, err error) {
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
	var in *installation
	running, err := startSystem(ctx, scratch, func(running *system) error {
		in = &installation{system: running, CustomerSettings: s}
		return in.open()
	})
	if err != nil {
		return nil, err
	}
	report := &CustomerReport{Build: in.build, Machine: thisMachine(scratch), Settings: s}
	operations := in.operations()
	if s.History > 0 {
		operations = in.historyOperations()
		if err := in.age(report, progress); err != nil {
			return nil, fmt.Errorf("age the installation: %w%s", running.stop(err), in.nodeLogs())
		}
	}
	for _, op := range operations {
		if op.option != "" && !slices.Contains(s.Rows, op.option) {
			continue
		}
		progress("measuring: " + op.title)
		row := Row{Name: op.name, Title: op.title}
		measure := func() error { return in.measure(&row, op.run) }
		if op.around != nil {
			err = op.around(measure)
		} else {
			err = measure()
		}
		if err != nil {
			return nil, fmt.Errorf("measure %s: %w%s", op.name, running.stop(err), in.nodeLogs())
		}
		report.Rows = append(report.Rows, row)
		if s.History > 0 || in.HasBursts() { // a run can take hours
			progress(fmt.Sprintf("  took %.1f s and %.1f s of CPU; live p99 %.0f ms, longest %.0f ms; added %d MB",
				row.Seconds, row.CPUSeconds, row.Live.P99, row.Live.Max, row.AddedMemoryBytes/1e6))
		}
	}
	return report, running.stop(nil)
}

// measure runs an operation, and adds its use of CPU, memory and disk to the row.
func (in *installation) measure(row *Row, run func(*Row) error) error {
	before := make([]time.Duration, len(in.processes))
	for i, p := range in.processes {
		before[i], _ = p.usage()
	}
	in.commandCPU = 0
	row.Processes = make([]Usage, len(in.processes))
	in.sampleMemory(row)
	memoryBefore := row.MemoryBytes
	stop := retry.Every(sampleInterval, func(time.Time) { in.sampleMemory(row) })
	err := run(row)
	stop()
	if err != nil {
		return err
	}
	row.AddedMemoryBytes = row.MemoryBytes - memoryBefore
	row.CPUSeconds = in.commandCPU.Seconds()
	for i, p := range in.processes {
		cpu, _ := p.usage()
		u := &row.Processes[i]
		u.Name, u.CPUSeconds, u.DiskBytes = p.name, (cpu - before[i]).Seconds(), diskUsage(p.dir)
		row.CPUSeconds += u.CPUSeconds
	}
	if in.idleCores == 0 { // the first row, which has only the visitors
		in.idleCores = row.CPUSeconds / row.Seconds
	}
	return nil
}

// sampleInterval is how often resident memory is read.
const sampleInterval = 100 * time.Millisecond

// sampleMemory updates the row's peaks.
func (in *installation) sampleMemory(row *Row) {
	var total int64
	for i, p := range in.processes {
		_, resident := p.usage()
		row.Processes[i].MemoryBytes = max(row.Processes[i].MemoryBytes, resident)
		total += resident
	}
	row.MemoryBytes = max(row.MemoryBytes, total)
	if pid := in.commandPID.Load(); pid != 0 {
		_, resident, _ := usageOf(int(pid)) // it may have ended
		row.CommandMemoryBytes = max(row.CommandMemoryBytes, resident)
	}
}
