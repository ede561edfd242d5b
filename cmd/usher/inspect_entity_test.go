package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
)

const accountsText = `entity: account
id: context.groupId
events: [Task Completed]
groups: true
---
audience: active-team
scope: account
when: {distinct: context.actor, of: Task Completed, within: 7d, gte: 3}
---
audience: paying
scope: account
when: {trait: plan, eq: pro}
---
audience: pro
when: {trait: plan, eq: pro}
---
audience: once
when: {event: Task Completed, count: {eq: 1}, within: 7d}
`

func words(command string) []string { return strings.Fields(command) }

// TestAccountsAtTheEdges fills accounts from every source, and reads them in every way.
func TestAccountsAtTheEdges(t *testing.T) {
	t.Parallel()
	table := write(t, "accounts.csv", "id,plan\nacme,pro\nnull,pro\n")
	stored := write(t, "billing.csv", "id,plan\nglobex,pro\n")
	i := serveForTest(t, "--gateway", "127.0.0.1:0", "--gateway-notice", "0", "--sync-directory", "exports="+filepath.Dir(stored))
	sync := words("sync " + table + " --key id --entity account --state " + t.TempDir())
	billing := write(t, "billing.yaml", "{sync: billing, entity: account, directory: exports, path: billing.csv, key: id}")
	i.steps(t,
		step{sync, exitFailed, `nothing was sent: there is no entity "account"`},
		step{words("apply " + billing), exitUsage, `unknown entity "account"`},
		step{words("apply " + billing + " " + write(t, "accounts.yaml", accountsText)), exitOK, ``},
		step{sync, exitOK, `1 updated, 0 unchanged, 0 removed, 1 bad`},
		step{words("syncs run billing"), exitOK, ``},
	)
	task := func(user string, ago time.Duration) string {
		return fmt.Sprintf(`{"event":"Task Completed","userId":%q,"messageId":"m-%[1]s","timestamp":%q,"context":{"groupId":"acme"}}`,
			user, time.Now().Add(-ago).UTC().Format(time.RFC3339))
	}
	live := task("ann", time.Hour)
	i.steps(t, step{[]string{"publish", "ann", live}, exitOK, ``}, step{words("forget gone"), exitOK, ``})
	i.until(t, `Task Completed`, "timeline", "account:acme")

	old := write(t, "old.jsonl", strings.Join([]string{live, task("bob", 48*time.Hour), task("gone", 48*time.Hour)}, "\n"))
	i.steps(t,
		step{words("import --entity account " + old), exitOK, `imported 1 event into 1 condition .* 1 live, 0 duplicate, 1 unused`},
		step{words("import --entity account " + old), exitOK, `(?s)imported 0 events.*once: [^\n]*\n([^\n]*: has seen [^\n]*\n)* +load the earlier events with .usher import.\n`},
		step{words("import --entity account --for once " + old), exitFailed, `once has scope user`},
		step{words("inspect account:acme --json"), exitOK, `"observed":2,"needs":"[^"]*3"`},
		step{words("members once"), exitOK, `^key,since\nann,[^\n]*\n$`},
		step{[]string{"publish", "cy", task("cy", 0)}, exitOK, ``},
	)
	i.until(t, `account:acme`, "members", "active-team")
	i.steps(t,
		step{words("members paying --traits plan"), exitOK, `account:globex,[^,]*,pro`},
		step{words("members pro"), exitOK, `^key,since\n$`},
		step{words("explain active-team account:acme --json"), exitOK, `"member":true.*"m-cy"`},
		step{words("explain active-team account:acme --json --at " + time.Now().Add(time.Millisecond).UTC().Format(time.RFC3339Nano)), exitOK, `"member":true.*"m-cy"`},
		step{words("explain active-team ann"), exitUsage, `has scope account`},
		step{words("explain pro account:acme"), exitUsage, `has scope user`},
		step{words("upload pilots --entity account " + write(t, "pilots.txt", "acme\naccount:globex\n")), exitOK, `known keys of entity account: 2 of 2`},
		step{words("upload pilots --dry-run " + write(t, "strangers.txt", "initech\n")), exitOK, `known keys of entity account: 0 of 1 checked`},
		step{words("upload crews --entity acount " + write(t, "crews.txt", "acme\n")), exitUsage, `^usher: there is no entity "acount"\s+did you mean "account"`},
		step{words("upload people --dry-run " + write(t, "people.txt", "ann\naccount:acme\n")), exitOK, `1 row left out`},
	)
	i.until(t, `(?s)account:acme.*account:globex`, "members", "pilots")
	checkAccountLookups(t, i)
	checkAccountsInBrowsers(t, i)
}

func checkAccountLookups(t *testing.T, i *installation) {
	client, err := usher.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, pair := range [][2]string{{"paying", "ann"}, {"pro", "account:acme"}} {
		if _, err := client.IsMember(t.Context(), usher.AudienceKey(pair[0]), usher.UserKey(pair[1])); !errors.Is(err, usher.ErrScope) {
			t.Errorf("%v: got %v, want ErrScope", pair, err)
		}
	}
	entries, err := client.Memberships(t.Context(), "account:globex")
	if err != nil || len(entries) == 0 || entries[0].Audience != "paying" || entries[0].Scope != "account" {
		t.Errorf("the memberships of an account are %+v, %v", entries, err)
	}
	for key, want := range map[string][2]string{"ann": {`"once"`, `"paying"`}, "account:acme": {`"paying"`, `"once"`}} {
		got := exchange(t, i.http+"/ofrep/v1/evaluate/flags", fmt.Sprintf(`{"context": {"targetingKey": %q}}`, key))
		if !strings.Contains(got, want[0]) || strings.Contains(got, want[1]) {
			t.Errorf("the flags of %s are %s", key, got)
		}
	}
}

func checkAccountsInBrowsers(t *testing.T, i *installation) {
	out, _ := mustRun(t, "keys", "create", "shop", "--public", "--nats", i.url)
	post := func(path, body string) string {
		return exchange(t, i.err.await(t, `events +(http\S+)`)[1]+path+"?writeKey="+strings.TrimSpace(out), body)
	}
	if got := post("/v1/identify", `{"userId": "account:acme", "traits": {"seats": 1}}`); !strings.Contains(got, "reserved_key") {
		t.Errorf("a public key sent as an account: %s", got)
	}
	post("/v1/group", `{"userId": "ann", "groupId": "acme", "traits": {"plan": "free", "industry": "toys"}}`)
	i.until(t, `"traits":\{"industry":"toys","list_pilots":"\w+","plan":"pro"\}`, "inspect", "account:acme", "--json")
	post("/v1/group", `{"userId": "ann", "groupId": "as-long-as-a-visitor", "traits": {"plan": "pro"}}`)
	i.until(t, `account:as-long-as-a-visitor`, "members", "paying")
	got := post("/ofrep/v1/evaluate/flags", `{"context": {"targetingKey": "account:as-long-as-a-visitor"}}`)
	if !strings.Contains(got, `"once"`) || strings.Contains(got, "paying") || strings.Contains(got, "true") {
		t.Errorf("a browser reads %s", got)
	}
}
