package importer

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const cutoff = 20_000 * day

// offline is an installation without NATS, whose conditions are all live since the cutoff.
type offline struct {
	*history.History // never called

	t           *testing.T
	run         *dryrun.Run
	log         []dryrun.Message
	transitions []membership.Published

	added     int64  // when the conditions were added
	recreated uint64 // the revision that last added them, if it matters
	earlier   map[string]int64
	options   Options
	purged    int // how many messages of the log an import no longer finds
	summaries []summary
}

func (o *offline) Rules() *rules.RuleSet  { return o.run.Rules() }
func (*offline) Live(uint64) int64        { return cutoff }
func (o *offline) Added(uint64) int64     { return o.added }
func (*offline) Existed(_, _ uint64) bool { return true }

func (o *offline) Earlier(uint64) map[string]int64 { return o.earlier }

func (o *offline) AddedAfter(_, revision uint64) bool { return o.recreated > revision }

func compile(t *testing.T, revision uint64, text string) *rules.RuleSet {
	t.Helper()
	defs, err := rules.Parse("test.yaml", []byte(text))
	testutil.Must(t, err)
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(revision, versioned)
	testutil.Must(t, err)
	return set
}

func newOffline(t *testing.T, set *rules.RuleSet) *offline {
	o := &offline{t: t}
	o.run = dryrun.New(set, session.Config{}, func(p *membership.Published) { o.transitions = append(o.transitions, p.Clone()) })
	return o
}

func (o *offline) next(m dryrun.Message) dryrun.Message {
	m.Seq = uint64(2*len(o.log) + 2)
	o.log = append(o.log, m)
	return m
}

func (o *offline) send(at int64, body string) {
	o.t.Helper()
	testutil.Must(o.t, o.run.Apply(o.next(dryrun.Message{Kind: rules.EventInput, At: at, Body: []byte(body)})))
}

func (o *offline) edit(at int64, text string) {
	o.t.Helper()
	past := slices.Clone(o.log)
	change := dryrun.Change{At: at, Seq: o.next(dryrun.Message{Kind: rules.TickInput, At: at}).Seq, Rules: compile(o.t, o.Rules().Revision()+1, text)}
	testutil.Must(o.t, o.run.Replace(change, func(_ int64, each func(dryrun.Message)) error {
		for _, m := range past {
			each(m)
		}
		return nil
	}))
}

// plan returns a planned batch, which the caller closes.
func (o *offline) plan(now int64, lines []string) *Batch {
	o.t.Helper()
	b, err := NewBatch(o, time.UnixMilli(now), o.options)
	testutil.Must(o.t, err)
	b.earlier = o.summaries
	for _, line := range lines {
		testutil.Must(o.t, b.Add([]byte(line)))
	}
	add := b.logReader()
	for _, m := range o.log[o.purged:] {
		testutil.Must(o.t, add(m.Body, membership.JSON, m.At))
	}
	if b.logBegins = history.Always; o.purged > 0 {
		b.logBegins = now
	}
	testutil.Must(o.t, b.plan())
	return b
}

// check returns the code of the refusal, or else those of the warnings.
func (o *offline) check(now int64, lines []string) string {
	o.t.Helper()
	b := o.plan(now, lines)
	defer b.Close()
	warnings, err := b.check()
	var refusal *Refusal
	if errors.As(err, &refusal) {
		return "refused: " + refusal.Code
	}
	var codes []string
	for _, w := range warnings {
		codes = append(codes, w.Code)
	}
	return strings.Join(codes, " ")
}

func (o *offline) messages(now int64, lines []string) (all []message) {
	o.t.Helper()
	b := o.plan(now, lines)
	defer b.Close()
	o.summaries = b.addSummaries(o.summaries, true)
	cutoffs, err := b.cutoffs()
	testutil.Must(o.t, err)
	for part := range parts {
		testutil.Must(o.t, b.messages(part, cutoffs, func(m message) error { all = append(all, m); return nil }))
	}
	return all
}

// load imports lines, and passes each user's state through a snapshot after every message.
func (o *offline) load(now int64, lines []string) {
	o.t.Helper()
	for _, m := range o.messages(now, lines) {
		o.send(now, string(m.payload))
		s := o.run.Session(m.key)
		restored, err := session.Decode(m.key, s.Encode(nil), o.Rules(), session.Config{})
		testutil.Must(o.t, err)
		*s = *restored
	}
}

func (o *offline) attribute(key membership.UserKey, name string) any {
	return o.run.Profile(key, false).Values[name]
}

func (o *offline) expect(key membership.UserKey, name string, want float64) {
	o.t.Helper()
	if got := o.attribute(key, name); fmt.Sprint(got) != fmt.Sprint(want) {
		o.t.Errorf("%s of %s is %v, want %v", name, key, got, want)
	}
}

