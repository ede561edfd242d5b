package rules

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestClockChanges steps minute by minute through the days around daylight saving changes. The result must
// not flip before the predicted instant, and must flip at it unless that is only a recheck.
func TestClockChanges(t *testing.T) {
	hours := []audience.Operator{{Op: audience.OpGte, Operand: 1.0}, {Op: audience.OpLt, Operand: 3.0}}
	for _, tc := range []struct {
		zone, from string
		days       []string
	}{
		{"Europe/London", "2026-03-28T00:00:00Z", nil},
		{"Europe/London", "2026-10-24T00:00:00Z", []string{"sun"}},
		{"Australia/Lord_Howe", "2026-04-03T00:00:00Z", nil},
		{"Asia/Kathmandu", "2026-01-01T00:00:00Z", []string{"fri", "mon"}},
		{"", "2026-02-27T00:00:00Z", nil},
		{"Europe/London", "2028-12-29T00:00:00Z", nil}, // a leap year's end
	} {
		l, err := newClockLeaf(&audience.TimeOfDay{Hour: hours, Weekdays: tc.days, Zone: tc.zone}, new(audience.Zones))
		if err != nil {
			t.Fatal(err)
		}
		from, err := time.Parse(time.RFC3339, tc.from)
		if err != nil {
			t.Fatal(err)
		}
		e := NewEvaluator()
		next := from.UnixMilli()
		changes := 0
		for at := next; at < from.UnixMilli()+5*24*3600_000; at += 60_000 {
			e.At(at)
			if at == next {
				_, next = l.evaluate(e, 0)
				changes++
			}
			if at > next {
				t.Fatalf("%s: %d was told, which is no full minute", tc.zone, next)
			}
			e.At(at + 60_000)
			if after := l.holds(e, 0); after != l.hours.Open(l.local(e, at)) && at+60_000 != next {
				t.Fatalf("%s: the truth changes at %s, told %s", tc.zone, membership.FormatTime(at+60_000), membership.FormatTime(next))
			}
		}
		if changes < 3 {
			t.Errorf("%s: %d changes in five days", tc.zone, changes)
		}
	}
}

func TestBucketShares(t *testing.T) {
	l := newBucketLeaf(&audience.Bucket{Percent: 12.34, Salt: "s"})
	if l.limit != 1234 {
		t.Fatalf("limit: got %d, want 1234", l.limit)
	}
	// By the definition of FNV-1a, byte by byte.
	hash := uint64(14695981039346656037)
	for _, c := range []byte("s/a b") {
		hash = (hash ^ uint64(c)) * 1099511628211
	}
	if got, want := l.bucket("a b"), hash%10_000; got != want {
		t.Errorf("bucket: got %d, want %d", got, want)
	}
}

// Package audience applies the operators of hour itself, because its parser refuses hours that never match.
func TestHoursAgreeWithOtherComparisons(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"9", "[0, 23]", "{neq: 0}", "{not_in: [3, 4]}", "{gt: 9, lte: 21}", "{gte: 9, lt: 24}", "{between: [9, 17]}"} {
		written, err := audience.ParseHours("send_during", []byte("weekday: sun\nhour: "+text))
		if err != nil {
			t.Fatal(err)
		}
		stored, err := audience.ParseHours("send_during", written.HoursJSON())
		if err != nil {
			t.Fatal(err)
		}
		compare, err := prepareComparison(&audience.Comparison{Operators: written.Hour})
		if err != nil {
			t.Fatal(err)
		}
		for hour, got := range stored.Hours()[time.Sunday] {
			if v := valueOf(hour); got != compare.holds(&v, 0) {
				t.Errorf("%s at %d:00: got %t, want %t", text, hour, got, !got)
			}
		}
	}
}
