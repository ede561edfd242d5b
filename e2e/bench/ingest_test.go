package bench_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
)

var (
	ingestUsher      = flag.String("ingest.usher", "", "usher binary to measure; by default this source is built")
	ingestFiles      = flag.String("ingest.files", "", "folder of its NATS configuration files, instead of deploy/nats")
	ingestOther      = flag.String("ingest.other", "", "usher binary to compare with")
	ingestOtherFiles = flag.String("ingest.other-files", "", "folder of that binary's NATS configuration files, instead of deploy/nats")
	ingestEmbedded   = flag.Bool("ingest.embedded", false, "use an embedded server instead of three servers with three replicas")
	ingestPartitions = flag.Int("ingest.partitions", 16, "number of partitions")
	ingestPhases     = flag.String("ingest.phases", "plain,gateway,replay,gateway@100",
		"phases in order: plain, gateway or replay sends b.N events at full speed; plain@RATE or gateway@RATE sends RATE events/s")
	ingestWarm       = flag.Int("ingest.warm", 0, "events to publish before the first phase")
	ingestPacedFor   = flag.Duration("ingest.paced", time.Second, "duration of a phase at a fixed rate")
	ingestBatch      = flag.Int("ingest.batch", 100, "events per gateway request")
	ingestProfile    = flag.String("ingest.profile", "", "folder for CPU profiles of the servers and the node")
	ingestProfileFor = flag.Duration("ingest.profile-for", 5*time.Second, "duration of each profile, from the start of its phase")
)

// BenchmarkIngest measures CPU per event, throughput and latency with every role in a process of its own, and compares
// two builds. Plain events are published from the producers' account. A phase ends when all its events are evaluated.
// Pass -benchtime Nx and -v.
func BenchmarkIngest(b *testing.B) {
	builds := []build{{"usher", *ingestUsher, *ingestFiles}}
	if *ingestUsher == "" {
		builds[0].binary = buildUsher(b)
	}
	if *ingestOther != "" {
		builds = append(builds, build{"other", *ingestOther, *ingestOtherFiles})
	}
	count := 0
	for b.Loop() { // only counts, so that the servers start once
		count++
	}
	phases := strings.Split(*ingestPhases, ",")
	results := make([][]ingestResult, len(phases))
	for _, of := range builds {
		in, load := install(b, of), workload.NewLoad(1, users)
		read := in.await(b, 0)
		publishAll(b, in.producer, load.Draw(*ingestWarm))
		in.await(b, read+uint64(*ingestWarm))
		for i, phase := range phases {
			results[i] = append(results[i], in.measure(b, phase, load, count))
			b.Log(comparison(phase, builds[:len(results[i])], results[i]))
		}
		in.stop(b)
	}
}

// ingestResult holds the figures of one phase by their labels.
type ingestResult map[string]float64

// measure runs one phase.
func (in *installation) measure(b *testing.B, phase string, load *workload.Load, count int) ingestResult {
	b.Helper()
	result, others := ingestResult{}, ingestResult{} // others: CPU seconds of processes that end within the phase
	var send func()
	addLatency := func() {}
	switch path, rate, paced := strings.Cut(phase, "@"); {
	case paced && (path == "plain" || path == "gateway"):
		p := in.pace(b, path, rate, load)
		send, count = func() { p.send(b) }, len(p.index)
		addLatency = func() { p.report(b, result) }
	case phase == "plain":
		events := load.Draw(count)
		send = func() { publishAll(b, in.producer, events) }
	case phase == "gateway":
		requests := requestBodies(load.Draw(count))
		send = func() { testutil.Must(b, workload.Publish(b.Context(), in.poster(b, senders), requests)) }
	case phase == "replay":
		file := eventFile(b, load.Draw(count))
		send = func() { others["producer"] = in.replay(b, file).Seconds() }
	default:
		b.Fatalf("unknown phase %q", phase)
	}
	read, writes := in.await(b, 0), in.snapshotWrites(b)
	defer in.profile(b, phase)()
	before, began := in.cpu(b), time.Now()
	busy, stolen, all := machineTime(b)
	send()
	in.await(b, read+uint64(count))
	result["events/s"] = float64(count) / time.Since(began).Seconds()
	busyNow, stolenNow, allNow := machineTime(b)
	for role, used := range in.cpu(b) {
		busy += used - before[role] + others[role]
		each := (used - before[role] + others[role]) * 1e6 / float64(count)
		result["CPU us/event, "+role] = each
		result["CPU us/event"] += each
	}
	if allNow > all { // figures of a disturbed machine are not comparable
		result["% CPU of other programs"] = 100 * max(0, busyNow-busy) / (allNow - all)
		result["% CPU taken by the host"] = 100 * (stolenNow - stolen) / (allNow - all)
	}
	result["snapshots/event"] = (in.snapshotWrites(b) - writes) / float64(count)
	addLatency()
	return result
}

// requestBodies returns one element per gateway request, whose payload is the body.
func requestBodies(events []workload.Event) []workload.Event {
	var bodies []workload.Event
	for some := range slices.Chunk(events, *ingestBatch) {
		bodies = append(bodies, workload.Event{Payload: fmt.Appendf(nil, `{"batch": [%s]}`, joinPayloads(some, ","))})
	}
	return bodies
}

func joinPayloads(events []workload.Event, separator string) []byte {
	payloads := make([][]byte, len(events))
	for i, e := range events {
		payloads[i] = e.Payload
	}
	return bytes.Join(payloads, []byte(separator))
}

