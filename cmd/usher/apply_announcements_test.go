package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func announcementText(start string) string {
	return `
audience: news
follow: true
when: {audience: sale}
schedule: {start: ` + start + `, tz: Europe/Paris, announce: true}
max_entries: {count: 1, per: lifetime, new_entries_only: true}
`
}

func TestAnnouncementAsksAtATerminalAndWarnsAScript(t *testing.T) {
	t.Parallel()
	receiver := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(receiver.Close)
	in := serveForTest(t)
	for i, zone := range []string{`"Asia/Tokyo"`, `"GMT+9 (Tokyo)"`, "9", "null"} {
		mustRun(t, "publish", fmt.Sprint("u", i), `{"type": "identify", "traits": {"vip": true, "timezone": `+zone+`}}`, "--nats", in.url)
	}
	mustRun(t, "publish", "other", `{"type": "identify", "traits": {"vip": false}}`, "--nats", in.url)
	file := write(t, "sale.yaml", announcementText("2090-11-26T10:00")+`enter_during: {hour: 12, tz: {trait: timezone, else: Europe/Paris}}
---
{audience: sale, when: {trait: vip, eq: true}, hold_for: 1h, schedule: {start: 2090-11-26, end: 2090-11-30, tz: Europe/Paris}}
---
{audience: old, when: {trait: vip, eq: true}, schedule: {end: 2020-01-01}}
`)
	const reach = "warning: news is announced to about 4 recipients at 2090-11-26 10:00 Europe/Paris"
	code, said := runAnswering(t, "n", "apply", file, "--nats", in.url)
	wantParts(t, said, reach, "no destination sends it", "3 of 4 recipients, so Europe/Paris", "[y/N]")
	if code == exitOK {
		t.Error("got exit code 0 after a refusal")
	}
	wantParts(t, runIn(t, nil, "apply", file, "--count=false", "--nats", in.url), "exit 0", "announced to everybody who qualifies")

	postponed := write(t, "later.yaml", announcementText("2090-11-27"))
	for _, args := range [][]string{{"diff"}, {"apply", "--dry-run"}} {
		wantParts(t, runIn(t, nil, append(args, postponed, "--count", "--nats", in.url)...), "news: 0 members; about 4 enter when it is announced")
	}

	env := apiEnvironment(t, in, "admin")
	push := write(t, "push.yaml", "{destination: push, audience: news, mode: trigger, rate: 1/s, max_age: 3s, url: '"+receiver.URL+"'}")
	got := runIn(t, env, "apply", push)
	wantParts(t, got, "exit 0", reach, "sent by push", "only about 3 of those 4 messages")
	if strings.Contains(got, "are not sent") {
		t.Errorf("got the notice of an ordinary trigger:\n%s", got)
	}
	wantParts(t, runIn(t, env, "get"), " scheduled ", "(from 2090-11-26 10:00 until 2090-12-01 00:00 Europe/Paris)", " ended ")
}

func TestMissedStartIsReportedUntilANewOneIsMet(t *testing.T) {
	t.Parallel()
	const missed = "news was not active everywhere at its start"
	const sale = "---\n{audience: sale, when: {trait: vip, eq: true}}"
	in := serveForTest(t, "--audiences", write(t, "sale.yaml", announcementText("2020-01-01")+sale))
	command := func(args ...string) string { return runIn(t, nil, append(args, "--nats", in.url)...) }
	wantParts(t, command("get", "news"), missed)

	mustRun(t, "publish", "ann", `{"type": "identify", "traits": {"vip": true}}`, "--nats", in.url)
	lead := 500 * time.Millisecond
	until(t, "a change that is active before its start", func() bool {
		lead *= 2
		start := time.Now().Add(lead)
		got := command("apply", "--yes", write(t, "news.yaml", announcementText(start.UTC().Format(time.RFC3339Nano))))
		return strings.Contains(got, "about 0 recipients") && time.Now().Before(start) // Ann has had it
	})
	until(t, "the start", func() bool { return !strings.Contains(command("get"), "scheduled") })
	beforeEdit := command("get", "news")
	mustRun(t, "apply", write(t, "buyers.yaml", buyersText), "--nats", in.url)
	if got := beforeEdit + command("get", "news"); strings.Contains(got, missed) {
		t.Errorf("got a warning after a timely start:\n%s", got)
	}

	backup := filepath.Join(t.TempDir(), "backup.zip")
	mustRun(t, "backup", backup, "--nats", in.url)
	wantParts(t, runIn(t, nil, "restore", backup, "--data", t.TempDir()), "the announcement news started at", "destinations skip")
}

func TestHoursAreExplainedAndTheirZonesChecked(t *testing.T) {
	t.Parallel()
	in := serveForTest(t)
	command := func(args ...string) string { return runIn(t, nil, append(args, "--nats", in.url)...) }
	wantParts(t, command("publish", "ann", `{"type": "identify", "traits": {"timezone": "Pacific", "zone": "Pacific"}}`), "exit 0")
	wantParts(t, command("publish", "bob", `{"type": "identify", "traits": {"timezone": "", "zone": ""}}`), "exit 0")
	wantParts(t, command("publish", "ann", `{"event": "Added"}`), "exit 0")
	for _, c := range []struct{ trait, text, meaning string }{
		{
			"timezone", "{audience: a, when: {event: Added, within: 3d}, enter_during: {hour: {gte: 9, lte: 21}, tz: {trait: timezone}}}",
			"a: members enter only from 09:00 to 22:00 (each person’s time zone, or else UTC)",
		},
		{
			"zone", "{channel: mail, url: 'https://mail.example', address: {trait: email}, consent: none, send_during: {hour: 9, tz: {trait: zone}}}",
			"channel/mail: sends only from 09:00 to 10:00",
		},
	} {
		file := write(t, "hours.yaml", c.text)
		unreadable := "the trait " + c.trait + ": 1 of 1 recorded values are not time zones"
		wantParts(t, command("validate", file, "--from", "1h", "--strict"), "exit 0", unreadable)
		wantParts(t, command("apply", file), "exit 0", c.meaning, unreadable)
		table := write(t, "zones.csv", "id,"+strings.ToUpper(c.trait)+"\nann,Europe/Paris\n")
		synced := command("sync", table, "--key", "id", "--state", t.TempDir(), "--dry-run")
		wantParts(t, synced, fmt.Sprintf("does not set the trait %q", c.trait))
	}
}
