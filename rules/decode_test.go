package rules

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// readerRules reads paths of every kind: nested, beneath a wanted object, in
// all three parts of an event.
const readerRules = `
audience: reader
when:
  all:
    - event: Product Viewed
      where:
        product_id: {exists: true}
        price: {gte: 1}
        tags: {includes: a}
        a: {exists: true}
        a.b: {exists: true}
        a.b.c: {exists: true}
        context.page.url: {exists: true}
        traits.plan: pro
`

func compileText(t testing.TB, text string) *RuleSet {
	t.Helper()
	defs, err := audience.Parse("rules.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	versioned := make([]audience.Versioned, len(defs))
	for i, d := range defs {
		versioned[i] = audience.Versioned{Definition: d, Version: 1}
	}
	rs, err := Compile(1, versioned)
	if err != nil {
		t.Fatal(err)
	}
	return rs
}

const shopEvent = `{"type":"track","event":"Product Viewed","messageId":"shop-1241","userId":"518908920",` +
	`"anonymousId":"0b131d55-5abd-48c1-99a2-68e503feaf3f","timestamp":"2019-10-01T02:17:02Z",` +
	`"context":{"sessionId":"0b131d55-5abd-48c1-99a2-68e503feaf3f"},"properties":{"product_id":"1004785",` +
	`"category_id":"2053013555631882655","category":"electronics.smartphone","brand":"huawei","price":278.55}}`

func TestDecodeEventRejects(t *testing.T) {
	rs := compileText(t, readerRules)
	for _, tc := range []struct{ name, body, reason string }{
		{"empty", ``, membership.ReasonNotJSON},
		{"not an object", `[]`, membership.ReasonNotJSON},
		{"cut off", `{"type":"track","userId":"u"`, membership.ReasonNotJSON},
		{"two objects", `{"type":"track","userId":"u"} {}`, membership.ReasonNotJSON},
		{"trailing NUL", "{\"type\":\"track\",\"userId\":\"u\"}\x00", membership.ReasonNotJSON},
		{"leading zero", `{"type":"track","userId":"u","properties":{"price":01}}`, membership.ReasonNotJSON},
		{"control character", "{\"type\":\"track\",\"userId\":\"a\nb\"}", membership.ReasonNotJSON},
		{"no key", `{"type":"track"}`, membership.ReasonNoKey},
		{"empty key", `{"type":"track","userId":"","anonymousId":""}`, membership.ReasonNoKey},
		{"null key", `{"type":"track","userId":null}`, membership.ReasonNoKey},
		{"userId is true", `{"type":"track","userId":true,"anonymousId":"a"}`, membership.ReasonNoKey},
		{"userId is a list", `{"type":"track","userId":[42],"anonymousId":"a"}`, membership.ReasonNoKey},
		{"userId is no number either", `{"type":"track","userId":-}`, membership.ReasonNotJSON},
		{"long key", `{"type":"track","userId":"` + strings.Repeat("k", 257) + `"}`, membership.ReasonNoKey},
		{"no type", `{"userId":"u"}`, membership.ReasonUnknownType},
		{"unknown type", `{"userId":"u","event":"E","type":"Tracks"}`, membership.ReasonUnknownType},
		{"empty type", `{"userId":"u","event":"E","type":""}`, membership.ReasonUnknownType},
		{"type twice, the last counts", `{"userId":"u","type":"track","type":"x"}`, membership.ReasonUnknownType},
		{"timestamp is a date", `{"userId":"u","type":"track","timestamp":"2026-01-01"}`, membership.ReasonBadTimestamp},
		{"timestamp before 1970", `{"userId":"u","type":"track","timestamp":"1969-12-31T23:59:59.999Z"}`, membership.ReasonBadTimestamp},
		{"timestamp after 9999", `{"userId":"u","type":"track","timestamp":"9999-12-31T23:59:59-01:00"}`, membership.ReasonBadTimestamp},
		{"timestamp of few digits", `{"userId":"u","type":"track","timestamp":1767225}`, membership.ReasonBadTimestamp},
		{"timestamp is true", `{"userId":"u","type":"track","timestamp":true}`, membership.ReasonBadTimestamp},
		{"NaN", `{"userId":"u","type":"track","properties":{"x":NaN}}`, membership.ReasonBadNumber},
		{"-Infinity", `{"userId":"u","type":"track","properties":{"x":-Infinity}}`, membership.ReasonBadNumber},
		{"overflow in a value nobody reads", `{"userId":"u","type":"track","properties":{"x":1e999}}`, membership.ReasonBadNumber},
		{"33 levels", nested(32), membership.ReasonTooDeep},
		{"too large", `{"userId":"u","type":"track","x":"` + strings.Repeat("x", EventMax) + `"}`, membership.ReasonTooLarge},
	} {
		_, err := rs.DecodeEvent([]byte(tc.body), membership.JSON)
		var rejection *membership.Rejection
		if !errors.As(err, &rejection) || rejection.Reason != tc.reason {
			t.Errorf("%s: got %v, want %s", tc.name, err, tc.reason)
		}
	}
}

// nested is an event with n levels of arrays in it.
func nested(n int) string {
	return `{"userId":"u","type":"track","x":` + strings.Repeat("[", n) + strings.Repeat("]", n) + `}`
}

func TestDecodeEventAccepts(t *testing.T) {
	rs := compileText(t, readerRules)
	for _, tc := range []struct {
		name, body string
		check      func(*Event) bool
	}{
		{"32 levels", nested(31), func(ev *Event) bool { return ev.Key == "u" }},
		{"track without a name", `{"type":"track","userId":"u","event":7}`, func(ev *Event) bool { return ev.Name == "" }},
		{"a page goes by name", `{"type":"page","userId":"u","event":"e","name":"n"}`, func(ev *Event) bool { return ev.Name == "n" }},
		{"anonymous key", `{"type":"track","anonymousId":"a"}`, func(ev *Event) bool { return ev.Key == "a" && ev.UserID == "" }},
		{"no timestamp", `{"type":"track","userId":"u"}`, func(ev *Event) bool { return ev.Timestamp == membership.Never }},
		{"empty timestamp", `{"type":"track","userId":"u","timestamp":""}`, func(ev *Event) bool { return ev.Timestamp == membership.Never }},
		{"timestamp in Unix time", `{"type":"track","userId":"u","timestamp":1.7672256005e9}`, func(ev *Event) bool { return ev.Timestamp == 1_767_225_600_500 }},
		{"an event without a type", `{"event":"E","userId":"u"}`, func(ev *Event) bool { return ev.Call == audience.Track && ev.Name == "E" && ev.Untyped }},
		{"an event whose type is null", `{"type":null,"event":"E","userId":"u"}`, func(ev *Event) bool { return ev.Call == audience.Track && ev.Name == "E" }},
		{"a type in capitals", `{"type":"Identify","userId":"u"}`, func(ev *Event) bool { return ev.Call == audience.Identify && !ev.Untyped }},
		{"timestamps are truncated", `{"type":"track","userId":"u","timestamp":"1970-01-01T00:00:01.0019+00:00"}`, func(ev *Event) bool { return ev.Timestamp == 1001 }},
		{"ids of more digits than a double has", `{"type":"track","userId":2053013555631882655,"anonymousId":-7,"messageId":9007199254740993,"context":{"sessionId":9007199254740995}}`, func(ev *Event) bool {
			return ev.Key == "2053013555631882655" && ev.AnonymousID == "-7" && ev.MessageID == "9007199254740993" && ev.SessionID == "9007199254740995"
		}},
		{"ids with a point or an exponent", `{"type":"track","userId":42.0,"anonymousId":1e3,"messageId":1.50,"context":{"sessionId":4.2E1}}`, func(ev *Event) bool {
			return ev.Key == "42" && ev.AnonymousID == "1000" && ev.MessageID == "1.5" && ev.SessionID == "42"
		}},
		{"context twice, the last counts", `{"type":"track","userId":"u","context":{"sessionId":"s"},"context":{}}`, func(ev *Event) bool { return ev.SessionID == "" }},
		{"traits before type", `{"traits":{"plan":"pro","n":{"x":[1]}},"type":"identify","userId":"u"}`, func(ev *Event) bool {
			return reflect.DeepEqual(ev.Traits, map[string]any{"plan": "pro", "n": map[string]any{"x": []any{1.0}}})
		}},
		{"traits of a track are not merged", `{"traits":{"plan":"pro"},"type":"track","userId":"u"}`, func(ev *Event) bool { return ev.Traits == nil }},
		{"an identify without traits takes its context's", `{"type":"identify","userId":"u","context":{"traits":{"plan":"pro"}}}`, func(ev *Event) bool {
			return ev.Traits["plan"] == "pro" && extractedAt(rs, ev, "traits.plan") == "pro"
		}},
		{"an identify with empty traits, too, and the last member counts", `{"context":{"traits":{"plan":"free"},"traits":{"plan":"pro"}},"traits":{},"type":"identify","userId":"u"}`, func(ev *Event) bool {
			return ev.Traits["plan"] == "pro" && extractedAt(rs, ev, "traits.plan") == "pro"
		}},
		{"an identify with traits keeps them", `{"type":"identify","userId":"u","traits":{"age":7},"context":{"traits":{"plan":"pro"}}}`, func(ev *Event) bool {
			return reflect.DeepEqual(ev.Traits, map[string]any{"age": 7.0}) && extractedAt(rs, ev, "traits.plan") == nil
		}},
		{"a track does not take its context's", `{"type":"track","userId":"u","context":{"traits":{"plan":"pro"}}}`, func(ev *Event) bool {
			return ev.Traits == nil && extractedAt(rs, ev, "traits.plan") == nil
		}},
		{"context's traits are no object", `{"type":"identify","userId":"u","context":{"traits":["plan"]}}`, func(ev *Event) bool { return ev.Traits == nil }},
		{"a member is named like a path", `{"type":"track","userId":"u","properties":{"a":{"b":1},"a.b":2,"a.b.c":3}}`, func(ev *Event) bool {
			return extractedAt(rs, ev, "a.b") == 2.0 && extractedAt(rs, ev, "a.b.c") == 3.0 && reflect.DeepEqual(extractedAt(rs, ev, "a"), map[string]any{"b": 1.0})
		}},
		{"one that is null does not count", `{"type":"track","userId":"u","properties":{"a.b":2,"a.b":null,"a":{"b":1}}}`, func(ev *Event) bool { return extractedAt(rs, ev, "a.b") == 1.0 }},
		{"of two the last counts", `{"type":"track","userId":"u","properties":{"a.b":2,"a.b":3}}`, func(ev *Event) bool { return extractedAt(rs, ev, "a.b") == 3.0 }},
		{"nor does one of properties that are sent again", `{"type":"track","userId":"u","properties":{"a.b":2},"properties":{"a":{"b":1}}}`, func(ev *Event) bool { return extractedAt(rs, ev, "a.b") == 1.0 }},
		{"named like a path of the context", `{"type":"track","userId":"u","context":{"page.url":"/x","page":{"url":"/y"}}}`, func(ev *Event) bool { return extractedAt(rs, ev, "context.page.url") == "/x" }},
		{"numbers keep their digits", `{"type":"track","userId":"u","properties":{"price":2053013555631882655}}`, func(ev *Event) bool {
			return extractedAt(rs, ev, "price") == json.Number("2053013555631882655")
		}},
		{"escaped names", `{"\u0074ype":"track","userId":"\ud83d\ude00\n"}`, func(ev *Event) bool { return ev.Key == "😀\n" }},
	} {
		ev, err := rs.DecodeEvent([]byte(tc.body), membership.JSON)
		if err != nil || !tc.check(ev) {
			t.Errorf("%s: got %+v, %v", tc.name, ev, err)
		}
	}
}

// extractedAt returns the value extracted for a path that some rule reads.
func extractedAt(rs *RuleSet, ev *Event, path string) any {
	slot := rs.paths.add(path).slot
	for i := range ev.values {
		if ev.values[i].slot == slot {
			return ev.values[i].plain()
		}
	}
	return nil
}

// FuzzDecodeEvent compares the scanner with encoding/json: the inputs that it accepts, and every value that
// it extracts.
func FuzzDecodeEvent(f *testing.F) {
	for _, seed := range []string{
		shopEvent, nested(3), `{"a":{"b":1},"a":2}`,
		`{"type":"track","userId":"u","properties":{"price":1,"a":[{"b":1,"b":[{"c":[2,null]},{"c":[[3]]}]},7,[{"b":4}],{"b":{"c":5}},{"b":[]}]}}`,
		`{"type":"track","userId":"u","properties":{"a":[{"b":[{"c":1}]}],"a":[{"b":[null]}]},"context":[{"page":{"url":"/"}}]}`,
		`{"type":"track","userId":"u","properties":{"a":[{"b":1},{"b":]}}`,
		`{"type":"track","userId":"u","properties":{"a":{"b":{"c":null},"b":3},"tags":["a",1,{}],"price":-0.0}}`,
		`{"type":"track","userId":"u","properties":{"a":{"b":{"c":"x"}}},"properties":{"price":1e3}}`,
		"{\"type\":\"track\",\"userId\":\"\xff\\ud800\\u0041\\ud83d\\ude00\xe2\x28\"}",
		`{"type":"identify","userId":"u","traits":{"plan":"pro"},"context":{"page":{"url":"/"}}}`,
		`{"type":"identify","userId":"u","traits":{},"context":{"traits":{"plan":"pro"}},"properties":{"a.b":1,"a":{"b":{"c":2}},"a.b.c":null}}`,
		` { "type" : "track" , "userId" : "u" , "x" : [ true , false , null , 1.5E-3 ] } `,
		`{"type":"track","userId":"u","properties":{"price":2053013555631882655,"a":[-20530135556318826550]}}`, `{"type":"track","userId":"u","x":1e400}`, `{"type":"track","userId":"u","x":-NaN}`,
	} {
		f.Add([]byte(seed))
	}
	rs := compileText(f, readerRules)
	f.Fuzz(func(t *testing.T, body []byte) {
		ev, err := rs.DecodeEvent(body, membership.JSON)
		var reference map[string]any
		referenceErr := json.Unmarshal(body, &reference)
		if err != nil {
			var rejection *membership.Rejection
			if !errors.As(err, &rejection) {
				t.Fatalf("%v is no rejection", err)
			}
			if rejection.Reason == membership.ReasonNotJSON && referenceErr == nil && reference != nil {
				t.Fatalf("refused what encoding/json accepts: %v", err)
			}
			return
		}
		if referenceErr != nil {
			t.Fatalf("accepted what encoding/json refuses: %v", referenceErr)
		}
		compareEvent(t, rs, ev, reference)
	})
}

func compareEvent(t *testing.T, rs *RuleSet, ev *Event, reference map[string]any) {
	t.Helper()
	found := make(map[int32]any)
	for i := range ev.values {
		if _, twice := found[ev.values[i].slot]; twice {
			t.Fatalf("slot %d twice", ev.values[i].slot)
		}
		found[ev.values[i].slot] = doubles(ev.values[i].plain())
	}
	want := make(map[int32]any)
	if ev.Call == audience.Identify {
		own, _ := reference["traits"].(map[string]any)
		of, _ := reference["context"].(map[string]any)
		if others, ok := of["traits"].(map[string]any); len(own) == 0 && ok {
			reference["traits"] = others
		}
	}
	for part, top := range map[string]*pathNode{"properties": &rs.paths.properties, "context": &rs.paths.context, "traits": &rs.paths.traits} {
		collect(top, reference[part], want)
	}
	if !reflect.DeepEqual(found, want) {
		t.Fatalf("extracted: got %v, want %v", found, want)
	}
	id, isText := reference["userId"].(string)
	if _, isNumber := reference["userId"].(float64); ev.UserID != id && (isText || !isNumber) {
		t.Fatalf("userId: got %q, want %q", ev.UserID, id)
	}
	if traits, _ := reference["traits"].(map[string]any); ev.Call == audience.Identify && !reflect.DeepEqual(doubles(ev.Traits), any(traits)) {
		t.Fatalf("traits: got %v, want %v", ev.Traits, traits)
	}
}

// doubles returns a plain value with every number as encoding/json reads it.
func doubles(x any) any {
	switch x := x.(type) {
	case json.Number:
		f, _ := x.Float64()
		return f
	case []any:
		for i := range x {
			x[i] = doubles(x[i])
		}
	case map[string]any:
		for k := range x {
			x[k] = doubles(x[k])
		}
	}
	return x
}

// collect takes the values at a node and beneath it, step by step, and those of
// members that are named like a whole path.
func collect(n *pathNode, x any, into map[int32]any) {
	if n.slot >= 0 && x != nil {
		into[n.slot] = x
	}
	if rows, ok := x.([]any); ok && n.name != "" {
		collectRows(n, nil, rows, into)
	}
	object, ok := x.(map[string]any)
	if !ok {
		return
	}
	for _, k := range n.kids {
		collect(k, object[k.name], into)
	}
	if n.flat != nil {
		for _, k := range n.flat.kids {
			if x := object[k.name]; x != nil {
				into[k.path.slot] = x
			}
		}
	}
}

// collectRows takes the values of all paths beneath a node, which path leads to from a list.
func collectRows(n *pathNode, path []string, rows []any, into map[int32]any) {
	for _, k := range n.kids {
		longer := slices.Concat(path, []string{k.name})
		if v := throughRows(rows, longer); k.slot >= 0 && v.kind != missingValue {
			into[k.slot] = v.plain()
		}
		collectRows(k, longer, rows, into)
	}
}

// FuzzDecodeMessagePack turns JSON into MessagePack and expects the same
// event; and feeds the bytes as they are, which must not panic.
func FuzzDecodeMessagePack(f *testing.F) {
	f.Add([]byte(shopEvent))
	f.Add([]byte(`{"type":"identify","userId":"u\"\\\u0001","traits":{"a":[1,2.5,null,true,{}],"b":-3}}`))
	f.Add([]byte{0xdf, 0xff, 0xff, 0xff, 0xff})
	f.Add([]byte{0x81, 0xa1, 'a', 0xdb, 0xff, 0xff, 0xff, 0xff})
	f.Add([]byte{0x81, 0xa1, 'a', 0xcb, 0x7f, 0xf8, 0, 0, 0, 0, 0, 0})
	f.Add([]byte{0x81, 0xa1, 'a', 0xd6, 0xff, 0, 0, 0, 1})
	f.Add(bytes.Repeat([]byte{0x91}, 100))
	rs := compileText(f, readerRules)
	f.Fuzz(func(t *testing.T, body []byte) {
		if _, err := rs.DecodeEvent(body, membership.MessagePack); err != nil {
			var rejection *membership.Rejection
			if !errors.As(err, &rejection) {
				t.Fatalf("%v is no rejection", err)
			}
		}
		want, err := rs.DecodeEvent(body, membership.JSON)
		if err != nil {
			return
		}
		var plain map[string]any
		if err := json.Unmarshal(body, &plain); err != nil {
			t.Fatal(err)
		}
		packed, err := msgpack.Marshal(plain)
		if err != nil {
			t.Fatal(err)
		}
		got, err := rs.DecodeEvent(packed, membership.MessagePack)
		if err != nil && len(packed) <= EventMax {
			t.Fatalf("from MessagePack: %v", err)
		}
		if err == nil {
			got.body, want.body = "", ""
			sortValues(got.values)
			sortValues(want.values)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("from MessagePack: got %+v, want %+v", got, want)
			}
		}
	})
}

