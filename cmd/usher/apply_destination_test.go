package main

import (
	"strings"
	"testing"
)

func TestAnotherAudienceWarnsOfTheBacklog(t *testing.T) {
	t.Parallel()
	const group = "destination: crm\nto: workers\nmode: mirror\n"
	in := serveForTest(t, "--audiences", write(t, "all.yaml", buyersText+"---\n"+viewers(2)+"---\n"+group+"audience: buyers"))
	for edit, want := range map[string]bool{"audience: viewers": true, "audience: buyers\ndescription: Sales": false} {
		_, out, said := usherRun(t, "diff", write(t, "crm.yaml", group+edit), "--nats", in.url)
		if got := strings.Contains(said, "drops its backlog"); got != want || !strings.Contains(out, "~ destination/crm") {
			t.Errorf("%q: got a warning: %t, want %t\n%s%s", edit, got, want, out, said)
		}
	}
}
