package migrate

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// fixtureStart is when the fixture's user was identified with the plan "pro". The user
// viewed a hat for 10 one second later, and a scarf for 30 after another.
const fixtureStart = 1767225600000

// fixture was encoded by the packages of commit 098f7d5.
type fixture struct {
	Definitions []json.RawMessage
	Snapshot    []byte
}

func readFixture(t *testing.T) (f fixture) {
	t.Helper()
	data, err := os.ReadFile("testdata/evaluation1.json")
	testutil.Must(t, err)
	testutil.Must(t, json.Unmarshal(data, &f))
	return f
}

func fixtureRevision(t *testing.T) *revision {
	t.Helper()
	r := &revision{manifest: manifest{Manifest: bus.Manifest{Revision: 1}}}
	for _, stored := range readFixture(t).Definitions {
		d, err := rewrite("fixture", stored)
		testutil.Must(t, err)
		r.documents, r.manifest.Audiences = append(r.documents, d), append(r.manifest.Audiences, bus.ManifestEntry{Version: 1})
	}
	testutil.Must(t, r.compile())
	return r
}

func convertSnapshot(r *revision, data []byte) (state []byte, err error) {
	u := &storedUser{user: user{key: "ann", revision: r, idle: 1800_000, texts: map[uint64]uint64{hash(`"hat"`): hash("hat")}}}
	if u.envelope, u.old, err = decodeOld(data); err != nil {
		return nil, err
	}
	return u.convert(rules.NewEvaluator(), session.Config{})
}

func TestStateContinuesWithoutLog(t *testing.T) {
	t.Parallel()
	r, ev := fixtureRevision(t), rules.NewEvaluator()
	state, err := convertSnapshot(r, readFixture(t).Snapshot)
	testutil.Must(t, err)
	s, err := session.Decode("ann", state, r.current, session.Config{})
	testutil.Must(t, err)
	var got []string
	for i, body := range []string{
		`"event": "View", "properties": {"sku": "hat", "price": 4}`,
		`"event": "Buy", "properties": {"sku": "scarf"}`,
		`"event": "View", "properties": {"sku": "sock"}`,
	} {
		event, err := r.current.DecodeEvent([]byte(`{"userId": "ann", `+body+`}`), membership.JSON)
		testutil.Must(t, err)
		out, err := s.Step(ev, rules.Input{Kind: rules.EventInput, At: fixtureStart + int64(i+1)*250_000, Seq: uint64(i + 4), Event: event})
		testutil.Must(t, err)
		for _, tr := range out.Transitions {
			got = append(got, fmt.Sprintf("%ds %s %s", (tr.Position.At-fixtureStart)/1000, tr.Audience, tr.Kind))
		}
	}
	want := []string{"62s limited exited", "250s sum entered", "500s sequence entered", "600s held entered", "750s count entered", "750s distinct entered"}
	if !slices.Equal(got, want) {
		t.Errorf("transitions = %q, want %q", got, want)
	}
}

// A damaged snapshot must give an error or a state, never a panic.
func TestDamagedSnapshots(t *testing.T) {
	t.Parallel()
	r, whole := fixtureRevision(t), readFixture(t).Snapshot
	for i := range whole {
		if _, err := convertSnapshot(r, whole[:i]); err == nil {
			t.Errorf("a snapshot cut off at byte %d was accepted", i)
		}
		for _, b := range []byte{0x00, 0x7f, 0x90, 0xc0, 0xdd, 0xff} {
			damaged := slices.Clone(whole)
			damaged[i] = b
			if state, err := convertSnapshot(r, damaged); err == nil && len(state) == 0 {
				t.Errorf("byte %d = %#x: neither a state nor an error", i, b)
			}
		}
	}
}

func TestRewrite(t *testing.T) {
	t.Parallel()
	const count = `"count": {"gte": 1}, "within": "session"`
	for _, c := range []struct{ old, want, code string }{
		{`{"event": ["A"], "count": {"eq": 3}, "within": "session"}`, `{event: A, count: {eq: 3}}`, "exact_count"},
		{`{"trait": "p", "neq": "a"}`, `{trait: p, neq: a, exists: true}`, "missing_value"},
		{`{"trait": "p", "not_contains": "a", "exists": false}`, `{trait: p, not_contains: a, exists: false, in: []}`, "missing_value"},
		{`{"session": "entry.page", "not_in": ["/"]}`, `{session: entry.page, not_in: [/], exists: true}`, "missing_value"},
		{`{"session": "duration", "gte": "5000ms"}`, `{session: age, gte: 5s}`, "session_age"},
		{`{"context": "p", "exists": false}`, `{not: {context: p, exists: true}}`, "missing_context"},
		{`{"trait": "p", "gte": 100}`, `{trait: p, gte: 100}`, "numeric_text"},
		{`{"trait": "p", "between": ["1", "a"]}`, `{trait: p, gte: 1, lte: a}`, "mixed_bounds"},
		{`{"page": ["A*", "B"], ` + count + `}`, `{page: ["A*", B], where: 'event in ["A*", "B"]'}`, "literal_star"},
		{`{"event": ["A*"], "where": "properties.x // c", ` + count + `}`, `{event: "A*", where: "event in [\"A*\"] && (properties.x // c\n)"}`, "literal_star"},
		{`{"event": ["A*"], "where": {"x": {"eq": "a"}}, ` + count + `}`, `{event: "A**", where: {x: a}}`, "longer_names"},
	} {
		got, err := rewrite("old", []byte(`{"audience": "a", "when": `+c.old+`}`))
		testutil.Must(t, err)
		want, err := rules.Parse("want.yaml", []byte("audience: a\nwhen: "+c.want))
		testutil.Must(t, err)
		if got.Digest() != want[0].Digest() || !slices.ContainsFunc(got.findings, func(f Finding) bool { return f.Code == c.code }) {
			t.Errorf("%s became %s with %+v, want %s with %s", c.old, got.Canonical(), got.findings, c.want, c.code)
		}
	}
}
