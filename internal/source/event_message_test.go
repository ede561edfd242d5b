package source

import (
	"strings"
	"testing"
	"time"
)

func TestMessagesBecomeEvents(t *testing.T) {
	t.Parallel()
	const (
		end        = `"timestamp":"2026-01-02T00:00:00Z","type":"track","userId":"ann"}`
		attributes = `"specversion":"1.0","id":"7","source":"/shop","type":"paid","subject":"ann"`
		cloudEvent = `{"event":"paid","messageId":"/shop 7","properties":{"source":"/shop","total":5},` + end
		call       = `{"userId":"ann", "event":"A", "messageId":"m", "timestamp":1767225600}`
	)
	bySubject, byToken := EventColumns{UserID: "subject"}, EventColumns{UserID: "token.2", Name: "A"}
	for name, c := range map[string]struct {
		columns            EventColumns
		header, body, want string // want is a part of the event or of the error
	}{
		"a complete call": {body: call, want: call},
		"a bare call":     {body: `{"type":"track","userId":"ann","messageId":null}`, want: `{"messageId":"S-1",` + end},
		"no guesses": {
			columns: byToken, body: `{"id":1,"event_id":2,"created_at":"2020-01-01"}`,
			want: `{"event":"A","messageId":"S-1","properties":{"created_at":"2020-01-01","event_id":2,"id":1},` + end,
		},
		"a group": {
			columns: byToken, body: `{"group_id":7}`,
			want: `{"event":"A","groupId":"7","messageId":"S-1","properties":{"group_id":7},` + end,
		},
		"a group call": {
			body: `{"type":"group","user_id":"ann","group_id":"g","plan":"pro"}`,
			want: `{"groupId":"g","messageId":"S-1","timestamp":"2026-01-02T00:00:00Z","traits":{"plan":"pro"},"type":"group"`,
		},
		"no body":          {columns: byToken, want: `{"event":"A","messageId":"S-1",` + end},
		"an encoded token": {columns: EventColumns{UserID: "token.3", Name: "A"}, want: `"userId":"a@b.c"`},
		"headers": {
			columns: EventColumns{UserID: "header.user", MessageID: "header.Nats-Msg-Id", Event: "type"},
			header:  "User=ann Nats-Msg-Id=9", body: `{"type":"A"}`, want: `{"event":"A","messageId":"9",` + end,
		},
		"a member named header": {columns: EventColumns{UserID: "header.u", Name: "A"}, body: `{"header":{"u":"ann"}}`, want: end},
		"a visitor's call": {
			columns: EventColumns{UserID: "token.2"}, body: `{"type":"identify","origin":"public","traits":{"a":null}}`,
			want: `"origin":"public","timestamp":"2026-01-02T00:00:00Z","traits":{"a":null},"type":"identify"`,
		},
		"structured": {columns: bySubject, body: `{` + attributes + `,"data":{"total":5}}`, want: cloudEvent},
		"base64":     {columns: bySubject, body: `{` + attributes + `,"data_base64":"eyJ0b3RhbCI6NX0="}`, want: cloudEvent},
		"binary": {
			columns: bySubject, header: "Ce-Specversion=1.0 ce-id=7 ce-source=%2Fshop ce-type=paid ce-subject=ann",
			body: `{"total":5}`, want: cloudEvent,
		},
		"a key in the data": {
			columns: EventColumns{UserID: "data.u"}, body: `{` + attributes + `,"time":"2026-01-01T05:00:00Z","data":{"u":"bo"}}`,
			want: `"timestamp":"2026-01-01T05:00:00Z","type":"track","userId":"bo"}`,
		},
		"no such token": {columns: EventColumns{UserID: "token.4", Name: "A"}, want: `no column "token.4"`},
		"no key":        {body: `{"event":"A"}`, want: "--key"},
		"no name":       {body: `{"userId":"ann","type":"paid"}`, want: "--event-column"},
		"a list":        {columns: byToken, body: `[{}]`, want: "not a JSON"},
		"cut short":     {body: `{"userId":"ann","event":"A`, want: "not a JSON"},
	} {
		m := Message{Subject: "shop.ann.a@b%2Ec", Header: map[string][]string{}, Body: []byte(c.body), ID: "S-1"}
		m.Stored = time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
		for pair := range strings.FieldsSeq(c.header) {
			header, value, _ := strings.Cut(pair, "=")
			m.Header[header] = []string{value}
		}
		got, err := NewMessageConverter(c.columns).Event(&m)
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
