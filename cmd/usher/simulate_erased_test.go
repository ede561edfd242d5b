package main

import (
	"strings"
	"testing"
)

// TestSimulateOmitsErasedOrder erases a customer whose order a clerk has shipped. The clerk's event stays in the log.
func TestSimulateOmitsErasedOrder(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	on := func(args ...string) string {
		out, said := mustRun(t, append(args, "--nats", i.url)...)
		return out + said
	}
	file := write(t, "orders.yaml", `
- {entity: order, id: order_id, events: [Placed, Shipped], owned: true, created_by: [Placed]}
- {audience: shipped, scope: order, when: {event: Shipped, within: 1d}}
`)
	on("apply", file)
	watched := begin(t, "", nil, "watch", "shipped", "--members", "--nats", i.url).out
	for _, customer := range []string{"ann", "bob"} {
		on("publish", customer, `{"event": "Placed", "properties": {"order_id": "of-`+customer+`"}}`)
		on("publish", "clerk", `{"event": "Shipped", "properties": {"order_id": "of-`+customer+`"}}`)
		watched.await(t, "entered shipped +order:of-"+customer)
	}
	on("forget", "ann")
	if got := on("simulate", "--audiences", file, "--from", "1h"); strings.Contains(got, "of-ann") || !strings.Contains(got, "of-bob") {
		t.Errorf("simulate: got\n%swant only the order of bob", got)
	}
	if got := on("simulate", "--audiences", file, "--from", "1h", "--diff"); !strings.Contains(got, "0 only live, 0 only simulated") {
		t.Errorf("simulate --diff: got\n%swant no difference", got)
	}
}
