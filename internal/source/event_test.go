package source

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

func TestEventColumns(t *testing.T) {
	t.Parallel()
	const call = `{"userId":"u","event":"A","timestamp":1,"properties":{"a":1}}`
	named := EventColumns{UserID: "customer", Timestamp: "placed_at", MessageID: "number", Name: "Order"}
	anonymous := EventColumns{Name: "A"}
	for _, c := range []struct {
		columns   EventColumns
		row, want string // want is empty for an error
	}{
		{row: call, want: call},
		{row: `{"userId":"u","event":"A","timestamp":1,"properties":{"a":1},"total":5}`, want: `{"event":"A","properties":{"a":1,"total":5},"timestamp":1,"type":"track","userId":"u"}`},
		{row: `{"USER_ID":12345678901234567890,"event":"A","context":"web"}`, want: `{"event":"A","properties":{"context":"web"},"type":"track","userId":"12345678901234567890"}`},
		{row: `{"user_id":1042.0,"event":"A"}`, want: `{"event":"A","type":"track","userId":1042.0}`},
		{named, `{"Customer":"c","user_id":"clerk","placed_at":null,"timestamp":2,"number":7,"type":"group"}`,
			`{"event":"Order","messageId":7,"properties":{"number":7,"timestamp":2,"type":"group","user_id":"clerk"},"type":"track","userId":"c"}`},
		{anonymous, `{"user_id":"u","timestamp":"2027-01-31"}`, `{"event":"A","timestamp":"2027-01-31T00:00:00Z","type":"track","userId":"u"}`},
		{anonymous, `{"user_id":"u","timestamp":"2027-02-31"}`, `{"event":"A","timestamp":"2027-02-31","type":"track","userId":"u"}`},
		{anonymous, `{"user_id":"u","timestamp":"1800000000"}`, `{"event":"A","timestamp":"1800000000","type":"track","userId":"u"}`},
		{anonymous, `{"user_id":"u","event_timestamp":1800000000123456}`, `{"event":"A","timestamp":"2027-01-15T08:00:00.123456Z","type":"track","userId":"u"}`},
		{anonymous, `{"user_id":"u","ts":1800000000123000000}`, `{"event":"A","properties":{"ts":1800000000123000000},"timestamp":"2027-01-15T08:00:00.123Z","type":"track","userId":"u"}`},
		{anonymous, `{"user_id":"u","timestamp":20270131}`, `{"event":"A","timestamp":"2027-01-31T00:00:00Z","type":"track","userId":"u"}`},
		{anonymous, `{"user_id":"u","timestamp":"20270131T093000+0100"}`, `{"event":"A","timestamp":"2027-01-31T08:30:00Z","type":"track","userId":"u"}`},
		{named, call, ""},
	} {
		got, err := newEventConverter(EventFormat{EventColumns: c.columns, Untimed: true}).line([]byte(c.row), false)
		if string(got.line) != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s:\n got %s, %v\nwant %s", c.row, got.line, err, c.want)
		}
	}
}

