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

// TestImportIsNamedOnlyForItsOwnEvents fills a sequence with one of its two events.
func TestImportIsNamedOnlyForItsOwnEvents(t *testing.T) {
	t.Parallel()
	const text = `entity: order
id: order_id
events: [Order Fulfilled, Order Refunded]
---
audience: review
scope: order
when: {sequence: [{event: Order Fulfilled}, {absent: Order Refunded, for: 14d}], within: lifetime, lasts: 1d}
`
	i := serveForTest(t)
	add := func(key, event string) []string {
		return words("apply " + write(t, key+".yaml", "{audience: "+key+", scope: order, when: {event: "+event+", within: 30d}}"))
	}
	refunds := write(t, "refunds.csv", "c,t,order_id\nann,"+time.Now().Add(-48*time.Hour).UTC().Format(time.RFC3339)+",A\n")
	const generic = "load the earlier events with `usher import --entity order`"
	i.steps(t,
		step{words("apply " + write(t, "orders.yaml", text)), exitOK, ``},
		step{add("fulfilled", "Order Fulfilled"), exitOK, ``},
		step{
			append(words("import "+refunds+" --key c --time t --entity order --event"), "Order Refunded"), exitOK,
			`(?s)known keys of entity order: 0 of 1 .*fulfilled: [^\n]*\n([^\n]*: has seen [^\n]*\n)* +` + generic,
		},
		step{words("explain fulfilled order:A"), exitOK, generic},
		step{add("refunded", "Order Refunded"), exitOK, "repeat `usher import \\S*refunds.csv"},
	)
}
