package main

import (
	"fmt"
	"strings"
	"testing"
)

// ownExport has its own names, a resent page view, and two columns of day numbers.
const ownExport = `USER_ID,VISITOR,STAMP,EVENT,EVENT_ID,LOADED,SOURCE,VISIT_DATE,TRIP_DATE
,v1,2026-03-10 09:00:00,view,e1,1,,20260310,20260401
,v1,2026-03-10 09:00:00,view,e1,2,,20260310,20260401
,v2,2026-03-10 09:01:00,view,e2,3,flyer,20260310,20260401
,v3,2026-03-10 09:02:00,view,e3,4,,20260310,20260401
,v3,2026-03-10 09:03:00,leave,e4,5,,20260310,20260401
`

const untagged = `{audience: a, when: {event: view, where: "!has(properties.source) && has(properties.trip_date)", since: leave, within: 1d}}`

func TestOfflineCommandsReadALogAlike(t *testing.T) {
	t.Parallel()
	path, log := write(t, "a.yaml", untagged), write(t, "events.csv", ownExport)
	for _, c := range []struct {
		flags string
		code  int
		once  string
	}{
		{"--key VISITOR --time STAMP --id EVENT_ID", exitOK, "warning"},
		{"--key VISITOR --time STAMP", exitOK, "column TRIP_DATE"},
		{"--key VISITOR --time STAMP --log " + log, exitOK, "a later --log replaces it"},
		{"--key VISITOR", exitFailed, "no time column"},
		{"--key VISTOR --time STAMP", exitFailed, "no key column"},
		{"--time STAMP", exitFailed, "VISITOR"},
	} {
		for _, command := range []string{"validate", "simulate --audiences", "explain a v1 --audiences"} {
			got := runWith(t, "", strings.Fields(fmt.Sprintf("%s %s --log %s %s", command, path, log, c.flags))...)
			if got.code != c.code || strings.Count(got.err, c.once) != 1 {
				t.Errorf("%s %s: got %d and %s, want %d and %q once", command, c.flags, got.code, got.err, c.code, c.once)
			}
		}
	}
}

func TestSimulatePrintsMembersAndWhatNeverOccurs(t *testing.T) {
	t.Parallel()
	path := write(t, "a.yaml", untagged+"\n---\n{audience: b, when: {event: submit}}")
	out, stderr := mustRun(t, "simulate", "--audiences", path, "--log", write(t, "events.csv", ownExport), "--key", "VISITOR", "--time", "STAMP", "--members")
	if want := `{"audience":"a","key":"v1"}` + "\n"; out != want {
		t.Errorf("got %s, want %s", out, want)
	}
	wantParts(t, stderr, "the log has no event submit")
}

func TestLenientWarningsPassAStrictCheck(t *testing.T) {
	t.Parallel()
	const trigger = "\n---\n{destination: d, audience: a, mode: trigger, url: 'https://example.com/'}"
	onlyTraits := write(t, "log.jsonl", `{"t":"2026-01-01T00:00:00Z","kind":"traits","body":{"userId":"u","traits":{"since":46095}}}`)
	for when, flags := range map[string][]string{
		`{all: [{trait: plan, eq: pro}, {none: [{event: "*", within: 30d}]}]}`: nil,
		`{trait: userId, exists: true}`:                                        nil,
		`{changed: tracking, within: 1d}` + trigger:                            nil,
		`{all: [{trait: since, more_than_ago: 90d}, {event: A}]}`:              {"--log", onlyTraits},
	} {
		out, stderr := mustRun(t, append([]string{"validate", "--strict", write(t, "a.yaml", "audience: a\nwhen: "+when)}, flags...)...)
		if !strings.Contains(out, "valid, 1 warning") {
			t.Errorf("%s: got %s%s, want one warning", when, out, stderr)
		}
	}
}
