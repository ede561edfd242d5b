package main

import (
	"strings"
	"testing"
)

func TestCostNamesTheDefinitionsThatKeepVisitors(t *testing.T) {
	t.Parallel()
	url := serveForTest(t).url
	file := write(t, "a.yaml", `
- {attribute: visits, value: {session: number}}
- {audience: regular, when: {attribute: visits, gte: 3}}
- {audience: viewer, when: {event: Viewed}}
`)
	const note = "visits keeps every anonymous visitor for 30d"
	if _, said := mustRun(t, "apply", file, "--yes", "--nats", url); !strings.Contains(said, note) {
		t.Errorf("apply: got %q, want %q", said, note)
	}
	for names, want := range map[string]bool{"": true, "regular": true, "viewer": false} {
		_, said := mustRun(t, append([]string{"cost", "--nats", url}, strings.Fields(names)...)...)
		if strings.Contains(said, note) != want {
			t.Errorf("cost %s: got %q, want the note: %t", names, said, want)
		}
	}
}
