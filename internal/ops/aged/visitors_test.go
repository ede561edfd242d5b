package aged_test

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/testutil"
)

func memoryFinding(t *testing.T, in *agedtest.Installation) bus.Finding {
	t.Helper()
	findings := bus.Examine(t.Context(), bus.Config{URL: in.URL})
	i := slices.IndexFunc(findings, func(f bus.Finding) bool { return f.Check == "memory" })
	if i < 0 {
		t.Fatalf("got %+v, want a finding about memory", findings)
	}
	return findings[i]
}

// projection returns the new visitors a day and the projected subjects that doctor reports.
func projection(t *testing.T, in *agedtest.Installation) (perDay, subjects float64) {
	t.Helper()
	var f bus.Finding
	testutil.Eventually(t, func() error { // on a busy machine, the sample can exceed its timeout
		if f = memoryFinding(t, in); strings.Contains(f.Found, context.DeadlineExceeded.Error()) {
			return fmt.Errorf("got %+v, want a projection", f)
		}
		return nil
	})
	m := regexp.MustCompile(`about ([\d,]+) new .* about ([\d,]+);`).FindStringSubmatch(f.Found)
	if m == nil || f.Severity != bus.Fine {
		t.Fatalf("got %+v, want a projection that is fine", f)
	}
	perDay, _ = strconv.ParseFloat(strings.ReplaceAll(m[1], ",", ""), 64)
	subjects, _ = strconv.ParseFloat(strings.ReplaceAll(m[2], ",", ""), 64)
	return perDay, subjects
}

// TestDoctorProjectsTheShopsVisitors has more snapshots in a shard than doctor reads.
func TestDoctorProjectsTheShopsVisitors(t *testing.T) {
	t.Parallel()
	in := agedtest.Start(t, agedtest.Config{Events: 15_000})
	seen := make(map[string]bool)
	var arrivals float64
	for e := range in.Shop.Visits() {
		if strings.HasPrefix(e.Key, "anon-") && !seen[e.Key] && time.Since(e.At) < 24*time.Hour {
			arrivals++
		}
		seen[e.Key] = true
	}
	perDay, blank := projection(t, in)
	if math.Abs(perDay-arrivals) > arrivals/4 {
		t.Errorf("new visitors a day: got %v, want about %v", perDay, arrivals)
	}
	in.Apply("audience: first-visit\nwhen: {all: [{session: number, eq: 1}, {event: Unsent}]}")
	in.Restart()
	_, kept := projection(t, in)
	if got, want := kept-blank, arrivals*(30-5); math.Abs(got-want) > want/3 {
		t.Errorf("subjects of a definition that keeps everybody: got %v, want about %v", got, want)
	}
}

func TestApplyNotesOnlyTheDefinitionsThatKeepManyVisitors(t *testing.T) {
	t.Parallel()
	in := agedtest.Start(t, agedtest.Config{})
	svc := in.Node.Control()
	for _, step := range []struct {
		text string
		want []string
	}{
		{"audience: a\nwhen: {event: Product Viewed, within: 7d}", nil},
		{"audience: a\nwhen: {event: Product Added, within: lifetime}", nil},
		{"audience: a\nwhen: {event: Product Viewed, within: 30d}", []string{"recent visitors"}},
		{"audience: a\nwhen: {event: Product Viewed, within: 30d, count: 2}", nil},
		{"audience: b\nwhen: {session: number, eq: 1}", []string{"b keeps every anonymous visitor for 30d", "b does not count their sessions"}},
		{"audience: b\nwhen: {session: number, eq: 2}", nil},
		{"audience: c\nwhen: {none: [{event: Product Added, within: 1d}]}", []string{"c keeps every anonymous visitor", "c does not admit them"}},
	} {
		documents, err := control.Kinds{}.Parse(map[string][]byte{"a.yaml": []byte(step.text)})
		testutil.Must(t, err)
		var review *control.Review
		_, err = svc.Apply(t.Context(), control.Actor{}, &control.Request{Documents: documents, Confirm: func(ctx context.Context, plan *control.Plan) (err error) {
			testutil.Eventually(t, func() error { // a review omits the note if its sample takes too long
				if review, err = svc.Review(ctx, plan); err == nil && len(review.Warnings) < len(step.want) {
					return fmt.Errorf("%s: got %d notes, want %q", step.text, len(review.Warnings), step.want)
				}
				return nil
			})
			return err
		}})
		testutil.Must(t, err)
		if len(review.Warnings) != len(step.want) {
			t.Fatalf("%s: got %v, want %q", step.text, review.Warnings, step.want)
		}
		for i, want := range step.want {
			if got := review.Warnings[i]; !got.Note || !strings.Contains(got.Message, want) {
				t.Errorf("%s: got %v, want a note with %q", step.text, got, want)
			}
		}
	}
}
