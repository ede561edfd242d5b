// Package conformance is the test suite that every preset passes, against a local
// server that stands for its vendor.
package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// Subject is a preset under test.
type Subject struct {
	New func(*preset.Config) (*outbound.Format, error)
	// Config uses the secret ${KEY}, and maps the formula data.?note into the payload.
	Config preset.Config
	// Secret returns the value of ${KEY}, given the server's URL.
	Secret func(server string) string
	// Vendor accepts that secret, and enforces the vendor's documented limits.
	Vendor http.HandlerFunc
	// StateOnly is set for a payload that holds only the membership, without the
	// transition's cause and position.
	StateOnly bool
}

// Note is the formula that a Subject's Config must map.
const Note = preset.Formula("data.?note")

// Run runs the suite.
func Run(t *testing.T, s Subject) {
	t.Helper()
	tests := map[string]func(*testing.T){
		"entries and exits": s.entriesAndExits, "full batches": s.fullBatches, "statuses": s.statuses,
		"mapped values": s.mappedValues, "echoed secrets": s.echoedSecrets, "bound hosts": s.boundHosts,
		"private addresses": s.privateAddresses, "concurrent writes": s.concurrentWrites, "no response": s.noResponse,
	}
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tests[name](t)
		})
	}
}

func entry(t *testing.T, key string, note any) *usher.Transition {
	t.Helper()
	return Transition(t, usher.Entered, key, map[string]any{"note": note})
}

func (s Subject) entriesAndExits(t *testing.T) {
	r := s.Start(t)
	entered := entry(t, "ann", "hello")
	first, again := r.Deliver(entered), r.Deliver(entered)
	if !bytes.Equal(first.Body, again.Body) {
		t.Errorf("a repeat differs:\n%s\n%s", first.Body, again.Body)
	}
	if preview := r.Preview(r.Items(entered)); preview.Body != string(first.Body) {
		t.Errorf("the preview is %s, but sent was %s", preview.Body, first.Body)
	}
	for _, call := range []Call{first, r.Deliver(Transition(t, usher.Exited, "ann", nil))} {
		whole := fmt.Sprint(call.Header, string(call.Body))
		if !s.StateOnly && (!strings.Contains(whole, Position) || !strings.Contains(whole, Cause)) {
			t.Errorf("no cause or position in %s", whole)
		}
	}
}

// fullBatches checks that the vendor accepts whatever Encode and Limits allow.
func (s Subject) fullBatches(t *testing.T) {
	r := s.Start(t)
	limits := r.Limits()
	for _, size := range []int{1, 3900, 4090, 31_500, 33_000, 99_000, 110_000} {
		transition := entry(t, "ann", strings.Repeat("<", size))
		item, err := r.Encode(transition.ID(), transition)
		if err != nil && size < 4000 {
			t.Fatalf("%d bytes: %v", size, err)
		} else if err != nil {
			continue
		}
		count := limits.Items
		if limits.Bytes > 0 {
			count = min(count, limits.Bytes/item.Size())
		}
		before := len(r.Calls())
		result, body := r.Test(t.Context(), slices.Repeat([]preset.Item{item}, count))
		if result.Outcome != preset.Delivered || len(result.Failed) > 0 || len(r.Calls()) != before+1 {
			t.Errorf("%d items of %d bytes: got %+v (%s) after %d requests", count, size, result, body, len(r.Calls())-before)
		}
	}
}

func (s Subject) statuses(t *testing.T) {
	r, other := s.Start(t), s.listen(t)
	for status, want := range map[int]preset.Outcome{
		400: preset.Rejected, 413: preset.Rejected, 422: preset.Rejected, 401: preset.Blocked, 403: preset.Blocked,
		301: preset.Blocked, 307: preset.Blocked, 408: preset.Retry, 500: preset.Retry, 503: preset.Retry, 429: preset.Throttled,
	} {
		r.Respond(status, "ann@example.com is invalid", "Retry-After", "7", "Location", other.URL)
		before := len(r.Calls())
		got := r.Send(entry(t, "ann", "hello"))
		if got.Outcome != want || got.Status != status || got.Err == nil || got.RetryAfter != 7*time.Second || len(r.Calls()) != before+1 {
			t.Fatalf("%d: got %+v after %d requests, want %s after one", status, got, len(r.Calls())-before, want)
		}
		if strings.Contains(got.Err.Error(), "ann@") {
			t.Errorf("%d: the error quotes the response: %v", status, got.Err)
		}
	}
	if len(other.Calls()) > 0 {
		t.Error("a redirect was followed")
	}
}

