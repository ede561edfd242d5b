package membership

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

// TestAppendJSONEqualsLibrary compares the hand-written encoder with encoding/json, byte by byte.
func TestAppendJSONEqualsLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 10))
	texts := []string{"", "plain", "ü \"1\"", "d\u2028", "m\t\x00\x7f", "<A&B>", "a\xffb", `back\slash`, "a longer text that is plain, of several words"}
	text := func() string { return texts[r.IntN(len(texts))] }
	observed := []any{nil, true, 3, 1.5, 1e300, "x<y", []any{1.0, "a"}, map[string]any{"b": nil, "a": false}}
	for range 5000 {
		p := Published{N: r.Uint64(), Transition: Transition{
			Kind: Entered + TransitionKind(r.IntN(2)), Audience: AudienceKey(text()), Version: r.Uint64(), Shadow: r.IntN(2) == 0,
			Key: UserKey(text()), Scope: text(), UserID: text(), AnonymousID: text(), SessionID: text(), Cause: CauseEvent,
			Position: Position{At: r.Int64N(TimeMax), Seq: r.Uint64(), Order: r.IntN(9)}, MessageID: text(), EventName: text(), ExpiresAt: Never,
		}}
		if r.IntN(2) == 0 {
			p.ExpiresAt = r.Int64N(TimeMax)
		}
		for range r.IntN(3) {
			p.Because = append(p.Because, Reason{
				Condition: text(), Observed: observed[r.IntN(len(observed))], Needs: text(),
				True: r.IntN(2) == 0, Inexact: r.IntN(2) == 0, Decisive: r.IntN(2) == 0, Negated: r.IntN(2) == 0,
			})
		}
		want, err := libraryJSON(&p)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.AppendJSON([]byte("x")); string(got[1:]) != string(want) {
			t.Fatalf("got  %s\nwant %s", got[1:], want)
		}
	}
	sum := Published{Transition: Transition{Because: []Reason{{Observed: math.Inf(1)}}}}
	if got := sum.AppendJSON(nil); !json.Valid(got) {
		t.Errorf("got %s", got)
	}
}

func TestWithID(t *testing.T) {
	const (
		id  = `"id":"709585ffed0e87a91717f680529ddc7e"`
		old = `{"type":"entered","audience":"a","key":"u","position":"1-2-0","data":{"id":"x"}`
	)
	for data, want := range map[string]string{
		old + "}":                    old + "," + id + "}",
		old + "}\n":                  old + "," + id + "}",
		old + `,"id":"other"}`:       "",
		`{"type":"exited","id":"x"}`: "",
		`{"position":"x"}`:           "",
		"null":                       "",
		"":                           "",
	} {
		if got := string(WithID([]byte(data))); got != cmp.Or(want, data) {
			t.Errorf("WithID(%q) = %q, want %q", data, got, cmp.Or(want, data))
		}
	}
}

func TestLive(t *testing.T) {
	for _, c := range []struct {
		cause          Cause
		imported, want bool
	}{
		{CauseEvent, false, true},
		{CauseSessionStart, false, true},
		{CauseDeadline, false, true},
		{CauseMerge, false, true},
		{CauseEvent, true, false},
		{CauseRuleChanged, false, false},
		{CauseImport, false, false},
		{CauseReconciled, false, false},
	} {
		p := Published{Transition: Transition{Kind: Entered, Cause: c.cause, Imported: c.imported, Data: Values{"live": "x"}}}
		id, live := `,"id":"`+p.ID()+`"`, fmt.Sprint(`,"live":`, c.want)
		current := string(p.AppendJSON(nil))
		withoutLive := strings.Replace(current, live, "", 1)
		withoutBoth := strings.Replace(withoutLive, id, "", 1)
		if withoutLive == current {
			t.Fatalf("%s lacks %s", current, live)
		}
		for stored, want := range map[string]string{
			current:     current,
			withoutLive: strings.TrimSuffix(withoutLive, "}") + live + "}",
			withoutBoth: strings.TrimSuffix(withoutBoth, "}") + id + live + "}",
			"null":      "null",
			"":          "",
		} {
			if got := string(Complete(Complete([]byte(stored)))); got != want {
				t.Errorf("Complete(%s) = %s, want %s", stored, got, want)
			}
		}
	}
}

// TestFormatTimeEqualsLibrary formats random instants and every day.
func TestFormatTimeEqualsLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(11, 12))
	check := func(ms int64) {
		t.Helper()
		if got, want := FormatTime(ms), time.UnixMilli(ms).UTC().Format(wireTime); got != want {
			t.Fatalf("%d: got %s, want %s", ms, got, want)
		}
	}
	for range 100_000 {
		check(r.Int64N(TimeMax))
	}
	for day := int64(0); day < TimeMax/dayMillis; day += 1 + r.Int64N(3) {
		check(day * dayMillis)
	}
	for _, ms := range []int64{-1, TimeMax, TimeMax + 1, -62135596800000} {
		check(ms)
	}
}

const dayMillis = 24 * 60 * 60 * 1000

func libraryJSON(p *Published) ([]byte, error) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %s", p.Audience, p.Position, p.Key))
	w := wireTransition{
		Type: p.Kind.String(), ID: hex.EncodeToString(sum[:16]), Live: true, Audience: p.Audience, Version: p.Version, Key: p.Key,
		Scope: p.Scope, UserID: p.UserID, AnonymousID: p.AnonymousID, SessionID: p.SessionID,
		N: p.N, Position: p.Position.String(), At: FormatTime(p.Position.At),
		Cause: p.Cause, Because: p.Because, Shadow: p.Shadow,
	}
	if p.MessageID != "" || p.EventName != "" {
		w.Event = &wireEvent{MessageID: p.MessageID, Name: p.EventName}
	}
	if p.ExpiresAt != Never {
		at := FormatTime(p.ExpiresAt)
		w.ExpiresAt = &at
	}
	if w.Because == nil {
		w.Because = []Reason{}
	}
	// Not json.Marshal: a person reads "needs":">= 3", not \u003e.
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(w); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}

// TestPlainEnd puts every byte at every place of texts longer and shorter
// than a word, behind bytes that could be mistaken.
func TestPlainEnd(t *testing.T) {
	for _, filling := range []byte{'a', ' ', '!', '#', '[', ']', '~', 0x7f} {
		for length := range 20 {
			text := strings.Repeat(string(rune(filling)), length)
			for at := range length {
				for c := range 256 {
					s := text[:at] + string([]byte{byte(c)}) + text[at:]
					want := len(s)
					if c == '"' || c == '\\' || c < ' ' || c >= utf8.RuneSelf {
						want = at
					}
					for from := range min(at+1, 3) {
						if got := PlainEnd(s, from); got != want {
							t.Fatalf("plainEnd(%q, %d): got %d, want %d", s, from, got, want)
						}
					}
				}
			}
		}
	}
}
