package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPruneNamesOrSparesLaunchedCampaigns(t *testing.T) {
	t.Parallel()
	receiver := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(receiver.Close)
	channel := func(name string) string {
		return fmt.Sprintf("---\n{channel: %s, url: %q, address: {trait: email}, consent: none}\n", name, receiver.URL)
	}
	base := bigCartText + channel("mail") + "---\n{destination: stays, audience: big-cart, channel: mail}\n"
	const retired = "---\n{destination: retired, audience: big-cart, channel: mail}\n"
	launched := channel("sms") + `---
{attribute: added, value: {event: Product Added, within: 1d}}
---
{audience: shoppers, when: {formula: added >= 1.0}}
---
{audience: sale, when: {audience: shoppers}, holdout: {percent: 10}, goal: {event: Order Completed, within: 7d}}
---
{audience: unused, when: {event: Product Removed, within: 1d}}
---
{destination: sale, audience: sale, channel: sms}
`
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "a.yaml", base+retired), "--nats", i.url)
	mustRun(t, "apply", write(t, "a.yaml", base+retired), "--prune", "--nats", i.url)
	mustRun(t, "apply", write(t, "launched.yaml", launched), "--nats", i.url)
	fillCarts(t, i)
	files, env := write(t, "a.yaml", base), apiEnvironment(t, i, "admin")

	got := runIn(t, env, "diff", files, "--prune")
	wantParts(t, got, "- sale", "- destination/sale", "warning: --prune deletes the campaign destination/sale (last changed by")
	if strings.Contains(got, "campaign destination/retired") {
		t.Errorf("got a warning about a campaign of the files:\n%s", got)
	}

	got = runIn(t, env, "apply", files, "--prune", "--keep-campaigns", "--yes")
	wantParts(t, got, "exit 0", "- destination/retired", "- unused", "spares 1 campaign outside these files: destination/sale")
	if removed := strings.Count(got, " removed "); removed != 2 || strings.Contains(got, "lift") {
		t.Errorf("got %d removals, want 2 and no ended measurement:\n%s", removed, got)
	}
	wantParts(t, runIn(t, nil, "diff", files, "--prune", "--keep-campaigns", "--nats", i.url), "exit 0\n--\n", "no difference")
	wantParts(t, runIn(t, env, "apply", files, "--prune", "--yes"), "exit 0", "- destination/sale", "- channel/sms", "- attribute:added")
}