func sortValues(vs []value) {
	for i := range vs {
		for j := i; j > 0 && vs[j].slot < vs[j-1].slot; j-- {
			vs[j], vs[j-1] = vs[j-1], vs[j]
		}
	}
}

func TestDecodeMessagePack(t *testing.T) {
	rs := compileText(t, readerRules)
	at := time.Date(2026, 1, 2, 3, 4, 5, 678e6, time.UTC)
	packed, err := msgpack.Marshal(map[string]any{"type": "track", "userId": "u", "timestamp": at, "properties": map[string]any{"price": int64(7), "tags": []string{"a"}}})
	if err != nil {
		t.Fatal(err)
	}
	ev, err := rs.DecodeEvent(packed, membership.MessagePack)
	if err != nil || ev.Timestamp != at.UnixMilli() {
		t.Fatalf("got %+v, %v, want timestamp %d", ev, err, at.UnixMilli())
	}
	packed, err = msgpack.Marshal(map[string]any{"type": "track", "userId": "u", "x": math.NaN()})
	if err != nil {
		t.Fatal(err)
	}
	var rejection *membership.Rejection
	if _, err := rs.DecodeEvent(packed, membership.MessagePack); !errors.As(err, &rejection) || rejection.Reason != membership.ReasonBadNumber {
		t.Errorf("NaN: got %v, want %s", err, membership.ReasonBadNumber)
	}
}

