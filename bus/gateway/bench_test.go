package gateway_test

import (
	"context"
	"io"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/control"
)

type discard struct{}

func (discard) Ingest(context.Context, []bus.Event) error { return nil }

// defaultKey is a public key as usher keys create makes it.
func defaultKey() fixedKey { return fixedKey(*control.KeyDefaults(level.Newest, true)) }

// pageCaller returns a recorded page call of Segment's browser SDK, and a function that sends a body with that call's
// headers to a gateway without a network and a log. The gateway has already seen the call's user agent.
func pageCaller(tb testing.TB, key fixedKey) (page string, send func(body string)) {
	tb.Helper()
	call := recordings(tb)["analytics-next-page"]
	g := newGateway(tb, gateway.Config{Log: discard{}, Keys: key})
	r := call.request(tb.Context())
	send = func(body string) {
		r.Body = io.NopCloser(strings.NewReader(body))
		r.ContentLength = int64(len(body))
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		if w.Body.String() != "{\"success\":true}\n" {
			tb.Fatalf("got %d %s", w.Code, w.Body)
		}
	}
	send(call.Body)
	return call.Body, send
}

// Most events are page calls with the default key, so each new default option adds to the cost of nearly all events.
// The test is not parallel, because the allocations of the whole process count.
func TestDefaultKeyAllocatesLittleForAPageCall(t *testing.T) {
	const (
		allocationsMax = 95 // including those of the response's recorder
		optionsMax     = 10 // of those, for the default options
	)
	allocations := func(key fixedKey) float64 {
		page, send := pageCaller(t, key)
		return testing.AllocsPerRun(200, func() { send(page) })
	}
	got, plain := allocations(defaultKey()), allocations(fixedKey{Public: true})
	if got > allocationsMax {
		t.Errorf("got %.0f allocations, want at most %d", got, allocationsMax)
	}
	if got-plain > optionsMax {
		t.Errorf("got %.0f allocations, and %.0f without options; want at most %d more", got, plain, optionsMax)
	}
}

// BenchmarkPageCall measures one page call with a public key.
func BenchmarkPageCall(b *testing.B) {
	for _, c := range []struct {
		name     string
		key      fixedKey
		distinct bool
	}{
		{"plain", fixedKey{Public: true}, false},
		{"known-user-agent", defaultKey(), false},
		{"new-user-agent", defaultKey(), true},
		{"crawler-check", fixedKey{Public: true, DropCrawlers: true}, true},
	} {
		b.Run(c.name, func(b *testing.B) {
			page, send := pageCaller(b, c.key)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if c.distinct {
					send(strings.Replace(page, "Chrome/156.0.0", "Chrome/156.1."+strconv.Itoa(i), 1))
				} else {
					send(page)
				}
			}
		})
	}
}
