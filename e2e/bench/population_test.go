//go:build linux

package bench_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/prometheus/procfs"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
)

var populationMemory = flag.Int("population.memory", 16_000, "MB of resident memory at which BenchmarkPopulation stops adding users")

const (
	// populationStep is how many users are added between two memory checks.
	populationStep = 100_000
	// The audience "probed" needs a stored trait, so an entry proves that the user's state was loaded.
	populationAudiences = `
- {audience: customers, when: {trait: plan, eq: pro}}
- {audience: probed, when: {all: [{trait: plan, eq: pro}, {event: probed, within: 1d}]}}
- {audience: landed, when: {event: landed, within: 1d}}`
)

// BenchmarkPopulation identifies b.N users, each with three traits and one membership, on one
// server with two nodes. It stops early when the three processes reach -population.memory. It
// reports memory, disk and the latency of a returning user. It then kills a node, and then the
// server and the other node. After each kill it reports the time until every partition decides
// again, and until all members are listed.
func BenchmarkPopulation(b *testing.B) {
	binary := buildUsher(b)
	b.Setenv("GOMEMLIMIT", fmt.Sprint(*populationMemory*700_000)) // the server's share, in bytes
	p := &population{binary: binary, copies: b.TempDir(), cluster: servers.Start(b, servers.Config{})}
	p.client = p.cluster.Connect(b, "usher", nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
	first, second := p.serve(b, "first"), p.serve(b, "second")
	awaitCluster(b, p.client, func(s *clusterStatus) error { return s.shared(2) })

	b.ResetTimer()
	server := p.cluster.Server(0)
	var serverMB, nodesMB float64
	for p.users < b.N && serverMB+nodesMB < float64(*populationMemory) {
		p.grow(b, min(populationStep, b.N-p.users))
		serverMB, nodesMB = residentMB(b, server.Pid()), residentMB(b, first.Cmd.Process.Pid)+residentMB(b, second.Cmd.Process.Pid)
		if p.users%(5*populationStep) == 0 {
			fmt.Fprintf(os.Stderr, "%d users after %.0f s: server %.0f MB, nodes %.0f MB\n", p.users, b.Elapsed().Seconds(), serverMB, nodesMB)
		}
	}
	b.StopTimer()
	report := func(value float64, unit string) {
		fmt.Fprintf(os.Stderr, "%.1f %s\n", value, unit) // at once, in case a later step fails
		b.ReportMetric(value, unit)
	}
	report(float64(p.users), "users")
	report(serverMB, "server-MB")
	report(nodesMB, "nodes-MB")
	for unit, pattern := range map[string]string{"log-disk-MB": "LOG_*", "transitions-disk-MB": "TRANSITIONS", "disk-MB": "*"} {
		report(streamsMB(b, server.Store, pattern), unit)
	}
	returning, fresh := p.firstEvents(b)
	report(returning, "returning-p99-ms")
	report(fresh, "new-p99-ms")

	killed := time.Now()
	first.Kill(b)
	report(p.awaitDecisions(b, killed), "failover-s")
	report(p.awaitMembers(b, killed), "failover-members-s")

	second.Kill(b)
	server.Kill()
	killed = time.Now()
	server.Start()
	second = p.serve(b, "second")
	report(p.awaitDecisions(b, killed), "restart-s")
	report(p.awaitMembers(b, killed), "restart-members-s")
	report(residentMB(b, server.Pid()), "restarted-server-MB")
	report(residentMB(b, second.Cmd.Process.Pid), "restarted-node-MB")
	second.Kill(b)
	server.Kill()
}

// population is an installation with a growing number of known users.
type population struct {
	binary  string
	copies  string // holds a local copy for each node name
	cluster *servers.Cluster
	client  *nats.Conn
	users   int
	probed  int // users below this number have been used as probes
}

func populationUser(i int) string { return fmt.Sprintf("user-%011d", i) }

func (p *population) serve(b *testing.B, name string) *program.Program {
	b.Helper()
	file := filepath.Join(b.TempDir(), "population.yaml")
	testutil.Must(b, os.WriteFile(file, []byte(populationAudiences), 0o600))
	// A saturated machine must not cost a node its lease. A killed node is noticed without one.
	// Sessions outlast the run: every user has a deadline, but millions do not fire during a measurement.
	return program.StartNode(b, program.NodeConfig{
		Binary: p.binary, NATS: p.cluster.URL(), Timeout: awaitMax,
		Env: append(os.Environ(), fmt.Sprint("GOMEMLIMIT=", *populationMemory*150_000)),
		Flags: []string{
			"--name", name, "--lease", "10s", "--sessions-max", "100000", "--session-timeout", "6h",
			"--wait", awaitMax.String(), "--audiences", file, "--local-copy", filepath.Join(p.copies, name),
		},
	}).Program
}

// grow identifies n more users and waits until they are members.
func (p *population) grow(b *testing.B, n int) {
	b.Helper()
	events := make([]workload.Event, n)
	for i := range events {
		id := populationUser(p.users + i)
		events[i] = workload.Event{Subject: "events." + id, Payload: fmt.Appendf(nil,
			`{"type":"identify","userId":%q,"messageId":"m-%[1]s","traits":{"plan":"pro","email":"%[1]s@example.com","orders":%d}}`, id, i%50)}
	}
	publishAll(b, p.client, events)
	p.users += n
	p.awaitMembers(b, time.Now())
}

// awaitMembers returns the seconds from start until every user is counted as a member.
func (p *population) awaitMembers(b *testing.B, start time.Time) float64 {
	b.Helper()
	return retry(b, start, func() error {
		m, err := p.client.Request("usher.members", []byte(`{"audience":"customers","limit":-1}`), 5*time.Second)
		if err != nil {
			return err
		}
		var page struct{ Count int }
		if json.Unmarshal(m.Data, &page) != nil || page.Count != p.users {
			return fmt.Errorf("want %d members: %s", p.users, m.Data)
		}
		return nil
	})
}

// awaitDecisions returns the seconds from start until a stored user of each partition is evaluated.
func (p *population) awaitDecisions(b *testing.B, start time.Time) float64 {
	b.Helper()
	byPartition := map[int]string{}
	for ; p.probed < p.users/2 && len(byPartition) < partitions; p.probed++ {
		id := populationUser(p.probed)
		byPartition[subject.Partition(subject.Token(id), partitions)] = id
	}
	p.probe(b, "probed", slices.Collect(maps.Values(byPartition)))
	return time.Since(start).Seconds()
}

// populationProbes is how many first events of each kind are timed. They take long enough for the users to be saved.
const populationProbes = 4500

// firstEvents returns the p99, in milliseconds, from the first event to its transition: for new visitors, and then for
// stored users, who are far apart. It sends up to 100 a second, each after the previous transition.
func (p *population) firstEvents(b *testing.B) (returning, fresh float64) {
	b.Helper()
	if p.users >= populationStep {
		p.awaitSaved(b)
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	p99 := func(audience, prefix string) float64 {
		var took []time.Duration
		for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(p.users - p.users/2)[:min(p.users-p.users/2, populationProbes)] {
			<-tick.C
			began := time.Now()
			p.probe(b, audience, []string{prefix + populationUser(p.users/2+i)})
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		return workload.Percentile(took, 99).Seconds() * 1000
	}
	fresh = p99("landed", "new-")
	return p99("probed", ""), fresh
}

// awaitSaved waits until the messages that have been read are saved. Deadlines may add others meanwhile.
func (p *population) awaitSaved(b *testing.B) {
	b.Helper()
	read := map[int]uint64{}
	awaitCluster(b, p.client, func(s *clusterStatus) (err error) {
		for i, now := range s.Partitions {
			if read[i] == 0 {
				read[i] = now.Seq
			}
			if now.Checkpoint < read[i] {
				err = fmt.Errorf("partition %d is saved up to %d of %d", i, now.Checkpoint, read[i])
			}
		}
		return err
	})
}

// probe sends each user the event that has an audience's name, and waits until all have entered it.
func (p *population) probe(b *testing.B, audience string, ids []string) {
	b.Helper()
	entries, err := p.client.SubscribeSync("audiences." + audience + ".*")
	testutil.Must(b, err)
	defer func() { testutil.Must(b, entries.Unsubscribe()) }()
	for _, id := range ids {
		retry(b, time.Now(), func() error {
			_, err := p.client.Request("events."+id, fmt.Appendf(nil, `{"type":"track","event":%q,"userId":%q}`, audience, id), 5*time.Second)
			return err
		})
	}
	for range ids {
		_, err := entries.NextMsg(awaitMax)
		testutil.Must(b, err)
	}
}

// retry calls try until it succeeds, and returns the seconds since start.
func retry(b *testing.B, start time.Time, try func() error) float64 {
	b.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for err := try(); err != nil; err = try() {
		if time.Since(start) > 3*awaitMax {
			b.Fatal(err)
		}
		<-tick.C
	}
	return time.Since(start).Seconds()
}

func processStat(b *testing.B, pid int) procfs.ProcStat {
	b.Helper()
	process, err := procfs.NewProc(pid)
	testutil.Must(b, err)
	stat, err := process.Stat()
	testutil.Must(b, err)
	return stat
}

func residentMB(b *testing.B, pid int) float64 {
	b.Helper()
	return float64(processStat(b, pid).ResidentMemory()) / 1e6
}

// streamsMB is the size of the files of the streams whose names match pattern.
func streamsMB(b *testing.B, store, pattern string) float64 {
	b.Helper()
	files, err := fs.Glob(os.DirFS(store), "jetstream/*/streams/"+pattern+"/msgs/*")
	testutil.Must(b, err)
	var size int64
	for _, file := range files {
		if info, err := os.Stat(filepath.Join(store, file)); err == nil { // the server may have removed it
			size += info.Size()
		}
	}
	return float64(size) / 1e6
}