func TestDecodeTraitsRejects(t *testing.T) {
	for body, want := range map[string]string{
		`{"userId":"u","plan":"pro"}`:                    "no traits",
		`{"userId":"u","traits":null}`:                   "no traits",
		`{"userId":"u","traits":{"a":1},"traits":null}`:  "no traits",
		`{"userId":"u","traits":[1]}`:                    "traits is not an object",
		`{"userId":"u","traits":"plan"}`:                 "traits is not an object",
		`{"userId":"u","traits":{"plan":"pro"}} trailer`: "unexpected data",
	} {
		u, err := DecodeTraits([]byte(body), membership.JSON)
		var rejection *membership.Rejection
		if !errors.As(err, &rejection) || rejection.Reason != membership.ReasonNotJSON || !strings.Contains(rejection.Detail, want) {
			t.Errorf("%s: got %+v, %v, want %s with %q", body, u, err, membership.ReasonNotJSON, want)
		}
	}
	if u, err := DecodeTraits([]byte(`{"userId":"u","traits":{}}`), membership.JSON); err != nil || len(u.Traits) != 0 {
		t.Errorf("an empty update: got %+v, %v", u, err)
	}
}

// TestUnknownTypeNamesTheKnown expects the most similar type first.
func TestUnknownTypeNamesTheKnown(t *testing.T) {
	rs := compileText(t, readerRules)
	for body, want := range map[string]string{
		`{"userId":"u","type":"Identity"}`: `type "Identity" is not one of identify, track, page, screen, group and alias`,
		`{"userId":"u","type":"purchase"}`: `type "purchase" is not one of track, page, screen, identify, group and alias`,
		`{"userId":"u"}`:                   `no type: expected track, page, screen, identify, group or alias`,
	} {
		if _, err := rs.DecodeEvent([]byte(body), membership.JSON); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", body, err, want)
		}
	}
}

