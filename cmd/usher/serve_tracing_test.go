package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	spans "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	usher "github.com/usher-audiences/usher"

	"github.com/usher-audiences/usher/internal/testutil"
)

// collectorForTest keeps the spans that it receives by OTLP over HTTP.
type collectorForTest struct {
	*httptest.Server
	mu       sync.Mutex
	resource map[string]string
	spans    []*spans.Span
}

func newCollector(t *testing.T) *collectorForTest {
	t.Helper()
	c := &collectorForTest{resource: map[string]string{}}
	c.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.URL.Path != "/v1/traces" {
			t.Errorf("the collector is asked %s %s, want POST /v1/traces", r.Method, r.URL.Path)
		}
		if err := c.take(r); err != nil {
			t.Errorf("what the collector is sent: %v", err)
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		answer, _ := proto.Marshal(&collector.ExportTraceServiceResponse{})
		w.Header().Set("Content-Type", "application/x-protobuf")
		w.Write(answer)
	}))
	t.Cleanup(c.Close)
	return c
}

func (c *collectorForTest) take(r *http.Request) error {
	body := io.Reader(r.Body)
	if r.Header.Get("Content-Encoding") == "gzip" {
		unzipped, err := gzip.NewReader(body)
		if err != nil {
			return err
		}
		body = unzipped
	}
	data, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	var request collector.ExportTraceServiceRequest
	if err := proto.Unmarshal(data, &request); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range request.ResourceSpans {
		for k, v := range attributes(resource.Resource.Attributes) {
			c.resource[k] = v
		}
		for _, scope := range resource.ScopeSpans {
			c.spans = append(c.spans, scope.Spans...)
		}
	}
	return nil
}

func attributes(all []*common.KeyValue) map[string]string {
	found := map[string]string{}
	for _, a := range all {
		switch v := a.Value.Value.(type) {
		case *common.AnyValue_StringValue:
			found[a.Key] = v.StringValue
		case *common.AnyValue_IntValue:
			found[a.Key] = strconv.FormatInt(v.IntValue, 10)
		case *common.AnyValue_BoolValue:
			found[a.Key] = strconv.FormatBool(v.BoolValue)
		}
	}
	return found
}

const (
	producersTrace = "4bf92f3577b34da6a3ce929d0e0e4736"
	producersSpan  = "00f067aa0ba902b7"
)

// producing is a context with the span of a producer, sampled or not.
func producing(t *testing.T, flags string) context.Context {
	t.Helper()
	return propagation.TraceContext{}.Extract(t.Context(),
		propagation.MapCarrier{"traceparent": "00-" + producersTrace + "-" + producersSpan + "-" + flags})
}