// poster is a producer that sends each payload to the gateway as one request.
type poster struct {
	b       *testing.B
	url     string
	client  *http.Client
	slots   chan struct{}
	sending sync.WaitGroup
}

func (in *installation) poster(b *testing.B, requestsMax int) *poster {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: requestsMax}}
	return &poster{b: b, url: in.batchURL, client: client, slots: make(chan struct{}, requestsMax)}
}

func (p *poster) Send(_ context.Context, e workload.Event) error {
	p.slots <- struct{}{}
	p.sending.Go(func() {
		fetch(p.b, p.client, http.MethodPost, p.url, e.Payload)
		<-p.slots
	})
	return p.err()
}

func (p *poster) Flush(context.Context) error {
	p.sending.Wait()
	return p.err()
}

// err ends the phase after a failed request, because its events will never be evaluated.
func (p *poster) err() error {
	if !p.b.Failed() {
		return nil
	}
	p.sending.Wait()
	return errors.New("a gateway request failed")
}

func eventFile(b *testing.B, events []workload.Event) string {
	b.Helper()
	path := filepath.Join(b.TempDir(), "events.jsonl")
	testutil.Must(b, os.WriteFile(path, joinPayloads(events, "\n"), 0o600))
	return path
}

// replay runs usher replay and returns its CPU time.
func (in *installation) replay(b *testing.B, file string) time.Duration {
	b.Helper()
	p := program.Start(b, in.command("producer", "replay", file, "--speed", "max", "--strict"))
	p.Timeout = awaitMax
	if code := p.End(b); code != 0 {
		b.Fatalf("replay: exit code %d\n%s", code, p.Err)
	}
	return p.CPU(b)
}

// pacedPhase sends events at a fixed rate and times their transitions from when each was due.
type pacedPhase struct {
	name       string
	producer   workload.Producer
	messages   []workload.Event // events, or gateway requests
	rate       int              // of messages
	index      map[string]int   // of the message that carries an event, by messageId
	schedule   *workload.Schedule
	subscriber *nats.Conn
	received   *workload.Subscriber
}

func (in *installation) pace(b *testing.B, path, perSecond string, load *workload.Load) *pacedPhase {
	b.Helper()
	rate, err := strconv.Atoi(perSecond)
	if err != nil || rate < 1 || path == "gateway" && rate%*ingestBatch != 0 {
		b.Fatalf("rate %q must be a positive number, and for the gateway a multiple of -ingest.batch", perSecond)
	}
	events, group := load.Draw(int(float64(rate)*ingestPacedFor.Seconds())), 1
	p := &pacedPhase{name: in.name, messages: events, index: map[string]int{}, subscriber: in.connect(b, "subscriber")}
	if path == "gateway" {
		p.producer, p.messages, group = in.poster(b, 256), requestBodies(events), *ingestBatch
	} else {
		p.producer, err = workload.Plain(in.producer)
		testutil.Must(b, err)
	}
	p.rate = rate / group
	for i, e := range events {
		p.index[e.ID] = i / group
	}
	p.received, err = workload.Subscribe(p.subscriber)
	testutil.Must(b, err)
	// This request follows the subscription to the server that republishes the transitions.
	_, err = p.subscriber.Request("$JS.API.STREAM.INFO."+subject.StreamTransitions, nil, awaitMax)
	testutil.Must(b, err)
	return p
}

func (p *pacedPhase) send(b *testing.B) {
	b.Helper()
	var err error
	p.schedule, err = workload.Pace(b.Context(), p.producer, p.messages, p.rate)
	testutil.Must(b, err)
}

// report adds the latency to the result, and logs the slowest transition of each second.
func (p *pacedPhase) report(b *testing.B, result ingestResult) {
	b.Helper()
	testutil.Must(b, p.subscriber.Flush())
	p.subscriber.Close()
	arrivals, err := p.received.Arrivals()
	testutil.Must(b, err)
	var took []time.Duration
	slowest := make([]int64, *ingestPacedFor/time.Second+1)
	for _, a := range arrivals {
		if i, ok := p.index[a.EventID]; ok {
			d, second := a.At.Sub(p.schedule.Due(i)), i/p.rate
			took, slowest[second] = append(took, d), max(slowest[second], d.Milliseconds())
		}
	}
	if len(took) == 0 {
		b.Fatalf("no transition from %d events", len(p.index))
	}
	slices.Sort(took)
	for _, percent := range []int{50, 99} {
		result[fmt.Sprintf("latency ms, p%d", percent)] = float64(workload.Percentile(took, percent).Microseconds()) / 1000
	}
	b.Logf("%s: slowest transition of each second, ms: %v", p.name, slowest)
}

// comparison is a table of each build's figures and their ratio.
func comparison(phase string, builds []build, results []ingestResult) string {
	var out strings.Builder
	fmt.Fprintf(&out, "\n%-24s", phase)
	for _, of := range builds {
		fmt.Fprintf(&out, "%10s", of.name)
	}
	for _, what := range slices.Sorted(maps.Keys(results[0])) {
		fmt.Fprintf(&out, "\n%-24s", what)
		for _, r := range results {
			fmt.Fprintf(&out, "%10.2f", r[what])
		}
		if len(results) == 2 && results[1][what] > 0 {
			fmt.Fprintf(&out, "  ratio %.2f", results[0][what]/results[1][what])
		}
	}
	return out.String()
}
