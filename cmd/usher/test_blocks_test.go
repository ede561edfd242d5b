package main

import (
	"strings"
	"testing"
)

// TestTestBlocks runs blocks that must pass and blocks that must fail, one for
// each sentence of SPEC.md on test blocks.
func TestTestBlocks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		block string
		code  int
	}{
		"lines are in log order": {`
    timeline: [{at: 10s, track: A}, {at: 5s, track: B}]
    expect: [{at: 10s, entered: true}, {at: 20s, exited: true}]`, exitUsage},
		"an event that occurred earlier says so": {`
    timeline: [{at: 10s, track: B}, {at: 10s, track: A, timestamp: "2026-01-01T00:00:05Z"}]
    expect: [{at: 10s, entered: true}, {at: 15s, exited: true}]`, exitOK},
		"traits are an update at 0s, before the first line": {`
    traits: {x: 1}
    timeline: [{at: 0s, identify: {x: 2}}, {at: 1s, track: A}]
    expect: [{at: 1s, entered: true}]`, exitOK},
		"time runs on to the last expectation": {`
    timeline: [{at: 0s, track: A}]
    expect: [{at: 0s, entered: true}, {at: 10s, exited: true}]`, exitOK},
		"a millisecond early is a difference": {`
    timeline: [{at: 0s, track: A}]
    expect: [{at: 0s, entered: true}, {at: 9s999ms, exited: true}]`, exitDifference},
		"a millisecond late is a difference": {`
    timeline: [{at: 0s, track: A}]
    expect: [{at: 0s, entered: true}, {at: 10s1ms, exited: true}]`, exitDifference},
		"what is not listed before the last fails": {`
    timeline: [{at: 0s, track: A}, {at: 20s, track: A}]
    expect: [{at: 0s, entered: true}, {at: 20s, entered: true}]`, exitDifference},
		"what comes after the last, and before the timeline's end, fails": {`
    timeline: [{at: 0s, track: A}, {at: 20s, track: B}]
    expect: [{at: 0s, entered: true}]`, exitDifference},
		"what comes after both does not matter": {`
    timeline: [{at: 0s, track: A}, {at: 9s, track: B}]
    expect: [{at: 0s, entered: true}]`, exitOK},
		"an empty expect: none up to the last line": {`
    timeline: [{at: 0s, track: B}, {at: 20s, track: B}]
    expect: []`, exitOK},
		"an empty expect: one is too many": {`
    timeline: [{at: 0s, track: B}, {at: 20s, track: A}]
    expect: []`, exitDifference},
		"start says when 0s is": {`
    start: 2026-06-01T08:59:59Z
    timeline: [{at: 0s, track: C}, {at: 2s, track: B}]
    expect: [{at: 1s, entered: true}]`, exitOK},
		"without start, 0s is midnight of 1 January 2026": {`
    timeline: [{at: 0s, track: C}, {at: 32399s999ms, track: C}]
    expect: []`, exitOK},
		"without start, nine hours later": {`
    timeline: [{at: 32399s, track: C}]
    expect: [{at: 9h, entered: true}]`, exitOK},
	} {
		file := write(t, "blocks.yaml", `audience: a
when:
  any:
    - {event: A, within: 10s}
    - {all: [{event: C, within: 1h}, {time: {hour: {gte: 9, lt: 10}}}]}
tests:
  - name: block`+strings.ReplaceAll(c.block, "\t", "    ")+"\n")
		if got := runWith(t, "", "test", file); got.code != c.code {
			t.Errorf("%s: got code %d, want %d\n%s%s", name, got.code, c.code, got.out, got.err)
		}
	}
}
