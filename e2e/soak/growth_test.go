//go:build soak

package soak

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

const installationStream = "KV_" + subject.BucketInstallation

// costs holds measurements by name and day.
type costs map[string]map[int]int

func (s *soak) add(name string, n int) {
	if s.costs[name] == nil {
		s.costs[name] = map[int]int{}
	}
	s.costs[name][s.day] += n
}

func (c costs) log(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		measured := slices.Sorted(maps.Keys(c[name]))
		var values []int
		for _, day := range measured {
			values = append(values, c[name][day])
		}
		t.Logf("%s, from day %d: %v", name, measured[0], values)
	}
}

// measure records what the installation holds at the end of a day.
func (s *soak) measure() {
	streams := s.js.ListStreams(s.t.Context())
	for info := range streams.Info() {
		name := strings.TrimRight(info.Config.Name, "_0123456789")
		s.add("bytes of "+name, int(info.State.Bytes))
		s.add("consumers", info.State.Consumers)
		s.add("subjects", int(info.State.NumSubjects))
		if name == "SNAPSHOTS" || name == subject.StreamTransitions {
			s.add("visitors' "+name, s.count(info.Config.Name, ".visitor"))
		}
	}
	testutil.Must(s.t, streams.Err())
	s.add("notes of replaced transitions", s.count(installationStream, ".replaced."))
	testutil.Must(s.t, filepath.Walk(filepath.Join(s.dir, "data"), func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() { // the node deletes files meanwhile
			s.add("bytes on disk", int(info.Size()))
		}
		return nil
	}))
	s.fillCaches()
	var heap runtime.MemStats
	s.ask("soak.heap", &heap)
	s.add("go_memstats_heap_alloc_bytes", int(heap.HeapAlloc))
	s.add("go_memstats_heap_objects", int(heap.HeapObjects))
	s.write("heap.pprof", s.fetch(http.MethodGet, s.console+"/debug/pprof/heap", ""))
	// Two bounded kinds would hide a leak: the 32,768 maps of the actor registry, which are filled on first use, and the
	// caches of the server's files.
	s.add("objects of the node", s.objects("-ignore=nats-server|concurrent-map"))
	s.add("objects of the server", s.objects("-focus=nats-server", "-ignore=msgBlock"))
	var goroutines int
	s.ask("soak.goroutines", &goroutines)
	s.add("go_goroutines", goroutines)
}

// fillCaches reads every stream. The server drops the index of an idle file by a timer that the shifted clock does not
// move, so the heap would otherwise depend on the machine's speed.
func (s *soak) fillCaches() {
	names := s.js.StreamNames(s.t.Context())
	for name := range names.Name() {
		testutil.Must(s.t, s.conn.Copy(s.t.Context(), name, func(bus.Stored) error { return nil }))
	}
	testutil.Must(s.t, names.Err())
}

// objects counts those in the last heap profile that pass pprof's filters.
func (s *soak) objects(filters ...string) int {
	cmd := exec.CommandContext(s.t.Context(), "go", "tool", "pprof", "-top", "-sample_index=inuse_objects", "-nodefraction=0")
	cmd.Args = append(append(cmd.Args, filters...), filepath.Join(s.dir, "heap.pprof"))
	out, err := cmd.CombinedOutput()
	found := regexp.MustCompile(`accounting for (\d+),`).FindSubmatch(out)
	if found == nil {
		s.t.Fatalf("pprof: %v\n%s", err, out)
	}
	n, err := strconv.Atoi(string(found[1]))
	testutil.Must(s.t, err)
	return n
}

// ask reads one of the node's probes.
func (s *soak) ask(probe string, value any) {
	response, err := s.conn.NATS().Request(probe, nil, testutil.Timeout)
	testutil.Must(s.t, err)
	testutil.Must(s.t, json.Unmarshal(response.Data, value))
}

// received returns how many messages the node has received from NATS.
func (s *soak) received() (n int) {
	s.ask("soak.received", &n)
	return n
}

// snapshots returns how many are stored, and how many were ever written.
func (s *soak) snapshots() (stored, written int) {
	streams := s.js.ListStreams(s.t.Context())
	for info := range streams.Info() {
		if strings.HasPrefix(info.Config.Name, "SNAPSHOTS") {
			stored += int(info.State.Msgs)
			written += int(info.State.LastSeq)
		}
	}
	testutil.Must(s.t, streams.Err())
	return stored, written
}