func order(idField, id string, at int64, total int) string {
	return fmt.Sprintf(`{%q:%q,"event":"Order","timestamp":%q,"properties":{"total":%d}}`, idField, id, membership.FormatTime(at), total)
}

func identify(anonymous, user string, at int64) string {
	return fmt.Sprintf(`{"type":"identify","anonymousId":%q,"userId":%q,"timestamp":%q}`, anonymous, user, membership.FormatTime(at))
}

const spent = "attribute: spent\nvalue: {sum: total, of: Order, within: lifetime}\n---\n"

func TestLifetimeSumOver5000Events(t *testing.T) {
	t.Parallel()
	const audiences = `audience: vip
when: {sum: total, of: Order, within: lifetime, gte: 10000}
---
audience: midway
when: {sum: total, of: Order, within: lifetime, between: [100, 9000]}
---
audience: active
when: {event: Order}
---
`
	o := newOffline(t, compile(t, 1, spent+audiences))
	var lines []string
	for i := range int64(5000) { // 500 share each timestamp, and are identical
		lines = append(lines, order("userId", "u", cutoff-(10-i/500)*day, 2))
	}
	now := cutoff + day
	o.send(cutoff, lines[4999]) // arrived live, but late
	lines = append(lines, order("userId", "u", cutoff+1, 7))
	o.send(cutoff+1, lines[5000])
	testutil.Must(t, o.run.Advance(now))
	o.transitions = nil

	o.load(now, lines)
	o.expect("u", "spent", 10_007)
	if got := o.transitions; len(got) != 1 || got[0].Audience != "vip" || got[0].Cause != membership.CauseImport || !got[0].Imported || got[0].SessionID != "" {
		t.Fatalf("got %+v, want one imported entry outside any session", got)
	}
	o.load(now, lines)
	o.load(now, lines[1000:3000])
	o.expect("u", "spent", 10_007)

	// An edited total keeps what was imported. A new one gets nothing from the logged import.
	edited := spent + strings.Replace(audiences, "10000", "10008", 1) + "attribute: orders\nvalue: {event: Order, within: lifetime}\n"
	edited = strings.Replace(edited, "between: [100, 9000]", "gte: 10008", 1)
	o.edit(now+1, edited)
	o.expect("u", "orders", 2)
	o.load(now+2, lines)
	o.expect("u", "orders", 5001)
	o.expect("u", "spent", 10_007)
}

func TestLedgerFollowsEdits(t *testing.T) {
	t.Parallel()
	vip := func(op string) string {
		return "audience: a\nwhen: {sum: total, of: Order, within: lifetime, " + op + "}"
	}
	o := newOffline(t, compile(t, 1, vip("gte: 1")))
	lines := []string{order("userId", "u", cutoff-day, 5)}
	for i, when := range []string{vip("eq: 5"), "audience: a\nwhen: {event: X}", vip("eq: 5")} {
		o.load(cutoff+int64(i), lines)
		o.edit(cutoff+int64(i), when)
		o.load(cutoff+int64(i), lines)
		if member := len(o.run.Profile("u", false).Memberships) == 1; member != (i != 1) {
			t.Errorf("after edit %d: member is %t", i, member)
		}
	}
}

// TestCallWithRepeatedIDAssignsImportedHistory uses the form in which the gateway stores Snowplow's sign-ins.
func TestCallWithRepeatedIDAssignsImportedHistory(t *testing.T) {
	t.Parallel()
	bothIDs := func(user string, at int64, total int, ids string) string {
		return "{" + ids + "," + order("userId", user, at, total)[1:]
	}
	lines := []string{
		order("anonymousId", "a", cutoff-9*day, 1),
		bothIDs("u", cutoff-8*day, 20, `"anonymousId":"a","previousId":"a"`),
		order("anonymousId", "a", cutoff-7*day, 300),
		bothIDs("v", cutoff-6*day, 4000, `"anonymousId":"a"`),
	}
	o := newOffline(t, compile(t, 1, spent))
	for range 2 {
		o.load(cutoff+day, lines)
		for key, want := range map[membership.UserKey]float64{"u": 21, "a": 300, "v": 4000} {
			o.expect(key, "spent", want)
		}
	}
}