func TestParseTime(t *testing.T) {
	for text, want := range map[string]int64{
		"2026-01-01T00:00:00Z": 0, "2026-01-01t00:00:00.1239z": 123, "2026-01-01T02:00:00+02:00": 0,
		"2026-01-01T00:00:00": 0, "2026-01-01 00:00:00": 0, "2026-01-01 00:00:00.5 UTC": 500, "2026-01-01 00:00:00Z": 0,
		"2026-01-01T00:00": 0, "2026-01-01T02:00+02:00": 0, "2026-01-01T02:00:00.25+0200": 250, "2025-12-31 19:00:00-0500": 0,
		"2026-01-01T00:00:00+00": 0, "2026-01-01 02:00 +02": 0, "2026-01-01 02:00:00.5 +0200": 500,
		"1767225600": 0, "1767225600.1239": 123, "1767225600007": 7, "1767225600007.9": 7,
	} {
		if got, err := membership.ParseTime(text); got != audience.TestStart+want || err != nil {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, audience.TestStart+want)
		}
	}
	for _, text := range []string{
		"", "soon", "0", "1767225600000000", "176722560x", "1767225600.x", "-1767225600", "+1767225600", "2026-01-01", "2026-01-01T00", "2026-01-01T00:00:0",
		"2026-01-01T00:00:00 CET", "2026-01-01T00:00:00+2", "2026-01-01 00:00:00  +02", "2026-01-01X00:00:00", "01/01/2026 00:00:00", "1969-12-31 23:59:59",
	} {
		if got, err := membership.ParseTime(text); err == nil {
			t.Errorf("%q: got %d, want an error", text, got)
		}
	}
}