// readEvents reads a file as an import does and as a log, and requires the same of both.
func readEvents(t *testing.T, name, text string, f EventFormat) (lines []string, warnings string) {
	t.Helper()
	table := Table{From: sourcetest.File(t, name, []byte(text)), Warn: func(message string) { warnings += message + "\n" }}
	err := table.ReadEvents(t.Context(), f, true, func(_ Place, line []byte, bad error) error {
		if bad != nil {
			line = []byte(BadRowPrefix + bad.Error())
		}
		lines = append(lines, string(line))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	imported := warnings
	warnings = ""
	log, err := OpenLog(t.Context(), table, f, LogOrder{Time: func([]byte) (int64, bool) { return 0, false }})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	var got []string
	for line, err := log.Next(); !errors.Is(err, io.EOF); line, err = log.Next() {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(line))
	}
	if !slices.Equal(got, lines) || warnings != imported {
		t.Errorf("%s\nthe log has %s\n%sthe import has %s\n%s", text, got, warnings, lines, imported)
	}
	return lines, warnings
}

func TestEventExports(t *testing.T) {
	t.Parallel()
	event := func(properties string) string {
		return `{"event":"A","properties":{` + properties + `},"timestamp":"t","type":"track","userId":"u"}`
	}
	paths := func() []string { return []string{"total", "orderTotal", "product.price", "SKU", "sku"} }
	for _, c := range []struct {
		text    string // JSON Lines or CSV
		columns EventColumns
		want    string // a part of the event or the error
		warning string
	}{
		{text: "USER_ID,EVENT,TIMESTAMP,TOTAL,ORDER_TOTAL,NOTE\nu,A,t,1,2,z", want: event(`"NOTE":"z","orderTotal":"2","total":"1"`)},
		{text: "User ID,Event Name,Timestamp,Product Price,SKU\nu,A,t,1,s", want: event(`"SKU":"s","product.price":"1","sku":"s"`)},
		{text: "user_id,event,timestamp,TOTAL,total\nu,A,t,1,2", want: event(`"TOTAL":"1","total":"2"`)},
		{text: "userId,event,timestamp,properties.total,context.page.url\nu,A,t,1,x", want: `{"context":{"page":{"url":"x"}},"event":"A","properties":{"total":"1"}`},
		{text: `{"user_id":"u","event":"A","timestamp":"t","properties":{"TOTAL":1}}`, want: event(`"TOTAL":1`)},
		{text: `{"user_id":"u","event":"A","event_time":"t","event_properties":{"a":1}}`, want: event(`"a":1`)},
		{text: `{"type":"track","userId":"u","event":"A","timestamp":"t","event_properties":"{\"a\":1}"}`, want: event(`"a":1`)},
		{text: "user_id,event,timestamp,data\nu,A,t,\"{\"\"a\"\":1}\"", columns: EventColumns{Properties: "data"}, want: event(`"a":1`)},
		{text: `{"user":{"id":"u"},"event":"A","timestamp":"t"}`, want: "--key"},
		{text: `{"user":{"id":"u"},"event":"A","timestamp":"t"}`, columns: EventColumns{UserID: "user.id"}, want: event(`"user":{"id":"u"}`)},
		{text: `{"user":{"id":"u"},"event":"A","timestamp":"t"}`, columns: EventColumns{UserID: "user.di"}, want: `no column "user.di"`},
		{text: `{"p":{"device":"d"},"event":"A","timestamp":"t"}`, columns: EventColumns{UserID: "p.user", AnonymousID: "p.device"}, want: `"anonymousId":"d"`, warning: "p.user"},
		{text: "user_id,event_type,created_at\nu,A,t", want: event(`"created_at":"t","event_type":"A"`)},
		{text: "user_id,event,timestamp,event_type,created_at\nu,A,t,x,z", want: event(`"created_at":"z","event_type":"x"`)},
		{text: "user_id,event,timestamp,created_at\nu,A,,z", want: "--time"},
		{text: "user_id,event,date,created_at\nu,A,x,z", want: "--time"},
		{text: "user_id,action,timestamp\nu,A,t", want: "--event-column"},
		{text: `{"type":"track","userId":"u","event":"A","sentAt":"s","receivedAt":"t","properties":{}}`, want: `"timestamp":"t"`},
		{text: `{"event":"A","properties":{},"type":"track","userId":"u","when":"t"}`, want: `"when":"t"`, warning: "--time"},
		{text: `{"type":"track","userId":"u","event":"A","timestamp":"t","properties":{},"context":"{\"a\":1}"}`, want: `"context":{"a":1}`},
		{text: "user_id,event,timestamp\n1042.0,A,t", want: `"1042.0"`, warning: "user_id=number"},
		{text: `{"anonymousId":"1042.0","timestamp":"t","type":"page"}`, want: `"1042.0"`, warning: "anonymousId=number"},
		{text: `{"timestamp":"t","type":"page","userId":1042.0}`, want: `1042.0`},
	} {
		name := "a.csv"
		if c.text[0] == '{' {
			name = "a.jsonl"
		}
		lines, warnings := readEvents(t, name, c.text+"\n", EventFormat{EventColumns: c.columns, Paths: paths})
		if len(lines) != 1 || !strings.Contains(lines[0], c.want) || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s\n got %s %s\nwant %s %s", c.text, lines, warnings, c.want, c.warning)
		}
	}
}

