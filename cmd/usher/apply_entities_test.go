package main

import (
	"strings"
	"syscall"
	"testing"
)

const (
	accountText = "entity: account\nid: account\nevents: [Task Done]\n---\n"
	teamText    = "audience: team\nscope: account\nwhen: {distinct: context.actor, of: Task Done, within: 7d, gte: 2}\n"
)

func wantOutput(t *testing.T, code int, want string, args ...string) {
	t.Helper()
	if got, out, err := usherRun(t, args...); got != code || !strings.Contains(out+err, want) {
		t.Errorf("%s: got code %d, want %d and %q\n%s%s", args, got, code, want, out, err)
	}
}

// TestEntityLifecycle declares, edits and deletes an entity in an installation that already has users.
func TestEntityLifecycle(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	want := func(code int, want string, args ...string) {
		t.Helper()
		wantOutput(t, code, want, append(args, "--nats", i.url)...)
	}
	file := func(text string) string { return write(t, "a.yaml", text) }
	want(0, "buyers", "apply", file(buyersText))
	for _, user := range []string{"ann", "bob"} {
		want(0, "", "publish", user, `{"event": "Task Done", "properties": {"account": "early"}}`)
	}
	want(0, "", "publish", "account:old", `{"event": "Order Completed"}`)
	both := file(accountText + teamText)
	want(0, `"key":"account:early"`, "simulate", "--from", "1h", "--audiences", both)
	want(exitUsage, `existing users, such as "account:old"`, "apply", both, "--count=false")
	want(0, "usher import --entity account", "apply", both, "--yes")

	for _, user := range []string{"ann", "bob"} {
		want(0, "", "publish", user, `{"event": "Task Done", "properties": {"account": "acme"}}`)
	}
	until(t, "the account enters", func() bool {
		_, out, _ := usherRun(t, "members", "team", "--nats", i.url)
		return strings.Contains(out, "account:acme")
	})
	want(0, "other: 0 members; 1 enter", "apply", "--dry-run", file("audience: other\nscope: account\nwhen: {event: Task Done, count: 2, within: 1d}"))
	want(0, `"Other" is not copied to entity account`, "apply", "--dry-run", file(strings.Replace(teamText, "Task Done", "Other", 1)))
	want(0, `in audience team: "Task Done" is not copied`, "apply", "--dry-run", file(strings.Replace(accountText, "Task Done", "Other", 1)))
	want(exitUsage, "id of entity account cannot change", "apply", file(strings.Replace(accountText, "id: account", "id: other", 1)))
	want(exitUsage, "owned of entity account cannot change", "apply", file("owned: true\n"+accountText))
	want(exitUsage, "cannot delete entity:account: it is used by team", "delete", "entity:account", "--yes")
	want(exitUsage, `there is no entity "account"`, "apply", "--prune", "--yes", file(teamText))
	want(0, "events: [Task Done]", "get", "entity:account")
	want(0, "events: [Task Done]", "versions", "entity:account", "1")
	all, _ := mustRun(t, "get", "-o", "yaml", "--nats", i.url)
	want(0, "= entity:account", "apply", "--prune", file(all))
	want(exitUsage, "history of entity account would be deleted", "apply", "--prune", "--count=false", file(buyersText))
	want(0, "- entity:account", "apply", "--prune", "--yes", file(buyersText))
}

// TestPrefixOfAStoredUser finds a user who is only in a snapshot.
func TestPrefixOfAStoredUser(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	i := serveOn(t, data)
	mustRun(t, "publish", "account:old", `{"event": "Order Completed"}`, "--nats", i.url)
	for _, user := range []string{"a", "b", "c", "d"} { // so that the checkpoints pass the first message
		mustRun(t, "publish", user, `{"event": "Order Completed"}`, "--nats", i.url)
	}
	i.cancel(&interruption{syscall.SIGTERM})
	i.end(t)
	i = serveOn(t, data)
	wantOutput(t, exitUsage, `such as "account:old"`, "apply", write(t, "a.yaml", accountText), "--nats", i.url)
	wantOutput(t, 0, "+ entity:acc", "apply", write(t, "a.yaml", "entity: acc"), "--nats", i.url)
}

func TestEntitiesOffline(t *testing.T) {
	t.Parallel()
	var lines strings.Builder
	for _, user := range []string{"ann", "bob"} {
		lines.WriteString(`{"userId":"` + user + `","event":"Task Done","properties":{"account":"acme"},"timestamp":"2026-01-01T00:00:00Z"}` + "\n")
	}
	lines.WriteString(`{"userId":"ann","type":"group","groupId":"acme","traits":{"plan":"pro"},"timestamp":"2026-01-01T00:00:01Z"}` + "\n")
	log, both := write(t, "log.jsonl", lines.String()), write(t, "a.yaml", accountText+teamText)
	wantOutput(t, 0, `"key":"account:acme"`, "simulate", "--audiences", both, "--log", log)
	wantOutput(t, 0, "3 lines of 2 users", "simulate", "--audiences", both, "--log", log)
	wantOutput(t, 0, "account:acme is a member of team", "explain", "team", "account:acme", "--audiences", both, "--log", log)
	wantOutput(t, 0, "a group call's traits are ignored", "validate", both, "--log", log)
	wantOutput(t, 0, "1 audience, 1 entity in 1 file: valid, 0 warnings", "validate", both, "--log", log, "--budget", "1")
	failing := teamText + `tests: [{timeline: [], expect: [{at: 0s, key: "account:acme", entered: true}]}]`
	wantOutput(t, exitDifference, "account:acme entered was expected", "test", write(t, "a.yaml", accountText+failing))
}