func TestSignedInAndRenamedIDs(t *testing.T) {
	t.Parallel()
	o := newOffline(t, compile(t, 1, spent+"audience: midway\nwhen: {attribute: spent, between: [1, 999]}\n---\naudience: vip\nwhen: {attribute: spent, gte: 1000}"))
	o.send(cutoff, identify("a", "u", cutoff))
	o.send(cutoff, `{"type":"alias","previousId":"old","userId":"new"}`)
	lines := []string{order("userId", "old", cutoff-day, 1000), order("anonymousId", "b", cutoff-9*day, 600), identify("b", "v", cutoff-8*day),
		order("userId", "v", cutoff-7*day, 400), order("anonymousId", "b", cutoff-6*day, 0)}
	for i := range int64(1000) {
		lines = append(lines, order("anonymousId", "a", cutoff-day-i, 1))
	}
	for range 2 {
		o.load(cutoff+day, lines)
	}
	testutil.Must(t, o.run.Advance(cutoff+2*day))
	for key, want := range map[membership.UserKey]float64{"u": 1000, "new": 1000, "v": 1000, "a": 0, "old": 0, "b": 0} {
		o.expect(key, "spent", want)
	}
	for _, got := range o.transitions {
		if got.Audience != "vip" || got.Cause != membership.CauseImport || !got.Imported {
			t.Errorf("unexpected %+v", got)
		}
	}
	if len(o.transitions) != 3 {
		t.Errorf("%d transitions, want 3", len(o.transitions))
	}
}

func TestInterruptedUserIsEvaluatedAndCompleted(t *testing.T) {
	t.Parallel()
	o := newOffline(t, compile(t, 1, spent+"audience: buyers\nwhen: {event: Order, within: lifetime}"))
	var lines []string
	for i := range int64(1000) {
		lines = append(lines, order("userId", "u", cutoff-day-i, 1))
	}
	o.send(cutoff, string(o.messages(cutoff, lines)[0].payload))
	if len(o.transitions) != 0 {
		t.Fatalf("evaluated before the last message: %+v", o.transitions)
	}
	testutil.Must(t, o.run.Advance(cutoff+day))
	if len(o.transitions) != 1 || !o.transitions[0].Imported {
		t.Errorf("got %+v, want an imported entry at the deadline", o.transitions)
	}
	o.load(cutoff+day, lines)
	o.expect("u", "spent", 1000)
}

func TestBadInput(t *testing.T) {
	t.Parallel()
	o := newOffline(t, compile(t, 1, spent))
	b, err := NewBatch(o, time.UnixMilli(cutoff), Options{})
	testutil.Must(t, err)
	defer b.Close()
	good := order("userId", "u", cutoff-day, 1)
	for _, line := range []string{
		`{"userId":"u","event":"Order"}`, `{"event":"Order","timestamp":"2024-01-01T00:00:00Z"}`, "[", order("userId", "null", cutoff-day, 1),
		strings.Replace(good, `"total"`, `"note":"`+strings.Repeat("x", eventMax)+`","total"`, 1),
		strings.Replace(good, `"total"`, `"deep":`+strings.Repeat("[", 29)+strings.Repeat("]", 29)+`,"total"`, 1),
	} {
		if err := b.Add([]byte(line)); !errors.Is(err, ErrInvalid) {
			t.Errorf("%.80s: got %v", line, err)
		}
	}
	payload := string(o.messages(cutoff, []string{good})[0].payload)
	for _, body := range []string{
		strings.Replace(payload, "{", `{"origin":"public",`, 1), `{"type":"import","userId":"u"}`,
		strings.Replace(payload, `}],"more"`, `},{"event":"Order"}],"more"`, 1), strings.Replace(payload, `}],"more"`, `},7],"more"`, 1),
	} {
		var rejection *membership.Rejection
		if err := o.run.Apply(o.next(dryrun.Message{At: cutoff, Body: []byte(body)})); !errors.As(err, &rejection) {
			t.Errorf("%s: got %v", body, err)
		}
	}
	o.expect("u", "spent", 0)
	o.send(cutoff, payload)
	o.expect("u", "spent", 1)
}

func randomDefinitions(r *rand.Rand) string {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	var text strings.Builder
	for i := range 12 {
		scope := "within: " + pick("lifetime", "lifetime", "5d", "30d", "{this: month}") + pick("", "", "", ", since: C")
		events, n := pick("A", "B", "[A, B]", `"*"`)+pick("", "", ", where: {k: x}"), fmt.Sprint(1+r.IntN(6))
		value := pick("event: "+events, pick("sum", "avg", "min", "max", "distinct", "first", "last")+": v, of: "+events)
		when := fmt.Sprintf("{%s, %s, %s: %s}", value, scope, pick("gte", "lt", "eq"), n)
		if strings.HasPrefix(value, "event") {
			when = fmt.Sprintf("{%s, %s, count: {%s: %s}%s}", value, scope, pick("gte", "lt", "eq"), n, pick("", "", ", per: k"))
		}
		if r.IntN(4) == 0 {
			when = "{sequence: [{event: A}, {event: B, within: 1d}, " + pick("{event: C}", "{absent: C, for: 2d}") + "], within: " + pick("lifetime", "9d, lasts: 20d") + "}"
		}
		fmt.Fprintf(&text, "audience: a%d\nwhen: {all: [{event: [A, B, C], within: lifetime}, {%s: [%s]}]}\n---\nattribute: v%d\nvalue: {%s, %s}\n---\n",
			i, pick("all", "none"), when, i, value, scope)
	}
	return text.String()
}

