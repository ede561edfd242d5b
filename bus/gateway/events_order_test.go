package gateway_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
)

// stageLog records the keys of each call of Ingest.
type stageLog []string

func (l *stageLog) Ingest(_ context.Context, events []bus.Event) error {
	var keys strings.Builder
	for _, e := range events {
		keys.WriteString(string(e.Key))
	}
	*l = append(*l, keys.String())
	return nil
}

func TestUndatedCallsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	const (
		user    = `{"event": "Buy", "userId": "u"}`
		other   = `{"event": "Buy", "userId": "x"}`
		visitor = `{"event": "Add", "anonymousId": "a"}`
		login   = `{"type": "identify", "userId": "u", "anonymousId": "a"}`
		first   = `{"type": "alias", "userId": "b", "previousId": "o"}`
		second  = `{"type": "alias", "userId": "u", "previousId": "b"}`
	)
	dated := func(call string) string { return `{"timestamp": "2026-01-01T00:00:00Z", ` + call[1:] }
	for name, c := range map[string]struct {
		batch []string
		want  string
	}{
		"rename chain":            {[]string{first, second, user}, "b uu"},
		"login":                   {[]string{visitor, login, other}, "ax u"},
		"calls before the login":  {[]string{user, visitor, login}, "u a u"},
		"dated login":             {[]string{user, visitor, dated(login)}, "uu a"},
		"dated call of a key":     {[]string{visitor, login, dated(user), dated(visitor)}, "aa uu"},
		"all dated":               {[]string{dated(visitor), dated(login)}, "au"},
		"unrelated ids":           {[]string{user, other, login}, "uxu"},
		"more stages than wanted": {[]string{strings.Repeat(visitor+","+login+",", 51) + other}, "ax" + strings.Repeat(" u a", 49) + " uau"},
	} {
		var log stageLog
		g, w := newGateway(t, gateway.Config{Log: &log}), httptest.NewRecorder()
		body := strings.NewReader("[" + strings.Join(c.batch, ",") + "]")
		g.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/batch", body))
		if got := strings.Join(log, " "); w.Code != http.StatusOK || got != c.want {
			t.Errorf("%s: got status %d and stages %q, want %q", name, w.Code, got, c.want)
		}
	}
}