// TestTraceFromProducerToConsumer follows one trace: a producer begins it, a
// node continues it with spans that a collector receives, and a consumer gets
// it with the transition.
func TestTraceFromProducerToConsumer(t *testing.T) {
	t.Parallel()
	c := newCollector(t)
	began := time.Now()
	i := serveForTest(t, "--otlp-endpoint", c.URL)
	mustRun(t, "apply", write(t, "viewers.yaml", viewers(3)), "--nats", i.url)
	client, err := usher.Connect(i.url, usher.WithPropagator(propagation.TraceContext{}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	watcher, err := client.Watch(t.Context(), usher.AllAudiences)
	if err != nil {
		t.Fatal(err)
	}
	view := usher.Event{Event: "Product Viewed", UserID: "secret-user"}
	// Only the last is sampled, and makes a viewer.
	for _, ctx := range []context.Context{t.Context(), producing(t, "00"), producing(t, "01")} {
		if err := client.Publish(ctx, view); err != nil {
			t.Fatal(err)
		}
	}
	now := continued(t, watcher)
	members, err := client.Members(t.Context(), "viewers")
	if err != nil || len(members) != 1 {
		t.Fatalf("members: got %d, %v, want 1", len(members), err)
	}
	if later := trace.SpanContextFromContext(members[0].Context(t.Context())); later.SpanID() != now.SpanID() {
		t.Errorf("the stored transition continues %v, want %v as the one that was watched", later, now)
	}

	// The node exports its queued spans before it ends.
	i.cancel(&interruption{syscall.SIGTERM})
	if code := i.end(t); code != exitOK {
		t.Errorf("serve: exit code %d, want 0\n%s", code, i.err)
	}
	c.checkWay(t, now, began)
	if got := c.resource["service.name"]; got != "usher" {
		t.Errorf("service.name is %q, want usher", got)
	}
}

// continued returns the span that the next transition continues.
func continued(t *testing.T, w *usher.Watcher) trace.SpanContext {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	tr, err := w.Next(ctx)
	if err != nil {
		t.Fatal(err)
	}
	span := trace.SpanContextFromContext(tr.Context(ctx))
	if span.TraceID().String() != producersTrace || !span.IsSampled() {
		t.Fatalf("the transition continues %v, want trace %s, sampled", span, producersTrace)
	}
	return span
}

// checkWay checks the three spans of one event. Consumers continue the last.
func (c *collectorForTest) checkWay(t *testing.T, last trace.SpanContext, began time.Time) {
	t.Helper()
	read, step, publish := c.one(t, "usher read"), c.one(t, "usher step"), c.one(t, "usher publish")
	if got := hex.EncodeToString(read.ParentSpanId); got != producersSpan {
		t.Errorf("the parent of read is %s, want the producer's span %s", got, producersSpan)
	}
	for _, s := range []*spans.Span{step, publish} {
		if !bytes.Equal(s.ParentSpanId, read.SpanId) {
			t.Errorf("the parent of %s is %x, want %x of read", s.Name, s.ParentSpanId, read.SpanId)
		}
	}
	if got := hex.EncodeToString(publish.SpanId); got != last.SpanID().String() {
		t.Errorf("the span of publish is %s, the transition continues %s", got, last.SpanID())
	}
	want := map[*spans.Span]string{
		read: "messaging.system=nats usher.message=events usher.partition=1 usher.seq=*",
		step: "usher.partition=1 usher.seq=* usher.skipped=false usher.transitions=1",
		publish: "messaging.system=nats usher.audience=viewers usher.n=1 usher.outcome=stored usher.partition=1 " +
			"usher.position=* usher.transition=entered",
	}
	for s, want := range want {
		if got := describeAttributes(s); got != want {
			t.Errorf("attributes of %s:\n got %s\nwant %s", s.Name, got, want)
		}
		if strings.Contains(s.String(), "secret") {
			t.Errorf("%s names the user: %s", s.Name, s)
		}
	}
	// They follow each other: stored and read, stepped, published.
	times := []uint64{
		uint64(began.UnixNano()), read.StartTimeUnixNano, read.EndTimeUnixNano, step.StartTimeUnixNano, step.EndTimeUnixNano,
		publish.StartTimeUnixNano, publish.EndTimeUnixNano, uint64(time.Now().UnixNano()),
	}
	if !slices.IsSorted(times) {
		t.Errorf("the spans are not one after another: %v", times)
	}
}

// one returns the only span of a name.
func (c *collectorForTest) one(t *testing.T, name string) *spans.Span {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	var found []*spans.Span
	for _, s := range c.spans {
		if s.Name == name {
			found = append(found, s)
		}
	}
	if len(found) != 1 {
		t.Fatalf("the collector has %d spans %q, want 1, of the one event that is sampled:\n%v", len(found), name, c.spans)
	}
	return found[0]
}

// describeAttributes writes a span's attributes in order of name, those that
// differ from run to run as *.
func describeAttributes(s *spans.Span) string {
	var words []string
	for k, v := range attributes(s.Attributes) {
		if k == "usher.seq" || k == "usher.position" {
			v = "*"
		}
		words = append(words, k+"="+v)
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

// TestTracingFlags: invalid and ineffective settings are refused.
func TestTracingFlags(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name  string
		flags tracingFlags
		env   map[string]string
		want  bool
		err   string // part of it
	}{
		{name: "by default"},
		{name: "by flag", flags: tracingFlags{endpoint: "http://127.0.0.1:4318"}, want: true},
		{name: "by environment", env: map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "http://c:4318"}, want: true},
		{name: "by environment, for traces", env: map[string]string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "http://c:4318/v1/traces"}, want: true},
		{name: "exporter none", env: map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "http://c:4318", "OTEL_TRACES_EXPORTER": "none"}},
		{name: "disabled", flags: tracingFlags{endpoint: "http://c:4318"}, env: map[string]string{"OTEL_SDK_DISABLED": "true"}},
		{name: "no URL", flags: tracingFlags{endpoint: "127.0.0.1:4318"}, err: "--otlp-endpoint", want: true},
		{name: "grpc", env: map[string]string{"OTEL_EXPORTER_OTLP_ENDPOINT": "http://c:4317", "OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}, err: "http/protobuf", want: true},
		{name: "grpc, and none", env: map[string]string{"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}},
		{name: "keys of nothing", flags: tracingFlags{keys: true}, err: "--otlp-keys"},
	} {
		term := &terminal{env: func(name string) (string, bool) { v, ok := tt.env[name]; return v, ok }}
		err := tt.flags.check(term)
		if (err != nil) != (tt.err != "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: got error %v, want %q", tt.name, err, tt.err)
		}
		if got := tt.flags.wanted(term); got != tt.want {
			t.Errorf("%s: traces are wanted: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
