package gateway_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// storedCampaign sends one call, and returns its stored context.campaign and size.
func storedCampaign(t *testing.T, key fixedKey, path, body string) (campaign map[string]string, size int) {
	t.Helper()
	log := &store{}
	w := post(t, newGateway(t, gateway.Config{Log: log, Keys: key}), path, body)
	if len(log.events) != 1 || strings.Contains(w.Body.String(), "rejected") {
		t.Fatalf("%.200s: got %d events and %s, want one accepted event", body, len(log.events), w.Body)
	}
	var e struct {
		Context struct{ Campaign map[string]string }
	}
	testutil.Must(t, json.Unmarshal(log.events[0].Payload, &e))
	return e.Context.Campaign, len(log.events[0].Payload)
}

func TestCampaignComesFromThePageURL(t *testing.T) {
	t.Parallel()
	type campaign = map[string]string
	const page = `"page": {"url": "https://a.example/?utm_source=news"}`
	on := func(url string) string { return fmt.Sprintf(`"context": {"page": {"url": %q}}`, url) }
	news := campaign{"source": "news"}
	for _, c := range []struct {
		call, members string
		want          campaign
	}{
		{
			"page", on("/?utm_source=a&utm_medium=b&utm_campaign=c&utm_term=d&utm_content=e&utm_id=f"),
			campaign{"source": "a", "medium": "b", "name": "c", "term": "d", "content": "e"},
		},
		{"track", `"context": {` + page + `}`, news},
		{"identify", `"context": {` + page + `}`, news},
		{"page", `"properties": {"url": "/?utm_source=news"}`, news},
		{"page", `"properties": {"url": "/", "search": "?utm_source=news"}`, news},
		{"track", `"context": {"page": {"url": "/", "search": "utm_source=news"}}`, news},
		{"page", `"properties": {"url": "/?utm_source=own"}, "context": {` + page + `}`, campaign{"source": "own"}},
		{"track", `"properties": {"url": "/?utm_source=link"}`, nil},
		{"page", `"context": {"page": {"url": "/", "referrer": "/?utm_source=news"}}`, nil},

		{"page", `"context": {"campaign": {"medium": "own"}, ` + page + `}`, campaign{"medium": "own"}},
		{"page", `"context": {"campaign": { }, ` + page + `}`, news},
		{"page", `"context": {"campaign": null, ` + page + `}`, news},

		{"page", on("https://a.example/50%-off?utm_source=50%+off%21#%"), campaign{"source": "50% off!"}},
		{"page", on("/?utm%5Fsource=news&utm_source=b&utm_medium=&utm_term"), news},
		{"page", on("/?utm_source=%FF%22"), campaign{"source": "\ufffd\""}},
		{"page", on("/#/cart?utm_source=news"), nil},
		{"page", on("/utm_source=news"), nil},
		{"page", `"context": {"page": "/?utm_source=news"}`, nil},
	} {
		call := fmt.Sprintf(`{"type": %q, "event": "E", "anonymousId": "a", %s}`, c.call, c.members)
		for path, body := range map[string]string{"/v1/" + c.call: call, "/api/s/" + c.call: call, "/v1/batch": `{"batch": [` + call + `]}`} {
			if got, _ := storedCampaign(t, fixedKey{Public: true}, path, body); !maps.Equal(got, c.want) {
				t.Errorf("%s %s: got %v, want %v", path, body, got, c.want)
			}
		}
	}
	batch := `{"context": {` + page + `}, "batch": [{"event": "E", "anonymousId": "a"}]}`
	if got, _ := storedCampaign(t, fixedKey{Public: true}, "/v1/batch", batch); !maps.Equal(got, news) {
		t.Errorf("a batch's context: got %v, want %v", got, news)
	}
	if got, _ := storedCampaign(t, fixedKey{}, "/v1/batch", batch); got != nil {
		t.Errorf("a server's call: got %v, want no campaign", got)
	}
}

func TestCampaignNeverMakesAnEventTooLarge(t *testing.T) {
	t.Parallel()
	send := func(padding int) (map[string]string, int) {
		const call = `{"event": "E", "anonymousId": "a", "properties": {"p": %q}, "context": {"page": {"url": "/?utm_source=news"}}}`
		return storedCampaign(t, fixedKey{Public: true}, "/v1/track", fmt.Sprintf(call, strings.Repeat("x", padding)))
	}
	_, size := send(0)
	if got, _ := send(rules.EventMax - size); got["source"] != "news" {
		t.Errorf("at the limit: got %v, want the campaign", got)
	}
	if got, _ := send(rules.EventMax - size + 1); got != nil {
		t.Errorf("one byte more: got %v, want no campaign", got)
	}
}
