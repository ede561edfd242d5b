package gateway_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/rules"
)

// FuzzFileReadsLikeGateway: a line of a recording decodes to the event that the
// gateway would have stored, or is rejected by both.
func FuzzFileReadsLikeGateway(f *testing.F) {
	const at = `"timestamp": "2026-01-02T03:04:05Z"`
	for _, members := range []string{
		`"type": "screen", "originalTimestamp": "2026-01-02T03:04:05Z", "properties": {"name": "Cart"}`,
		`"type": "screen", "properties": {"name": "Cart"}, ` + at,
		`"type": "page", "name": "", "properties": {"name": "Plans", "path": "/pricing"}, ` + at,
		`"type": "page", "properties": {"path": "/pricing"}, ` + at,
		`"type": "", "event": "E", ` + at,
		`"type": "identify", "traits": null, "context": {"traits": {"plan": "pro"}}, ` + at,
		`"type": "identify", "userId": "undefined", "anonymousId": "a", ` + at,
		`"event": "E", "timestamp": "` + inDigits('\u0660', "2026-01-02T03:04:05Z") + `"`,
		`"event": "E", "timestamp": "", "originalTimestamp": 1767323045000`,
		`"event": "E", "timestamp": "yesterday"`,
		`"event": "E", "properties": {"n": NaN}`,
		`"event": "E", "integrations": "` + strings.Repeat("x", rules.EventMax) + `", ` + at,
	} {
		f.Add(`{"userId": "u", "messageId": "m", ` + members + `}`)
	}
	set, err := rules.Compile(0, nil)
	if err != nil {
		f.Fatal(err)
	}
	describe := func(ev *rules.Event) string {
		if ev == nil {
			return "rejected"
		}
		return fmt.Sprint(ev.Call, ev.Key, "|", ev.Name, "|", ev.AnonymousID, "|", ev.Timestamp, ev.Traits)
	}
	f.Fuzz(func(t *testing.T, line string) {
		// Excluded: fields that only a request has, log envelopes, and escaped member names.
		for _, other := range []string{"sentAt", "batch", "kind", "body", `\`} {
			if strings.Contains(line, other) {
				return
			}
		}
		log := &store{}
		w := post(t, newGateway(t, gateway.Config{Log: log}), "/v1/batch", line)
		if w.Code != http.StatusOK || !strings.HasPrefix(line, "{") {
			return
		}
		var stored, recorded dryrun.Decoded
		stored.Decode(set, dryrun.Message{Kind: rules.EventInput, Body: log.events[0].Payload})
		recorded.DecodeLine(set, line, 1)
		if got, want := describe(recorded.Event()), describe(stored.Event()); got != want {
			t.Errorf("%.300s: the file gives %s, the gateway %s", line, got, want)
		}
		if m, _ := dryrun.ReadLine([]byte(line), set.Placeholders()); json.Valid([]byte(line)) && !json.Valid(m.Body) {
			t.Errorf("%.300s became %.300s", line, m.Body)
		}
	})
}
