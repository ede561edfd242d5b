package membership

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestPlainInstantEqualsLibrary compares the fast path with package time, and requires it to accept the usual
// forms.
func TestPlainInstantEqualsLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	accepted := 0
	for range 300_000 {
		s := fmt.Sprintf("%04d-%02d-%02dT%02d:%02d:%02d", 1960+r.IntN(500), r.IntN(14), r.IntN(33), r.IntN(26), r.IntN(62), r.IntN(62))
		if r.IntN(2) == 0 {
			s += "." + strconv.Itoa(r.IntN(1e10))
		}
		s += []string{"Z", "Z", "Z", "z", "+01:00", ""}[r.IntN(6)]
		if r.IntN(5) == 0 {
			at := r.IntN(len(s))
			s = s[:at] + string(rune(' '+r.IntN(90))) + s[at+1:]
		}
		got, ok := plainInstant(s)
		if !ok {
			continue
		}
		accepted++
		want, err := time.Parse(time.RFC3339, s)
		if err != nil || got != want.UnixMilli() {
			t.Fatalf("%s: got %d, want %d, %v", s, got, want.UnixMilli(), err)
		}
	}
	if accepted < 20_000 {
		t.Errorf("%d instants accepted: too few", accepted)
	}
	for day := time.Date(1970, 1, 1, 23, 59, 59, 999e6, time.UTC); day.Year() < 2402; day = day.AddDate(0, 0, 1) {
		if got, ok := plainInstant(day.Format(wireTime)); !ok || got != day.UnixMilli() {
			t.Fatalf("%v: got %d, %t, want %d", day, got, ok, day.UnixMilli())
		}
	}
}

func TestParseDate(t *testing.T) {
	for text, want := range map[string]string{
		"2026-01-31":                     "2026-01-31T00:00:00Z",
		"2026-01-31T09:30:00.123456789Z": "2026-01-31T09:30:00.123456789Z",
		"2026-01-31 09:30":               "2026-01-31T09:30:00Z",
		"2026-01-31 09:30:00 UTC":        "2026-01-31T09:30:00Z",
		"2026-01-31T09:30:00+0200":       "2026-01-31T07:30:00Z",
		"2026-01-31 09:30:00.5+00":       "2026-01-31T09:30:00.5Z", // PostgreSQL
		"2026-01-31 09:30:00 +0200":      "2026-01-31T07:30:00Z",   // Ruby
		"2026-01-31 09:30:00 +0000 UTC":  "2026-01-31T09:30:00Z",   // Go
		"1767225600":                     "2026-01-01T00:00:00Z",
		"1767225600.5":                   "2026-01-01T00:00:00.5Z",
		"1767225600123":                  "2026-01-01T00:00:00.123Z",
		"1767225600123.25":               "2026-01-01T00:00:00.12325Z",
		"637243200":                      "1990-03-12T12:00:00Z",
		"637243200.0":                    "1990-03-12T12:00:00Z",
		"637243200123":                   "1990-03-12T12:00:00.123Z",
		"-767225600":                     "1945-09-09T01:46:40Z",
		"-2208988800000":                 "1900-01-01T00:00:00Z",
		"31536000":                       "1971-01-01T00:00:00Z",
		"-31536000000":                   "1969-01-01T00:00:00Z",
		"2016-12-31T23:59:60Z":           "2017-01-01T00:00:00Z",
	} {
		if got, ok := ParseDate(text); !ok || got.Format(time.RFC3339Nano) != want {
			t.Errorf("%q: got %v, %v, want %s", text, got, ok, want)
		}
	}
	for _, text := range []string{
		"", "yesterday", "2026-02-30", "2026-1-5", "20260131", "17672256000", "2026-01-31T25:00:00Z", "2026-01-31T",
		"0", "86400", "19900105", "16112000", "063724320", "637243200.5", "-2208988801", "-62135596800",
	} {
		if got, ok := ParseDate(text); ok {
			t.Errorf("%q: got %v, want that it is no date", text, got)
		}
	}
}

// FuzzParseDate compares instants and days with the library's, and knows Unix
// time by its digits.
func FuzzParseDate(f *testing.F) {
	for _, seed := range []string{"2026-12-16", "2026-12-16 10:00", "2026-12-16T10:00:00.123456789+02:00", "1767225600", "1767225600007", "1767225600.0005", "1767225600007.25"} {
		f.Add(seed)
	}
	unix := regexp.MustCompile(`^([0-9]{10}|[0-9]{13})(\.[0-9]*)?$`)
	f.Fuzz(func(t *testing.T, s string) {
		at, ok := ParseDate(s)
		number := ok && strings.Trim(s, "0123456789.") == ""
		if early := number && at.Unix() >= 1e7 && at.Unix() < 1e9; unix.MatchString(s) != number && !early {
			t.Fatalf("%q: got %v, %t", s, at, ok)
		}
		if want, err := time.Parse(time.RFC3339Nano, s); err == nil && ok && !at.Equal(want) {
			t.Fatalf("%q: got %v, want %v", s, at, want)
		}
		want, err := time.Parse(time.DateOnly, s)
		if isDay := ok && len(s) == len(time.DateOnly) && s[4] == '-'; isDay != (err == nil) || isDay && !at.Equal(want) {
			t.Fatalf("%q as a day: got %v, %t, want %v, %v", s, at, ok, want, err)
		}
	})
}