func TestColumnsSupplyContextPaths(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ column, path, want string }{
		{"CONTEXT_GROUP_ID", "context.groupId", `"groupId":"x"`},
		{"context.groupId", "context.groupId", `"groupId":"x"`},
		{"context_workspace_id", "context.workspace.id", `"workspace":{"id":"x"}`},
		{"context_device_advertising_id", "context.device.advertisingId", `"device":{"advertisingId":"x"`},
		{"group_id", "context.groupId", `"context":{"groupId":"x"}`},
		{"Group ID", "group_id", `"properties":{"group_id":"x"}`},
		{"group_id", "total", `"groupId":"x","properties":{"group_id":"x"}`},
	} {
		lines, _ := readEvents(t, "a.csv", "user_id,event,timestamp,"+c.column+"\nu,A,t,x\n", EventFormat{Paths: func() []string { return []string{c.path} }})
		if len(lines) != 1 || !strings.Contains(lines[0], c.want) {
			t.Errorf("%s for %s: got %s, want %s", c.column, c.path, lines, c.want)
		}
	}
}

// A recorded call is judged as it would be live, whatever a library or a pipeline has added to it.
func TestRecordedCallsStayCalls(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		`{"type":"track","userId":"u","event":"A","channel":"server"}`,
		`{"type":"track","userId":"u","event":"A","originalTimestamp":"o","receivedAt":"t","version":2,"writeKey":"k","_metadata":{}}`,
		`{"type":"track","userId":"u","event":"A","properties":{},"time":93}`,
	} {
		if e, err := newEventConverter(EventFormat{}).line([]byte(line), true); err != nil || string(e.line) != line {
			t.Errorf("%s\n got %s, %v", line, e.line, err)
		}
	}
}

func TestDurationIsNoEventTime(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"93", "1.5", "00:01:33"} {
		lines, warnings := readEvents(t, "a.csv", "user_id,event,time\nu,A,"+value+"\n", EventFormat{Untimed: true})
		want := `{"event":"A","properties":{"time":"` + value + `"},"type":"track","userId":"u"}`
		if !slices.Equal(lines, []string{want}) || !strings.Contains(warnings, "--time") {
			t.Errorf("%s: got %s %s", value, lines, warnings)
		}
	}
}

func TestLineItems(t *testing.T) {
	t.Parallel()
	for rows, warns := range map[string]bool{
		"order_id,price\nu,t,1,5\nu,t,2,5\nu,t,1,6":     true,
		"id,order_id\nu,t,1,7\nu,t,2,7":                 true,
		"id,price\nu,t,1,5\nu,t,1,6":                    true,
		"sku,price\nu,t,a,5\nu,t,b,6":                   true,
		"order_id,sku\nu,t,1,a\nu,t,2,a\nv,t,1,a":       false,
		"order_id,state\nu,t,1,paid\nu,later,1,shipped": false,
		"id,uuid_ts\nu,t,1,x\nu,t,1,y":                  false,
		"page\nu,t,a\nu,t,b":                            false,
	} {
		_, warnings := readEvents(t, "a.csv", "user_id,timestamp,"+rows+"\n", EventFormat{EventColumns: EventColumns{Name: "Order"}})
		if strings.Contains(warnings, "--items") != warns {
			t.Errorf("%s\ngot %q, want a warning: %t", rows, warnings, warns)
		}
	}
	const rows = "USER_ID,TIMESTAMP,ORDER_ID,TOTAL,PRICE\nu,t,1,11,5\nu,t,2,7,7\nu,t,,1,1\nu,t,1,,6\n"
	lines, warnings := readEvents(t, "a.csv", rows, EventFormat{
		EventColumns: EventColumns{Name: "Order", Items: "products"}, Paths: func() []string { return []string{"total", "products.price"} },
	})
	want := []string{
		"--id",
		`"properties":{"ORDER_ID":"1","products":[{"ORDER_ID":"1","price":"5","total":"11"},{"ORDER_ID":"1","price":"6"}],"total":"11"}`,
		`"properties":{"ORDER_ID":"2","products":[{"ORDER_ID":"2","price":"7","total":"7"}],"total":"7"}`,
	}
	if !slices.EqualFunc(lines, want, strings.Contains) || warnings != "" {
		t.Errorf("got %s %s, want %s", lines, warnings, want)
	}
}

// FuzzEachMember compares the scanner with a decoder.
func FuzzEachMember(f *testing.F) {
	for _, seed := range []string{`{"a":{"b":[1,{"c":"}"}]} , "d" : "\\","e":"\",:"}`, `{}`, `{"a":}`, `{"a`, `}{"a":1,`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		got := members{}
		for name, value := range Members([]byte(line)) {
			got[string(name)] = value
		}
		if want := objectOf([]byte(line)); want != nil && line[0] == '{' && string(encodeMembers(got)) != string(encodeMembers(want)) {
			t.Errorf("%s: got %s", line, got)
		}
	})
}
