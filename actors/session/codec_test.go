package session_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// richSession is a session with a record of every kind.
func richSession(t testing.TB, rs *rules.RuleSet) *session.Session {
	t.Helper()
	s, ev := session.New("u", rs, session.Config{}), rules.NewEvaluator()
	for i := range 20 {
		body := fmt.Sprintf(`{"type":"track","event":"A","userId":"u","anonymousId":"a","messageId":"m%d","context":{"sessionId":"s"}}`, i)
		if i == 10 {
			body = `{"type":"identify","userId":"u","traits":{"plan":"pro","n":1.5,"list":[true,null,{"x":"y"}]}}`
		}
		e, err := rs.DecodeEvent([]byte(body), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Step(ev, rules.Input{At: start + int64(i)*20_000, Seq: uint64(i + 1), Event: e}); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestDecodeRefusesAnotherRevision(t *testing.T) {
	saved := richSession(t, compileYAML(t, 1, richRules)).Encode(nil)
	if _, err := session.Decode("u", saved, compileYAML(t, 2, richRules), session.Config{}); !errors.Is(err, rules.ErrSnapshot) {
		t.Errorf("another revision: got %v, want ErrSnapshot", err)
	}
	if _, err := session.Decode("u", saved, compileYAML(t, 1, "audience: x\nwhen: {event: X}\n"), session.Config{}); !errors.Is(err, rules.ErrSnapshot) {
		t.Errorf("other rules: got %v, want ErrSnapshot", err)
	}
	if _, err := session.Decode("u", saved, compileYAML(t, 1, richRules), session.Config{}); err != nil {
		t.Errorf("the same rules, compiled again: %v", err)
	}
}

func TestDecodeRefusesEveryPrefix(t *testing.T) {
	rs := compileYAML(t, 1, richRules)
	saved := richSession(t, rs).Encode(nil)
	for n := range saved {
		if _, err := session.Decode("u", saved[:n], rs, session.Config{}); !errors.Is(err, rules.ErrSnapshot) {
			t.Fatalf("the first %d of %d bytes: got %v, want ErrSnapshot", n, len(saved), err)
		}
	}
}

func TestEncodeAppends(t *testing.T) {
	s := richSession(t, compileYAML(t, 1, richRules))
	want := append([]byte("before"), s.Encode(nil)...)
	if got := s.Encode([]byte("before")); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// FuzzDecode decodes arbitrary bytes. The result must be an error, or a state that steps without a panic and
// survives a round trip.
func FuzzDecode(f *testing.F) {
	rs := compileYAML(f, 1, richRules)
	saved := richSession(f, rs).Encode(nil)
	f.Add(saved)
	f.Add(session.New("u", rs, session.Config{}).Encode(nil))
	f.Add([]byte{0xdd, 0xff, 0xff, 0xff, 0xff})
	for i := 0; i < len(saved); i += 7 {
		broken := bytes.Clone(saved)
		broken[i] ^= 0x55
		f.Add(broken)
	}
	f.Fuzz(func(t *testing.T, state []byte) {
		s, err := session.Decode("u", state, rs, session.Config{})
		if err != nil {
			if !errors.Is(err, rules.ErrSnapshot) {
				t.Fatalf("%v is not ErrSnapshot", err)
			}
			return
		}
		again, err := session.Decode("u", s.Encode(nil), rs, session.Config{})
		if err != nil || !bytes.Equal(again.Encode(nil), s.Encode(nil)) {
			t.Fatalf("decoded, encoded and decoded again: %v", err)
		}
		at, seq := s.Applied()
		if at > start*2 || seq > 1<<60 {
			return
		}
		e, err := rs.DecodeEvent([]byte(`{"type":"track","event":"A","userId":"u"}`), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Step(rules.NewEvaluator(), rules.Input{At: max(at, start) + 60_000, Seq: seq + 1, Event: e}); err != nil {
			t.Fatal(err)
		}
	})
}

// TestMissedTimedEdits decodes a snapshot whose successor was lost, after edits of dates and lifecycles.
func TestMissedTimedEdits(t *testing.T) {
	const (
		pro    = "audience: a\nwhen: {trait: plan, eq: pro}\n"
		recent = "audience: a\nwhen: {trait: joined, within_last: %s}\n"
	)
	for _, c := range []struct {
		from, to string
		stable   bool
	}{
		{fmt.Sprintf(recent, "1d"), fmt.Sprintf(recent, "36h"), true},
		{fmt.Sprintf(recent, "1d"), fmt.Sprintf(recent, "7d"), false},
		{fmt.Sprintf(recent, "7d"), fmt.Sprintf(recent, "1d"), false},
		{fmt.Sprintf(recent, "7d"), fmt.Sprintf(recent, "3d"), false},
		{pro, pro + "---\naudience: b\nwhen: {trait: joined, more_than_ago: 30d}", false},
		{pro, pro + "cooldown: 1h", true},
		{pro + "hold_for: 2h", pro, false},
		{pro + "hold_for: 2h", pro + "hold_for: 1h", false},
		{pro, pro + "holdout: {percent: 10}", false},
	} {
		from, to := compileYAML(t, 1, c.from), compileYAML(t, 2, c.to)
		s := session.New("u", from, session.Config{})
		joined := time.UnixMilli(start).Add(-48 * time.Hour).UTC().Format(time.RFC3339)
		update := &rules.TraitUpdate{Key: "u", UserID: "u", Timestamp: start, Traits: map[string]any{"plan": "pro", "joined": joined}}
		if _, err := s.Step(rules.NewEvaluator(), rules.Input{Kind: rules.TraitsInput, At: start, Seq: 1, Traits: update}); err != nil {
			t.Fatal(err)
		}
		saved, change := s.Encode(nil), rules.Input{Kind: rules.RulesInput, At: start + 1, Seq: 2, Rules: to}
		_, err := session.DecodeUnaffected("u", saved, to, session.Config{})
		if skipped := session.NewProbe(session.Config{}).Unaffected("u", saved, from, change); skipped != c.stable || (err == nil) != c.stable {
			t.Errorf("%q to %q: skipped %t, decoding gives %v; want stable: %t", c.from, c.to, skipped, err, c.stable)
		}
	}
}

// TestDecodeUnaffected: a snapshot is valid under later rules only if they would have changed no decision.
func TestDecodeUnaffected(t *testing.T) {
	const first = "audience: pro\nwhen: {trait: plan, eq: pro}\n"
	from := compileYAML(t, 1, first)
	s := session.New("u", from, session.Config{})
	update := &rules.TraitUpdate{Key: "u", UserID: "u", Timestamp: start, Traits: map[string]any{"plan": "pro", "tier": "gold"}}
	if _, err := s.Step(rules.NewEvaluator(), rules.Input{Kind: rules.TraitsInput, At: start, Seq: 1, Traits: update}); err != nil {
		t.Fatal(err)
	}
	saved := s.Encode(nil)
	for later, want := range map[string]bool{
		first + "---\naudience: x\nwhen: {trait: tier, eq: silver}":                     true,
		first + "---\naudience: x\nwhen: {all: [{trait: tier, eq: gold}, {event: Hi}]}": true,
		first + "---\naudience: x\nwhen: {trait: tier, eq: gold}":                       false,
		first + "---\naudience: x\nwhen: {not: {trait: plan, eq: pro}}":                 true,
		first + "---\naudience: x\nwhen: {not: {trait: tier, eq: silver}}":              false,
		first + "---\naudience: x\nwhen: {event: Hi, count: 0, within: 7d}":             false,
		first + "---\naudience: x\nwhen: {trait: plan, eq: pro}":                        false,
		first + "---\naudience: x\nwhen: {audience: pro}":                               false,
		first + "status: paused": false,
		"audience: pro\nwhen: {all: [{trait: plan, eq: pro}, {event: Hi}]}": false,
		"audience: x\nwhen: {event: Hi}":                                    false,
	} {
		to := compileYAML(t, 2, later)
		change := rules.Input{Kind: rules.RulesInput, At: start + 1, Seq: 2, Rules: to}
		if got := session.NewProbe(session.Config{}).Unaffected("u", saved, from, change); got != want {
			t.Errorf("%s: Unaffected is %t, want %t", later, got, want)
		}
		if _, err := session.DecodeUnaffected("u", saved, to, session.Config{}); (err == nil) != want {
			t.Errorf("%s: got %v, want success: %t", later, err, want)
		}
	}
}

// TestProbeReadsEveryUsedTrait changes rules that read traits indirectly. The probe omits the other traits.
func TestProbeReadsEveryUsedTrait(t *testing.T) {
	from := compileYAML(t, 1, "audience: x\nwhen: {event: Hi}")
	s := session.New("u", from, session.Config{})
	update := &rules.TraitUpdate{Key: "u", UserID: "u", Timestamp: start, Traits: map[string]any{
		"age": 30.0, "flat.city": "Oslo", "home": map[string]any{"city": "Oslo"}, "list": []any{1.0}, "none": nil, "spent": 5.0,
	}}
	if _, err := s.Step(rules.NewEvaluator(), rules.Input{Kind: rules.TraitsInput, At: start, Seq: 1, Traits: update}); err != nil {
		t.Fatal(err)
	}
	probe := session.NewProbe(session.Config{})
	for when, want := range map[string]bool{
		"{trait: home.city, eq: Oslo}":                                    false,
		"{trait: flat.city, eq: Oslo}":                                    false,
		"{trait: home.city, eq: Rome}":                                    true,
		"{trait: list, exists: false}":                                    true,
		"{attribute: s, gt: 4}\n---\nattribute: s\nvalue: {trait: spent}": false,
		"{attribute: s, gt: 6}\n---\nattribute: s\nvalue: {trait: spent}": true,
	} {
		change := rules.Input{Kind: rules.RulesInput, At: start + 1, Seq: 2, Rules: compileYAML(t, 2, "audience: x\nwhen: "+when)}
		if got := probe.Unaffected("u", s.Encode(nil), from, change); got != want {
			t.Errorf("%s: Unaffected is %t, want %t", when, got, want)
		}
	}
}
