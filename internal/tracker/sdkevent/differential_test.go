package sdkevent

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules"
)

// intakeEvent is what a gateway calls, on an [Event] or on its [reference].
type intakeEvent interface {
	Normalize(src *Source)
	DropTraits(lock TraitLock, withdraws func(name string, value []byte) bool) []string
	IsEcho() bool
	Consents(category string) bool
	Context(name string, below ...string) string
	VisitorToken() (token string, sent bool)
	DeduplicateBy(value string)
	FillCampaign()
	MarkBackground(names rules.Names) bool
	Timezone() string
	CopyTimezone(isPlaceholder func(id string) bool)
	JSON() []byte

	describe(v *visitor)
	snapshot() intakeEvent
}

// visitor is what a gateway derives from a request's headers.
type visitor struct{ device, browser, browserVersion, os, osVersion, country string }

func (e *Event) describe(v *visitor) {
	e.SetDefaults(NewDefaults("device", Field{"type", v.device}))
	e.SetDefaults(NewDefaults("browser", Field{"name", v.browser}, Field{"version", v.browserVersion}))
	e.SetDefaults(NewDefaults("os", Field{"name", v.os}, Field{"version", v.osVersion}))
	e.SetDefaults(NewDefaults("location", Field{"country", v.country}))
}

func (e *Event) snapshot() intakeEvent { return new(*e) }

// options are those of a request and its write key.
type options struct {
	source     Source
	visitor    visitor
	lock       TraitLock
	background rules.Names
}

// store takes an event through a gateway's steps. It returns the stored JSON, and all that decides the response.
func (o *options) store(e intakeEvent) (payload []byte, findings string) {
	e.Normalize(&o.source)
	dropped := e.DropTraits(o.lock, func(_ string, value []byte) bool { return string(value) == "false" })
	token, hasToken := e.VisitorToken()
	findings = fmt.Sprintln(dropped, token, hasToken, e.IsEcho(), e.Consents("Ads"), e.Context("userAgent"), e.Context("ip"))
	e.DeduplicateBy("order")
	if o.source.Public {
		e.FillCampaign()
	}
	sent := e.snapshot()
	e.MarkBackground(o.background)
	if e.Timezone() != "" {
		e.CopyTimezone(func(string) bool { return false })
	}
	e.describe(&o.visitor)
	if payload := e.JSON(); len(payload) <= rules.EventMax {
		return payload, findings
	}
	return sent.JSON(), findings
}

// compare checks the events of a valid body against the reference, and returns the size of the last.
func (o *options) compare(t *testing.T, body []byte) (size int) {
	t.Helper()
	batch, err := ParseBatch(body)
	references := parseReferences(body)
	if err != nil || len(batch.Events) != len(references) {
		t.Fatalf("%s: got the error %v, or not %d events", short(body), err, len(references))
	}
	for i := range references {
		got, gotFindings := o.store(&batch.Events[i])
		want, wantFindings := o.store(&references[i])
		if !bytes.Equal(got, want) || gotFindings != wantFindings {
			t.Fatalf("event %d of %s\nwith %+v\ngot  %s %swant %s %s", i, short(body), *o, short(got), gotFindings, short(want), wantFindings)
		}
		size = len(got)
	}
	return size
}

// compareLine checks the functions that take one call's JSON against the reference.
func compareLine(t *testing.T, line []byte) {
	t.Helper()
	if got, want := NormalizeLine(line), referenceLine(line); !bytes.Equal(got, want) {
		t.Fatalf("NormalizeLine(%s)\ngot  %s\nwant %s", short(line), short(got), short(want))
	}
	names := rules.Names{"identify", "E"}
	if got, want := MarkBackground(line, names), referenceMarkBackground(line, names); !bytes.Equal(got, want) {
		t.Fatalf("MarkBackground(%s)\ngot  %s\nwant %s", short(line), short(got), short(want))
	}
}

// short leaves out most of the padding.
func short(text []byte) string {
	return strings.ReplaceAll(string(text), strings.Repeat("x", 500), "…")
}

// compareVariously checks a valid body with various options, and its events as recorded lines.
func compareVariously(t *testing.T, body []byte) {
	t.Helper()
	for seed := range uint64(20) {
		newGenerator(seed).options().compare(t, body)
	}
	compareLine(t, body)
	for _, r := range parseReferences(body) {
		compareLine(t, r.JSON())
	}
}

func TestGeneratedEventsAreStoredAsByTheReference(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3000) {
		g := newGenerator(seed)
		g.options().compare(t, []byte(g.body()))
		line := []byte(g.event())
		compareLine(t, line)
		compareLine(t, line[:g.IntN(len(line))])
	}
}

// Each event is padded so that it is stored with exactly the largest size, and with one byte more. Then it is padded
// so that only a part of the derived fields fits, and to about the size at which a context gets no defaults.
func TestEventsNearTheSizeLimitAreStoredAsByTheReference(t *testing.T) {
	t.Parallel()
	for seed := range uint64(150) {
		g := newGenerator(seed)
		o := g.options()
		if seed%2 == 0 {
			o.visitor = visitor{} // so that the campaign is what reaches the limit
		}
		// A repeated member loses its earlier value when it is set, so the event can shrink.
		member := g.pick("pad", "pad", "pad", "os", "campaign", "ip")
		start := `{"type":"` + g.pick("page", "identify") + `","properties":{"search":"?utm_source=s"},"context":{"` + member + `":"`
		end := `","` + member + `":null,` + g.members(contextMembers(), 1+g.IntN(4)) + "}}"
		padded := func(length int) []byte { return []byte(start + strings.Repeat("x", length) + end) }
		room := rules.EventMax - o.compare(t, padded(1)) + 1
		for _, length := range []int{room, room + 1, room + g.IntN(200), 2*rules.EventMax - g.IntN(200)} {
			o.compare(t, padded(length))
		}
		compareLine(t, padded(room+g.IntN(200)))
	}
}

