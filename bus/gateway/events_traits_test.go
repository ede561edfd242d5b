package gateway_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus/gateway"
)

func TestServerOnlyTraitsAreDropped(t *testing.T) {
	t.Parallel()
	large := `"bio":"` + strings.Repeat("x", 40_000) + `"`
	for _, c := range []struct {
		lock, kind, sent string
		want             string // the stored traits, then the context
		count            int
	}{
		{"", "identify", `"traits":{"status":1}`, `{"status":1}`, 0},
		{"status", "identify", `"traits":{"statuses": 1, "a": {"status": 1}}`, `{"statuses": 1, "a": {"status": 1}}`, 0},
		{"status", "identify", `"traits":{"status":1,"n":1.50,"st\u0061tus":null,"status.x":1}`, `{"n":1.50}`, 2},
		{"plan_*", "group", `"groupId":"g","traits":{"plan":1,"plan_id":1}`, `{"plan":1}`, 1},
		{"a.b", "identify", `"traits":{"a.b":1,"a":{"b":{"c":1},"c":2}}`, `{"a":{"c":2}}`, 1},
		{"a.*", "identify", `"traits":{"a":[{"b":1},[{"c":1}],3]}`, `{"a":[{},[{}],3]}`, 2},
		{"status", "identify", `"context":{"traits":{"status":1,"n":1}}`, `{"n":1}{"traits":{"n":1}}`, 1},
		{"status", "identify", `"traits":{},"context":{"tr\u0061its":{"status":1}}`, `{}{"tr\u0061its":{}}`, 1},
		{"status", "identify", `"traits":{"status":1},"context":{"traits":{"news":false},"n":1}`, `{}{"n":1}`, 1},
		{"status", "page", `"traits":{"status":1},"context":{"traits.status":1,"status":1}`, `{}{"status":1}`, 1},
		{"*", `IDENTIF\u0059`, `"traits":{"news":"false","sms":true,"ads":"never","paid":false}`, `{"news":"false","ads":"never"}`, 2},
		{"*", "identify", `"withdrawal":true,"traits":{"news":false,"status":1}`, `{"news":false}`, 0},
		{"*", "group", `"groupId":"g","traits":{"news":false}`, `{}`, 1},
		{"email,news", "identify", `"traits":{"news":false,"email":"e",` + large + `}`, `{"news":false,` + large + `}`, 0},
	} {
		var all reports
		log := &store{}
		key := fixedKey{Public: true, ServerOnlyTraits: strings.FieldsFunc(c.lock, func(r rune) bool { return r == ',' })}
		g := newGateway(t, gateway.Config{Log: log, Keys: key, Observer: &all, Placeholders: declaredConsents{}})
		reason := dropReason(t, post(t, g, "/v1/batch", `{"type":"`+c.kind+`","userId":"u",`+c.sent+`}`))
		var stored struct{ Traits, Context json.RawMessage }
		if err := json.Unmarshal(log.events[0].Payload, &stored); err != nil {
			t.Fatal(err)
		}
		got := string(stored.Traits) + string(stored.Context)
		if got != c.want || all[0].DroppedTraits != c.count || (reason == "server_only_trait") != (c.count > 0) {
			t.Errorf("%s in %.99s: got %.99s with %d dropped (%q), want %.99s with %d", c.lock, c.sent, got, all[0].DroppedTraits, reason, c.want, c.count)
		}
	}
}
