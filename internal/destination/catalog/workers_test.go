package catalog

import (
	"strings"
	"testing"
	"time"
)

func TestWorkerGroupKeepsItsFields(t *testing.T) {
	t.Parallel()
	cfg, err := Parse("group", []byte("{destination: mailer, to: workers, ack_wait: 2m, on_erasure: remove}"))
	if err != nil || cfg.AckWait != 2*time.Minute {
		t.Fatalf("got %+v, %v, want an ack wait of 2m", cfg, err)
	}
	stored, err := Parse("stored", Marshal(cfg))
	if err != nil || stored.To != cfg.To || stored.AckWait != cfg.AckWait || !stored.RemoveErased {
		t.Errorf("got %+v, %v, want %+v", stored, err, cfg)
	}
}

func TestWorkerGroupRefusals(t *testing.T) {
	t.Parallel()
	check := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for fields, want := range map[string]string{
		"to: workers, map: {a: 1}":                "remove map",
		"to: workers, url: 'https://crm.example'": "remove url",
		"to: workers, audience: a, channel: mail": "remove channel",
		"to: workers, ack_wait: 2h":               "from 1s to 1h",
		"url: 'https://crm.example', ack_wait: 5": "is for a worker group",
	} {
		_, err := Parse("group", []byte("{destination: mailer, "+fields+"}"))
		check(err, want)
	}
	_, err := ParseWebhooks("hooks", []byte("mailer: {to: workers}"))
	check(err, "a webhook cannot")
	_, err = ChannelResource().Parse("channel", []byte("{channel: a, to: workers, address: {trait: email}, consent: none}"))
	check(err, "a channel cannot")
}
