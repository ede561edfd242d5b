package main

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestOtherAudiencesHaveAHeading(t *testing.T) {
	t.Parallel()
	x := &membership.Explanation{Audience: "keen", Ahead: []membership.Ahead{{Audience: "keen"}, {Audience: "a"}, {Audience: "b"}}}
	var out strings.Builder
	printAhead(&terminal{out: &out}, x)
	if got := out.String(); !strings.HasPrefix(got, "in other audiences") || strings.Count(got, "\n") != 3 {
		t.Errorf("got %q, want a heading and two lines", got)
	}
	out.Reset()
	x.Ahead = x.Ahead[:1]
	if printAhead(&terminal{out: &out}, x); out.Len() > 0 {
		t.Errorf("got %q without other audiences", out.String())
	}
}
