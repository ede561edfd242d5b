package gateway_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
)

type discard struct{}

func (discard) Ingest(context.Context, []bus.Event) error { return nil }

// BenchmarkPageCall measures one recorded page call of Segment's browser SDK, without
// the network and the log.
func BenchmarkPageCall(b *testing.B) {
	page := recordings(b)["analytics-next-page"].Body
	parses, drops := fixedKey{ParseUserAgent: true}, fixedKey{DropCrawlers: true}
	for _, c := range []struct {
		name     string
		key      fixedKey
		distinct bool
	}{
		{"plain", fixedKey{}, false},
		{"known-user-agent", parses, false},
		{"new-user-agent", parses, true},
		{"crawler-check", drops, true},
	} {
		b.Run(c.name, func(b *testing.B) {
			g := newGateway(b, gateway.Config{Log: discard{}, Keys: c.key})
			send := func(body string) {
				w := httptest.NewRecorder()
				g.ServeHTTP(w, httptest.NewRequestWithContext(b.Context(), http.MethodPost, "/v1/p", strings.NewReader(body)))
				if w.Body.String() != "{\"success\":true}\n" {
					b.Fatalf("got %d %s", w.Code, w.Body)
				}
			}
			send(page)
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
