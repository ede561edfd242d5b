package feed_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/server/feed"
	"github.com/usher-audiences/usher/ushertest"
)

// BenchmarkClickToAttribute measures the time from sending an event to the gateway until the
// visitor's stream has the changed attribute.
func BenchmarkClickToAttribute(b *testing.B) {
	i := ushertest.Start(b)
	i.Apply(recent + public)
	nc, err := nats.Connect(i.URL)
	if err != nil {
		b.Fatal(err)
	}
	defer nc.Close()
	f, err := feed.New(feed.Config{Conn: nc})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	g, err := gateway.New(gateway.Config{Log: i.Node.Conn()})
	if err != nil {
		b.Fatal(err)
	}
	g.Handle("GET /v1/me/stream", func(w http.ResponseWriter, r *http.Request, _ gateway.Key) {
		f.ServeStream(w, r, feed.Site{Secret: secret})
	})
	web := httptest.NewServer(g)
	defer web.Close()
	token, err := usher.SignVisitor(secret, somebody, time.Now().Add(time.Hour))
	if err != nil {
		b.Fatal(err)
	}
	stream, err := web.Client().Get(web.URL + "/v1/me/stream?token=" + token)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = stream.Body.Close() }()
	lines := bufio.NewScanner(stream.Body)
	await := func(text string) {
		for lines.Scan() {
			if strings.Contains(lines.Text(), text) {
				return
			}
		}
		b.Fatalf("the stream ended before %s: %v", text, lines.Err())
	}
	await(`{"attributes":{}}`)
	var took []time.Duration
	for b.Loop() {
		event := fmt.Sprintf(`{"event": "Viewed", "anonymousId": %q, "properties": {"id": "p%d"}}`, somebody, len(took))
		start := time.Now()
		response, err := web.Client().Post(web.URL+"/v1/track?writeKey=any", "text/plain", strings.NewReader(event))
		if err != nil {
			b.Fatal(err)
		}
		err = json.NewDecoder(response.Body).Decode(new(any))
		if _ = response.Body.Close(); err != nil || response.StatusCode != http.StatusOK {
			b.Fatalf("got status %d: %v", response.StatusCode, err)
		}
		await(fmt.Sprintf(`["p%d"`, len(took)))
		took = append(took, time.Since(start))
	}
	slices.Sort(took)
	b.ReportMetric(took[len(took)/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms")
}