// awaitCheckpoints waits until the work of the newest revision is saved.
func (s *soak) awaitCheckpoints() {
	newest, err := s.conn.Definitions().Newest(s.t.Context())
	testutil.Must(s.t, err)
	for p := range partitions {
		testutil.Eventually(s.t, func() error {
			c, err := s.conn.Checkpoint(s.t.Context(), p)
			if err == nil && (c == nil || c.Revision < newest) {
				s.skip(2 * time.Second) // its saves are paced by the clock
				return fmt.Errorf("checkpoint %d: got %+v, want revision %d", p, c, newest)
			}
			return err
		})
	}
}

func (s *soak) measureEdit(file string) {
	s.awaitCheckpoints()
	_, before := s.snapshots()
	received, began := s.received(), time.Now()
	s.run("apply --yes " + file)
	s.add("milliseconds of an edit", int(time.Since(began).Milliseconds()))
	s.awaitCheckpoints()
	_, after := s.snapshots()
	s.add("snapshots written by an edit", after-before)
	s.add("messages read by an edit", s.received()-received)
}

// startCost is the number of messages that a start reads, and that of the stored users.
type startCost struct{ messages, users int }

// measureStart restarts the node. The start's background work is over once an erasure has been compacted, which
// waits for it, so the cost includes one erasure.
func (s *soak) measureStart() startCost {
	s.stop(s.node, syscall.SIGTERM)
	began := time.Now()
	s.serve("data")
	ready := time.Since(began)
	s.erase()
	cost := startCost{messages: s.received()}
	cost.users, _ = s.snapshots()
	s.t.Logf("day %d: a start took %v, and read %d messages for %d stored users", s.day, ready.Round(time.Millisecond), cost.messages, cost.users)
	s.settle()
	return cost
}

// least returns the lowest value of the three days up to a day, which leaves out background work that coincided.
func (c costs) least(name string, day int) int {
	return min(c[name][day-2], c[name][day-1], c[name][day])
}

// judgeGrowth checks that the costs have levelled off.
func (s *soak) judgeGrowth(young, old startCost) {
	const (
		first, filled    = 4, 7   // the days between which blank visitors accumulate
		steady           = 15     // from then on, they and the shop are in balance
		expiring, purged = 30, 35 // the same for the other visitors, and for the notes of erasures
		blankDaysMax     = 8      // until the data of a blank visitor is gone, on the best of three days
	)
	early := func(name string) int { return (s.costs[name][filled] - s.costs[name][first]) / (filled - first) }
	atMost := func(name string, limit int) {
		if got := s.costs.least(name, s.day); got == 0 || got > limit {
			s.t.Errorf("%s at the end: got %d, want 1 to %d", name, got, limit)
		}
	}
	for _, name := range []string{
		"bytes of LOG", "bytes of SYNC_STATE", "bytes of KV_usher_checkpoints", "bytes of KV_usher_members", "bytes of KV_usher_partitions",
		"consumers", "go_goroutines", "snapshots written by an edit",
	} {
		atMost(name, s.costs.least(name, steady)*5/4)
	}
	for _, name := range []string{"visitors' SNAPSHOTS", "visitors' TRANSITIONS"} {
		atMost(name, blankDaysMax*early(name))
	}
	atMost("objects of the node", s.costs.least("objects of the node", steady)*11/10) // less than two for each visitor since
	atMost("notes of replaced transitions", expiring/erasureEvery+1)
	// Customers' orders, devices and transitions are kept for longer. They are a quarter of the early growth.
	for _, name := range []string{"bytes of SNAPSHOTS", "bytes of TRANSITIONS", "subjects", "go_memstats_heap_objects"} {
		atMost(name, s.costs.least(name, steady)+(s.day-steady)*early(name)/2)
	}
	// The server's index takes a leaf, its suffix and at most one inner node for each subject. Its other objects vary
	// by thousands from day to day, so their early peak is the limit. A leak of one for each visitor exceeds it.
	others := 0
	for day := filled; day <= steady; day++ {
		others = max(others, s.costs["objects of the server"][day]-3*s.costs["subjects"][day])
	}
	atMost("objects of the server", others+3*s.costs.least("subjects", s.day))
	// Only a gross leak shows in these. In so small an installation, they are mostly caches and unused space,
	// which are freed in blocks of megabytes.
	for _, name := range []string{"go_memstats_heap_alloc_bytes", "bytes on disk"} {
		peak := 0
		for day := expiring; day <= purged; day++ {
			peak = max(peak, s.costs[name][day])
		}
		atMost(name, peak*5/4)
	}
	// A start and an edit may read the stored users, but no history.
	users := old.users - young.users
	if got := old.messages - young.messages; got > 2*users {
		s.t.Errorf("a start: got %d more messages for %d more users, want at most two for each", got, users)
	}
	atMost("messages read by an edit", s.costs.least("messages read by an edit", 6)+2*users)
}