// generator draws requests with all that JSON and the SDKs allow.
type generator struct{ *rand.Rand }

func newGenerator(seed uint64) generator { return generator{rand.New(rand.NewPCG(seed, 0))} }

func (g generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g generator) space() string { return g.pick("", "", "", " ", "\n\t") }

func (g generator) options() *options {
	o := &options{
		source: Source{
			Type: g.pick("", "page", "identify"), ReceivedAt: 1_800_000_000_000, Public: g.IntN(4) > 0,
			KeepAddress: g.IntN(3) == 0, Address: g.pick("", "192.0.2.1", "utm"),
		},
		visitor: visitor{
			device: g.pick("", "mobile"), country: g.pick("", "DE"),
			browser: g.pick("", "Chrome", `<"é">`), browserVersion: g.pick("", "1.2"),
			os: g.pick("", "iOS"), osVersion: g.pick("", "17"),
		},
	}
	if g.IntN(2) == 0 {
		o.lock = TraitLock{"plan", "address.city"}
	}
	if g.IntN(2) == 0 {
		o.background = rules.Names{"identify", "E"}
	}
	return o
}

// choice is the name of a member, with its usual values.
type choice struct {
	name   string
	values []string
}

func traitValues() []string {
	return []string{`{"plan":"pro"}`, `{"plan":false}`, `{ "plan": false, "n": NaN }`, `{"address":{"city":"c"},"timezone":null}`, `{"a" : 1}`}
}

func pageValues() []string {
	return []string{`{"search":"?utm_source=s&utm_campaign=<c>"}`, `{"url": "/?%75tm_term=t", "path": "/p"}`, `{"name":"N"}`}
}

func contextMembers() []choice {
	products := []string{`{"name":"Own"}`, `{ "name": "", "version": "" }`, `{"version":"1","n":NaN}`, `{"name":true}`, `{"name":"a","name":null}`}
	return []choice{
		{"ip", []string{`"192.0.2.9"`}},
		{"visitorToken", []string{`"token"`, `"utm"`, `"ip"`}},
		{"browser", products},
		{"os", products},
		{"device", []string{`{"type":"kiosk"}`, `{"id": "d", "type": null}`}},
		{"location", []string{`{"country":"FR"}`, `{"city": "Bonn", "ip": 1}`}},
		{"campaign", []string{`{"name":"own"}`}},
		{"page", pageValues()},
		{"traits", traitValues()},
		{"traits.plan", []string{`"pro"`}},
		{`tr\u0061its.address`, []string{`{"city":"c","zip":1}`}},
		{"timezone", []string{`"Asia/Tokyo"`, `"Asia\/Tokyo"`}},
		{"active", []string{"true"}},
		{"usher", []string{`{"cause":"event"}`}},
		{"userAgent", []string{`"Firefox/1.0"`}},
		{"library", []string{`{"name":"analytics-swift"}`}},
		{"consent", []string{`{"categoryPreferences":{"Ads":true}}`}},
		{"consentManagement", []string{`{"allowedConsentIds":["Ads"]}`}},
		{`\u0069p`, []string{`"192.0.2.9"`}},
		{`o\u0073`, products},
		{"", []string{`"\"}{,\\"`, "\"\xff\""}},
	}
}

// members draws members, which may repeat. A third have a value of the wrong type, or an empty one.
func (g generator) members(choices []choice, count int) string {
	members := make([]string, count)
	for i := range members {
		c := choices[g.IntN(len(choices))]
		value := g.pick(c.values...)
		if g.IntN(3) == 0 {
			value = g.oddValue()
		}
		members[i] = g.space() + `"` + c.name + `"` + g.space() + ":" + g.space() + value + g.space()
	}
	return strings.Join(members, ",")
}

func (g generator) oddValue() string {
	return g.pick("null", `""`, "{}", "{ }", "[]", `["ip"]`, `"ip"`, "7", "false", "NaN", "-Infinity")
}

func (g generator) context() string {
	if g.IntN(10) == 0 {
		return g.oddValue()
	}
	return "{" + g.members(contextMembers(), g.IntN(12)) + g.space() + "}"
}

func (g generator) event() string {
	choices := []choice{
		{"type", []string{`"identify"`, `"identify"`, `"page"`, `"track"`}},
		{"event", []string{`"E"`}},
		{"userId", []string{`"u"`}},
		{"anonymousId", []string{`"a"`}},
		{"properties", pageValues()},
		{"traits", traitValues()},
		{"context", []string{g.context()}},
		{"timestamp", []string{`"2026-01-02T03:04:05Z"`}},
		{"sentAt", []string{`"2026-12-02T03:04:05Z"`}},
		{"receivedAt", []string{`"2026-01-02T03:04:06Z"`}},
		{"origin", []string{`"public"`}},
		{"unread", []string{"1"}},
	}
	if g.IntN(8) == 0 {
		return "{" + g.members(choices, g.IntN(3)) + "}"
	}
	return `{"context":` + g.space() + g.context() + "," + g.members(choices, 1+g.IntN(7)) + "}"
}

func (g generator) body() string {
	switch g.IntN(4) {
	case 0:
		return `{"batch": [` + g.event() + "," + g.oddValue() + "," + g.event() + `], "context": ` + g.context() + "}"
	case 1:
		return " [" + g.event() + ", " + g.event() + "]"
	default:
		return g.space() + g.event()
	}
}
