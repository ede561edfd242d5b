package main

import (
	"testing"
	"time"
)

func TestEntityIDsInTables(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	load := func(column, id string) []string {
		row := "ann,Task Completed," + time.Now().Add(-time.Hour).UTC().Format(time.RFC3339) + "," + id
		return words("import --entity account --dry-run " + write(t, "tasks.csv", "user_id,event,timestamp,"+column+"\n"+row+"\n"))
	}
	export := write(t, "members.csv", "key,plan\naccount:acme,pro\n")
	i.steps(t,
		step{words("apply " + write(t, "accounts.yaml", accountsText)), exitOK, ``},
		step{load("context_group_id", "acme"), exitOK, `matching events: 1 of 1`},
		step{load("context_group_id", "1042.0"), exitOK, `"1042.0" looks like an id that was formatted as a number`},
		step{load("company", "acme"), exitFailed, `no event has a value at context.groupId`},
		step{words("sync " + export + " --key key --entity account --dry-run --state " + t.TempDir()), exitOK, `becomes the key "account:account:acme"`},
	)
}