func TestKeyOf(t *testing.T) {
	packed, err := msgpack.Marshal(map[string]any{"userId": 42.0})
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		body string
		enc  membership.Encoding
		want membership.UserKey
	}{
		{`{"userId":"ada","anonymousId":"a"}`, membership.JSON, "ada"},
		{`{"userId":"","anonymousId":"a","traits":{}}`, membership.JSON, "a"},
		{string(packed), membership.MessagePack, "42"},
		{`{"userId":"ada"`, membership.JSON, ""},
		{`{"type":"track"}`, membership.JSON, ""},
	} {
		if got, err := KeyOf([]byte(tc.body), tc.enc); got != tc.want || err == nil != (tc.want != "") {
			t.Errorf("%q: got %q, %v, want %q", tc.body, got, err, tc.want)
		}
	}
}

func FuzzDecodeTraits(f *testing.F) {
	f.Add([]byte(`{"userId":"u","traits":{"plan":"pro","n":null}}`))
	f.Add([]byte(`{"anonymousId":"a","traits":null}`))
	f.Add([]byte(`{"userId":"u","traits":[1]}`))
	f.Add([]byte(`{"userId":"u","traits":{"a":1},"traits":{"b":2}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		u, err := DecodeTraits(body, membership.JSON)
		var rejection *membership.Rejection
		if err != nil {
			if !errors.As(err, &rejection) {
				t.Fatalf("%v is no rejection", err)
			}
			return
		}
		var reference struct{ Traits map[string]any }
		var all map[string]any
		if err := json.Unmarshal(body, &all); err != nil {
			t.Fatalf("accepted what encoding/json refuses: %v", err)
		}
		reference.Traits, _ = all["traits"].(map[string]any)
		if !reflect.DeepEqual(doubles(u.Traits), any(reference.Traits)) {
			t.Fatalf("got %v, want %v", u.Traits, reference.Traits)
		}
	})
}

func BenchmarkDecodeEvent(b *testing.B) {
	rs := compileText(b, readerRules)
	payload := []byte(shopEvent)
	b.SetBytes(int64(len(payload)))
	b.ReportAllocs()
	for b.Loop() {
		ev, err := rs.DecodeEvent(payload, membership.JSON)
		if err != nil || ev.Name != "Product Viewed" || len(ev.values) != 3 {
			b.Fatal(ev, err)
		}
	}
}

func BenchmarkDecodeEventMessagePack(b *testing.B) {
	rs := compileText(b, readerRules)
	var plain map[string]any
	if err := json.Unmarshal([]byte(shopEvent), &plain); err != nil {
		b.Fatal(err)
	}
	payload, err := msgpack.Marshal(plain)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		ev, err := rs.DecodeEvent(payload, membership.MessagePack)
		if err != nil || ev.Name != "Product Viewed" {
			b.Fatal(ev, err)
		}
	}
}

func TestPageWithoutNameIsNamedByPath(t *testing.T) {
	t.Parallel()
	rs, err := Compile(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	for members, want := range map[string]string{
		`"type": "page", "properties": {"path": "/pricing"}`:                                      "/pricing",
		`"type": "page", "name": null, "properties": {"path": "\/pricing"}`:                       "/pricing",
		`"type": "page", "name": "Plans", "properties": {"path": "/pricing"}`:                     "Plans",
		`"type": "page", "context": {"page": {"path": "/pricing"}}`:                               "/pricing",
		`"type": "page", "context": {"page": {"path": "/a"}}, "properties": {"path": "/pricing"}`: "/pricing",
		`"type": "page", "properties": {"path": 7, "url": "https://shop.example/pricing?a=/b#c"}`: "/pricing",
		`"type": "page", "properties": {"url": "https://shop.example?next=/a"}`:                   "/",
		`"type": "page", "properties": {"url": "/pricing?next=https://shop.example/a"}`:           "/pricing",
		`"type": "page", "properties": {"path": "/a"}, "properties": []`:                          "",
		`"type": "page", "properties": {"name": "Plans", "path": "/pricing"}`:                     "Plans",
		`"type": "screen", "properties": {"name": "Cart"}`:                                        "Cart",
		`"type": "page", "path": "/pricing"`:                                                      "",
		`"type": "screen", "properties": {"path": "/pricing"}`:                                    "",
		`"type": "track", "properties": {"path": "/pricing"}`:                                     "",
	} {
		var ev Event
		if err := rs.DecodeEventText(&ev, `{"userId": "u", `+members+`}`); err != nil || ev.Name != want {
			t.Errorf("%s: got name %q, %v, want %q", members, ev.Name, err, want)
		}
	}
}