func (s Subject) mappedValues(t *testing.T) {
	r := s.Start(t)
	const hostile = "\"},\"admin\":true,\"x\":{\"\\ \r\nX-Injected: 1 ${KEY} {id} </script>\u2028é"
	decode := func(body []byte) (value any) {
		if err := json.Unmarshal(body, &value); err != nil {
			t.Fatalf("%v: %s", err, body)
		}
		return value
	}
	quoted, _ := json.Marshal(hostile) // a string always encodes
	plain := r.Deliver(entry(t, "ann", "placeholder"))
	want := bytes.Replace(plain.Body, []byte(`"placeholder"`), quoted, 1)
	got := r.Deliver(entry(t, "ann", hostile))
	if bytes.Equal(want, plain.Body) || !reflect.DeepEqual(decode(got.Body), decode(want)) || got.URI != plain.URI || len(got.Header) != len(plain.Header) {
		t.Errorf("got %s %s, want %s %s", got.URI, got.Body, plain.URI, want)
	}
}

func (s Subject) echoedSecrets(t *testing.T) {
	r := s.Start(t)
	secret := s.Secret(r.URL)
	sent := r.Deliver(entry(t, "ann", "hello")).Header
	hidden := []string{secret}
	for _, name := range []string{"Authorization", "Webhook-Signature"} {
		if words := strings.Fields(sent.Get(name)); len(words) > 0 {
			hidden = append(hidden, words[len(words)-1])
		}
	}
	r.Intercept(func(w http.ResponseWriter, in *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, "echo: ", in.Header, secret)
	})
	batch := r.Items(entry(t, "ann", "hello"))
	result, body := r.Test(t.Context(), batch)
	shown := fmt.Sprintf("%+v %s %+v %s", result, body, r.Preview(batch), batch[0].Body)
	if len(hidden) < 2 || !strings.Contains(body, "echo: ") || !strings.Contains(body, outbound.Redacted) {
		t.Fatalf("no secret was echoed: %s", body)
	}
	for _, value := range hidden {
		if strings.Contains(shown, value) {
			t.Errorf("%s is shown in %s", value, shown)
		}
	}
}

func (s Subject) boundHosts(t *testing.T) {
	r := s.listen(t)
	for name, policy := range map[string]outbound.Policy{
		"another port":   s.policy(t, r.URL, s.listen(t).URL),
		"another scheme": s.policy(t, r.URL, strings.TrimPrefix(r.URL, "http://")),
		"not allowed":    {Env: s.policy(t, r.URL, r.URL).Env, AllowPrivate: true},
	} {
		if _, err := s.open(t, r.URL, policy); !errors.Is(err, outbound.ErrSecret) {
			t.Errorf("%s: got %v, want ErrSecret", name, err)
		}
	}
}

func (s Subject) privateAddresses(t *testing.T) {
	r := s.listen(t)
	var err error
	if r.Sender, err = s.open(t, r.URL, outbound.Policy{Env: s.policy(t, r.URL, r.URL).Env, Trusted: true}); err != nil {
		t.Fatal(err)
	}
	if got := r.Send(entry(t, "ann", "hello")); got.Outcome != preset.Blocked || !errors.Is(got.Err, preset.ErrPrivate) || len(r.Calls()) > 0 {
		t.Errorf("got %+v after %d requests, want ErrPrivate after none", got, len(r.Calls()))
	}
}

func (s Subject) concurrentWrites(t *testing.T) {
	r := s.Start(t)
	var writers sync.WaitGroup
	for i := range 8 {
		transition := entry(t, fmt.Sprint("user-", i), i)
		writers.Go(func() {
			item, err := r.Encode(transition.ID(), transition)
			if err == nil {
				err = r.Write(t.Context(), []preset.Item{item}).Err
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
}

func (s Subject) noResponse(t *testing.T) {
	r := s.Start(t)
	batch := r.Items(entry(t, "ann", "hello"))
	r.Intercept(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	if got := r.Write(t.Context(), batch); got.Outcome != preset.Retry || got.Status != 0 || got.Err == nil {
		t.Errorf("a dropped connection: got %+v", got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r.Intercept(func(_ http.ResponseWriter, in *http.Request) {
		cancel()
		<-in.Context().Done()
	})
	if got := r.Write(ctx, batch); got.Outcome != preset.Retry || !errors.Is(got.Err, context.Canceled) {
		t.Errorf("a canceled request: got %+v", got)
	}
}
