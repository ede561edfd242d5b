package gateway_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
)

// recorded is a request that a real SDK sent, with demo-write-key or, for Jitsu, demo-key.
type recorded struct {
	Method, Path string
	Headers      map[string]string
	Body         string
	BodyEncoding string // base64, or "" for text
}

// recordings returns the requests in testdata/requests by the names of their files.
func recordings(t testing.TB) map[string]recorded {
	t.Helper()
	names, err := filepath.Glob("testdata/requests/*.json")
	if err != nil || len(names) == 0 {
		t.Fatalf("no recorded requests: %v", err)
	}
	all := make(map[string]recorded)
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var r recorded
		if err := json.Unmarshal(text, &r); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if r.BodyEncoding == "base64" {
			body, err := base64.StdEncoding.DecodeString(r.Body)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			r.Body = string(body)
		}
		all[strings.TrimSuffix(filepath.Base(name), ".json")] = r
	}
	return all
}

// request rebuilds the HTTP request.
func (r *recorded) request(ctx context.Context) *http.Request {
	q := httptest.NewRequestWithContext(ctx, r.Method, r.Path, strings.NewReader(r.Body))
	for name, value := range r.Headers {
		q.Header.Set(name, value)
	}
	return q
}

// plain is the body decompressed.
func (r *recorded) plain(t *testing.T) string {
	t.Helper()
	if !strings.HasPrefix(r.Body, "\x1f\x8b") {
		return r.Body
	}
	z, err := gzip.NewReader(strings.NewReader(r.Body))
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// zipped compresses a body.
func zipped(body string) string {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, err := io.WriteString(z, body)
	if err := errors.Join(err, z.Close()); err != nil {
		panic(err) // writing to a buffer cannot fail
	}
	return b.String()
}

// store records the events that a gateway stores, or fails.
type store struct {
	events []bus.Event
	err    error
}

func (s *store) Ingest(_ context.Context, events []bus.Event) error {
	for _, e := range events {
		e.Payload = bytes.Clone(e.Payload)
		s.events = append(s.events, e)
	}
	return s.err
}

// stored returns the events as objects, and clears them.
func (s *store) stored(t *testing.T) []map[string]any {
	t.Helper()
	all := make([]map[string]any, len(s.events))
	for i, e := range s.events {
		if err := json.Unmarshal(e.Payload, &all[i]); err != nil {
			t.Errorf("%s: %v", e.Payload, err)
		}
	}
	s.events = nil
	return all
}

func newGateway(t testing.TB, cfg gateway.Config) *gateway.Gateway {
	t.Helper()
	g, err := gateway.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// oneKey accepts one key, and fails to check the key "unknown".
type oneKey string

func (k oneKey) Check(_ context.Context, sent string) (gateway.Key, error) {
	switch sent {
	case string(k):
		return gateway.Key{Name: "one"}, nil
	case "unknown":
		return gateway.Key{}, errors.New("nobody can be asked")
	default:
		return gateway.Key{}, gateway.ErrKey
	}
}

// TestRecordedRequests checks that each event that the SDKs sent is stored completely, under its user's key.
func TestRecordedRequests(t *testing.T) {
	t.Parallel()
	log := &store{}
	for name, r := range recordings(t) {
		key := "demo-write-key"
		if strings.HasPrefix(name, "jitsu") {
			key = "demo-key"
		}
		g := newGateway(t, gateway.Config{Log: log, Keys: oneKey(key)})
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r.request(t.Context()))
		if r.Method == http.MethodOptions {
			if w.Code != http.StatusNoContent {
				t.Errorf("%s: got %d", name, w.Code)
			}
			continue
		}
		if w.Code != http.StatusOK || strings.Contains(w.Body.String(), "rejected") {
			t.Errorf("%s: got %d %s", name, w.Code, w.Body)
		}
		if strings.HasSuffix(name, "metrics") || r.Method == http.MethodGet {
			if len(log.events) != 0 {
				t.Errorf("%s is no event, and is stored", name)
			}
			continue
		}
		compareStored(t, name, r.plain(t), log)
	}
}

// compareStored checks that a request's events were stored without losing a field.
func compareStored(t *testing.T, name, body string, log *store) {
	t.Helper()
	var batch struct{ Batch []map[string]any }
	if err := json.Unmarshal([]byte(body), &batch); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if batch.Batch == nil {
		batch.Batch = make([]map[string]any, 1)
		if err := json.Unmarshal([]byte(body), &batch.Batch[0]); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	keys := slices.Clone(log.events)
	events := log.stored(t)
	if len(events) != len(batch.Batch) {
		t.Fatalf("%s: %d events are stored, want %d", name, len(events), len(batch.Batch))
	}
	for i, sent := range batch.Batch {
		person, _ := sent["userId"].(string)
		if person == "" {
			person, _ = sent["anonymousId"].(string)
		}
		if string(keys[i].Key) != person {
			t.Errorf("%s: event %d is stored at %q, want %q", name, i, keys[i].Key, person)
		}
		for _, member := range []string{"type", "event", "userId", "anonymousId", "messageId", "previousId", "groupId", "properties", "traits"} {
			was, _ := json.Marshal(sent[member])
			is, _ := json.Marshal(events[i][member])
			if string(was) != "null" && string(was) != `""` && string(is) != string(was) {
				t.Errorf("%s: event %d has %s %s, want %s", name, i, member, is, was)
			}
		}
		if _, ok := events[i]["timestamp"]; !ok {
			t.Errorf("%s: event %d has no time, only %v", name, i, slices.Collect(maps.Keys(events[i])))
		}
	}
}