type timedLine struct {
	at   int64
	line string
}

// randomTraffic returns 60 days before the cutoff and 10 after. Each device has one user.
func randomTraffic(r *rand.Rand) (all []timedLine) {
	gap := []int64{day / 10, day / 2, 3 * day}[r.IntN(3)]
	for at := cutoff - 60*day; at < cutoff+10*day; at += 1 + r.Int64N(gap) {
		user := r.IntN(3)
		id := fmt.Sprintf(`"userId":"u%d"`, user)
		if r.IntN(4) == 0 {
			id = fmt.Sprintf(`"anonymousId":"d%d"`, user)
		}
		line := fmt.Sprintf(`{%s,"event":"%c","messageId":"m%d","timestamp":%q,"properties":{"v":%d,"k":"%c"}}`,
			id, "AABBC"[r.IntN(5)], at, membership.FormatTime(at), r.IntN(7), "xyz"[r.IntN(3)])
		if r.IntN(20) == 0 {
			line = identify(fmt.Sprint("d", user), fmt.Sprint("u", user), at)
		}
		all = append(all, timedLine{at, line})
	}
	return all
}

var seeds = flag.Uint64("import-seeds", 24, "seeds of the property tests")

// Whenever and however often the past is imported, the result is that of sending it live.
func TestImportThenLiveEqualsAllLive(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		r := rand.New(rand.NewPCG(seed, 31))
		definitions, traffic := randomDefinitions(r), randomTraffic(r)
		replayed := cutoff - []int64{0, 0, 5 * day, 50 * day}[r.IntN(4)] // from then on, events also arrive live
		set := compile(t, 1, definitions)
		live, imported := newOffline(t, set), newOffline(t, set)
		var source []string
		for _, e := range traffic {
			live.send(e.at, e.line)
			if e.at >= replayed && strings.Contains(e.line, "messageId") { // the warehouse has another clock
				e.line = strings.Replace(e.line, membership.FormatTime(e.at), membership.FormatTime(e.at+r.Int64N(10*minute)-5*minute), 1)
			}
			source = append(source, e.line)
		}
		source = append(source, source[:len(source)/5]...)
		r.Shuffle(len(source), func(i, j int) { source[i], source[j] = source[j], source[i] })
		end := cutoff + 10*day
		for _, e := range traffic {
			if e.at > cutoff+hour && r.IntN(len(traffic)/7+1) == 0 {
				imported.load(e.at, source)
			}
			if e.at >= replayed {
				imported.send(max(e.at, cutoff), e.line)
			}
		}
		imported.load(end, source)
		imported.purged = len(imported.log)
		imported.load(end, source)
		imported.expectEqual(live, end, fmt.Sprintf("seed %d\n%s", seed, definitions))
	}
}

// expectEqual compares the profiles of random traffic with a reference, soon after its end and later.
func (o *offline) expectEqual(reference *offline, end int64, about string) {
	o.t.Helper()
	for _, at := range []int64{end + 60_000, end + 8*day} {
		testutil.Must(o.t, errors.Join(reference.run.Advance(at), o.run.Advance(at)))
		for _, key := range []membership.UserKey{"u0", "u1", "u2", "d0", "d1", "d2"} {
			want, got := reference.run.Profile(key, false), o.run.Profile(key, false)
			if !slices.Equal(got.Memberships, want.Memberships) || !reflect.DeepEqual(got.Values, want.Values) {
				gotJSON, _ := json.Marshal(got)
				wantJSON, _ := json.Marshal(want)
				o.t.Fatalf("%s:\n got %s\nwant %s\n%s", key, gotJSON, wantJSON, about)
			}
		}
	}
}

func TestOneEventNameDoesNotCoverAllEvents(t *testing.T) {
	o := newOffline(t, compile(t, 1, `{audience: inactive, when: {not: {event: "*", within: 30d}}}`))
	ordered := order("userId", "u", cutoff-1000, 1)
	for want, lines := range [][]string{{ordered}, {ordered, strings.Replace(ordered, "Order", "Visit", 1)}} {
		b := o.plan(cutoff, lines)
		if got, _ := b.coverage(); len(got) != want {
			t.Errorf("%d names: got the coverage %v, want %d", len(lines), got, want)
		}
		b.Close()
	}
}
