package audience

import (
	"math"
	"regexp"
	"strconv"
	"testing"
	"time"
)

func TestParseNumber(t *testing.T) {
	for text, want := range map[string]float64{
		"0": 0, "-0": 0, "7": 7, "-3": -3, "120.00": 120, "0.5": 0.5, "-0.25": -0.25, "9007199254740993": 9007199254740992,
	} {
		if got, ok := ParseNumber(text); !ok || got != want {
			t.Errorf("%q: got %v, %v, want %v", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "-", ".", "007", "00", "-01", "1e3", "1E3", "+31", "1,200", " 3", "3 ", ".5", "5.", "1.2.3", "0x1f", "inf", "NaN", "1_000", "٣", "--1"} {
		if got, ok := ParseNumber(text); ok {
			t.Errorf("%q: got %v, want that it is no number", text, got)
		}
	}
}

func TestTimestampsOfATimelineCountFromItsStart(t *testing.T) {
	defs, err := Parse("f", []byte(`
audience: a
when: {event: X}
tests:
  - start: 2026-06-01
    timeline:
      - {at: 10s, track: X, timestamp: 5s}
      - {at: 20s, traits: {p: 1}, timestamp: 1m30s}
      - {at: 30s, track: X, timestamp: "2026-06-01T00:00:07Z"}
    expect: []
`))
	if err != nil {
		t.Fatal(err)
	}
	test := defs[0].Tests[0]
	if want := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC).UnixMilli(); test.Start != want {
		t.Errorf("got start %d, want %d", test.Start, want)
	}
	for i, want := range []string{"2026-06-01T00:00:05Z", "2026-06-01T00:01:30Z", "2026-06-01T00:00:07Z"} {
		if got := test.Timeline[i].Event["timestamp"]; got != want {
			t.Errorf("line %d: got %v, want %s", i, got, want)
		}
	}
}

// TestExamplesHaveEveryWord checks that Examples covers every condition keyword.
func TestExamplesHaveEveryWord(t *testing.T) {
	seen := make(map[string]bool)
	for _, when := range Examples() {
		c := conditionOfText(t, when)
		if c.Label() == "" || c.Needs() == "" && len(c.Inner()) == 0 {
			t.Errorf("%s: got label %q and needs %q", when, c.Label(), c.Needs())
		}
		p := &parser{file: "f", src: when}
		for root := range p.documents() {
			for _, f := range root.fields {
				seen[f.name] = true
			}
		}
	}
	for _, word := range conditionWords() {
		if !seen[word] {
			t.Errorf("no example has %s", word)
		}
	}
}

// FuzzParseNumber compares with a pattern and the library.
func FuzzParseNumber(f *testing.F) {
	for _, seed := range []string{"7", "-7.50", "007", "1e3", "-0", "-", "1.", ".5", "123456789012345", "1234567890123456.7", "0.000000000000001"} {
		f.Add(seed)
	}
	number := regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?$`)
	f.Fuzz(func(t *testing.T, s string) {
		want, err := strconv.ParseFloat(s, 64)
		isNumber := number.MatchString(s) && err == nil
		if got, ok := ParseNumber(s); ok != isNumber || ok && got != want || math.Signbit(got) && got == 0 {
			t.Fatalf("%q: got %v, %t, want %v, %t", s, got, ok, want, isNumber)
		}
	})
}

func BenchmarkParseNumber(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		if _, ok := ParseNumber("278.55"); !ok {
			b.Fatal("no number")
		}
	}
}
