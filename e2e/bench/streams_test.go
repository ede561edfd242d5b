package bench_test

import (
	"bufio"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// BenchmarkStreams opens as many streams as -benchtime says, each of a visitor of
// its own, on a gateway that is a process of its own:
//
//	go test ./e2e/bench -run '^$' -bench Streams -benchtime 10000x
//
// B/stream is the growth of the gateway's resident memory. ms/all is the time from publishing the first of
// the transitions, one per visitor, until the last browser has its own. It covers the server, the gateway and
// the browsers, in separate processes, but not evaluation. cpu-ms is the CPU time of the gateway and of the
// browsers meanwhile, which share the machine.
func BenchmarkStreams(b *testing.B) {
	binary := buildUsher(b)
	server := program.StartNode(b, program.NodeConfig{Binary: binary, Data: b.TempDir()}).NATS
	conn, err := bus.Connect(b.Context(), bus.Config{URL: server})
	testutil.Must(b, err)
	defer conn.Close()
	site := &bus.WriteKey{Name: "site", Public: true}
	key, err := conn.WriteKeys().Create(b.Context(), site)
	testutil.Must(b, err)
	gateway := program.Start(b, exec.Command(binary, "gateway", "--nats", server, "--listen", "127.0.0.1:0"))
	address := strings.TrimPrefix(gateway.Await(b, gateway.Err, `events +(\S+)`)[1], "http://")
	open := func(n int) *browser { return openStream(b, address, key, site.Secret, visitor(n)) }
	open(b.N) // excludes one-time costs from the measurement
	before := gateway.Resident(b)

	browsers := make([]*browser, b.N)
	var opening sync.WaitGroup
	for from := range 16 {
		opening.Go(func() {
			for n := from; n < b.N; n += 16 {
				browsers[n] = open(n)
			}
		})
	}
	opening.Wait()
	grown := gateway.Resident(b) - before

	var hearing sync.WaitGroup
	for _, w := range browsers {
		hearing.Go(func() { w.await(b, "event: entered") })
	}
	messages := make([]*nats.Msg, b.N)
	for n := range messages {
		token, err := subject.Encode(string(visitor(n)))
		testutil.Must(b, err)
		m := nats.NewMsg(subject.Audience("all", token))
		m.Header.Set("Nats-Sequence", strconv.Itoa(1_000_000+n))
		entry := membership.Published{N: 1, Transition: membership.Transition{Kind: membership.Entered, Audience: "all", Key: visitor(n), UserID: string(visitor(n))}}
		m.Data, err = entry.MarshalJSON()
		testutil.Must(b, err)
		messages[n] = m
	}
	own, its := processorTime(b), gateway.CPU(b)
	b.ResetTimer()
	for _, m := range messages {
		testutil.Must(b, conn.NATS().PublishMsg(m))
	}
	testutil.Must(b, conn.NATS().Flush())
	hearing.Wait()
	b.StopTimer()
	b.ReportMetric(float64((processorTime(b) - own).Milliseconds()), "browsers-cpu-ms")
	b.ReportMetric(float64((gateway.CPU(b) - its).Milliseconds()), "gateway-cpu-ms")
	b.ReportMetric(float64(grown)/float64(b.N), "B/stream")
	b.ReportMetric(float64(b.Elapsed().Microseconds())/1000, "ms/all")
	b.ReportMetric(0, "ns/op")
}

func visitor(n int) usher.UserKey { return usher.UserKey("visitor-" + strconv.Itoa(n)) }

// browser is one client of the stream.
type browser struct {
	connection net.Conn
	lines      *bufio.Reader
}

func openStream(b *testing.B, address, key, secret string, visitor usher.UserKey) *browser {
	token, err := usher.SignVisitor(secret, visitor, time.Now().Add(time.Hour))
	if err != nil {
		b.Error(err)
		return nil
	}
	c, err := net.Dial("tcp", address)
	if err != nil {
		b.Error(err)
		return nil
	}
	b.Cleanup(func() { _ = c.Close() })
	w := &browser{c, bufio.NewReaderSize(c, 512)}
	_, err = fmt.Fprintf(c, "GET /v1/me/stream?writeKey=%s&token=%s HTTP/1.1\r\nHost: usher\r\nOrigin: https://shop.example\r\n"+
		"User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/145.0.0.0 Safari/537.36\r\nAccept: text/event-stream\r\n\r\n", key, token)
	if err != nil {
		b.Error(err)
		return nil
	}
	w.await(b, "event: memberships")
	return w
}

// await reads until a line has a prefix.
func (w *browser) await(b *testing.B, begins string) {
	for {
		line, err := w.lines.ReadString('\n')
		if err != nil {
			b.Errorf("no %s: %v", begins, err)
			return
		}
		if strings.HasPrefix(line, begins) {
			return
		}
	}
}
