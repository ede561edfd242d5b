package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestWebhooksSkipAndResumeReportEachWebhook(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	e.usher("apply", write(t, "a.yaml", "{audience: cart, when: {event: Added}}"))
	common := "audience: cart, url: 'http://127.0.0.1:1', secret: whsec_" + strings.Repeat("A", 32) // nothing is sent
	hooks := write(t, "hooks.yaml", fmt.Sprintf("crm: {%s}\npush: {%[1]s, mode: trigger}", common))
	for flag, want := range map[string]string{
		"--skip":   "crm: unchanged; it is a mirror, which only --resume continues\npush: skips the entries up to now, and sends later ones\n",
		"--resume": "crm: unchanged; it is not paused\npush: unchanged; it is not paused\n",
	} {
		if got := e.usher("webhooks", hooks, "--allow-private", flag); got != want {
			t.Errorf("%s: got %q, want %q", flag, got, want)
		}
	}
}
