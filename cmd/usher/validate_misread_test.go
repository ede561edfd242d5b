package main

import (
	"strings"
	"testing"
)

const untidyLog = `{"userId":"a","event":"Searched","timestamp":"2026-01-01T00:00:00Z","properties":{"class":"business"}}
{"userId":"b","event":"Searched","timestamp":"2026-01-01T00:00:01Z","properties":{"class":"BUSINESS"}}
{"userId":"c","event":"searched","timestamp":"2026-01-01T00:00:02Z","properties":{"class":"economy"}}
`

func TestValidateAndSimulateNameMisreadValues(t *testing.T) {
	t.Parallel()
	const spelling, name = `class misses 1 of 2 values, such as "BUSINESS": add ci: true`, `add "searched" to its names`
	log := write(t, "events.jsonl", untidyLog)
	for class, wantSpelling := range map[string]bool{`business`: true, `{eq: business, ci: false}`: false} {
		path := write(t, "a.yaml", `{audience: a, when: {event: Searched, where: {class: `+class+`}, within: 1d}}`)
		validated := runWith(t, "", "validate", path, "--log", log, "--strict", "--budget", "1")
		if failed := validated.code == exitDifference; failed != wantSpelling {
			t.Errorf("%s: got the exit code %d, want a failure only for the spelling, because a name cannot be marked", class, validated.code)
		}
		_, simulated := mustRun(t, "simulate", "--audiences", path, "--log", log)
		for _, stderr := range []string{validated.err, simulated} {
			if strings.Contains(stderr, spelling) != wantSpelling || !strings.Contains(stderr, name) {
				t.Errorf("%s: got %s, want the name, and the spelling: %v", class, stderr, wantSpelling)
			}
		}
	}
}
