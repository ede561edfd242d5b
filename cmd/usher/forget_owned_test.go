package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

const ordersText = `
- {entity: account, id: context.groupId, events: [Order Placed]}
- {entity: order, id: order_id, events: ["Order *"], owned: true}
- {audience: placed, scope: order, when: {event: Order Placed, within: lifetime}}
`

func (e *erasureTest) order(idName, id, event string, order int) {
	e.Helper()
	e.send("events."+id, `{%q: %q, "event": %q, "properties": {"order_id": %d}, "context": {"groupId": "acme"}}`, idName, id, event, order)
}

func (e *erasureTest) awaitMember(key string, audience membership.AudienceKey) {
	e.Helper()
	e.until(key+" enters "+string(audience), func() bool {
		in, err := node.Inspect(e.Context(), e.nc, membership.UserKey(key))
		return err == nil && slices.ContainsFunc(in.Registers, func(r actors.RegisterView) bool { return r.Audience == audience && r.Type == "entered" })
	})
}

// TestForgetErasesOwnedEntities erases an owner whose orders are stored, merged and in flight, and a second
// user who wrote to another's order.
func TestForgetErasesOwnedEntities(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	i := serveOn(t, data)
	e := connectForErasure(t, i)
	e.usher("apply", write(t, "a.yaml", ordersText))
	e.order("anonymousId", "ann-phone", "Order Placed", 1)
	e.send("events.ann-id", `{"type": "identify", "userId": "ann-id", "anonymousId": "ann-phone"}`)
	e.order("userId", "ann-id", "Order Placed", 2)
	e.order("userId", "bob-id", "Order Placed", 3)
	e.awaitMember("order:3", "placed")
	e.order("userId", "agent", "Order Refunded", 3)
	e.usher("apply", write(t, "b.yaml", "{audience: three, scope: account, when: {event: Order Placed, within: 1d, count: {gte: 3}}}"))
	e.awaitMember("account:acme", "three")
	interrupt(t, i.call)

	e = connectForErasure(t, serveOn(t, data))
	for order := 4; order < 8; order++ {
		e.order("userId", "ann-id", "Order Placed", order)
	}
	e.forget("ann-id", "agent", "--linked")
	for _, text := range []string{"ann-id", "ann-phone", "order:1", "order:2", "order:7"} {
		if n := e.stored(text); n > 0 {
			t.Errorf("%d messages hold %s", n, text)
		}
	}
	e.awaitMember("order:3", "placed")
	in, err := node.Inspect(t.Context(), e.nc, "account:acme")
	if err != nil || fmt.Sprint(in.Conditions[0].Observed) == "0" {
		t.Errorf("the shared entity lost its counts: %+v, %v", in, err)
	}
}

func TestForgetErasesSyncedOrdersAndSharedCopies(t *testing.T) {
	t.Parallel()
	e := connectForErasure(t, serveForTest(t))
	e.usher("apply", write(t, "a.yaml", strings.Replace(ordersText, "owned: true", "owned: true, created_by: Order Made", 1)))
	e.usher("import", "--entity", "order", "--partial", write(t, "old.csv",
		"user_id,event,timestamp,order_id\nclerk,Order Placed,2026-01-01T00:00:00Z,old\nann-id,Order Made,2026-01-02T00:00:00Z,old\n"))
	e.until("the imported order has its owner", func() bool { return e.inspect("order:old").UserID == "ann-id" })
	rows := "id,customer,street\n1,ann-id,ann-street\n2,bob-id,bob-street\n"
	sync := []string{"sync", write(t, "orders.csv", rows), "--entity", "order", "--key", "id", "--state", t.TempDir()}
	e.steps(t, step{sync, exitOK, `warning: .*--owner`}, step{append(sync, "--owner", "customer"), exitOK, `2 updated`})
	sync[1] = write(t, "floats.csv", "id,customer,street\n1,42.0,x\n2,,x\n")
	e.steps(t, step{append(sync, "--owner", "customer", "--dry-run"), exitOK, `"42.0" looks like an id .* customer=number`})
	for _, user := range []string{"bob", "ann"} {
		e.send("events."+user+"-id", `{"userId": "%s-id", "event": "Order Placed", "context": {"groupId": "acme", "device": {"token": "%[1]s-token"}}}`, user)
	}
	e.until("the customer lists both orders", func() bool { return len(e.inspect("ann-id").Owned) == 2 })
	e.forget("ann-id")
	for text, want := range map[string]bool{"ann-street": false, "ann-token": false, "order:old": false, "bob-street": true, "bob-token": true} {
		if got := e.stored(text) > 0; got != want {
			t.Errorf("%s is stored: got %t, want %t", text, got, want)
		}
	}
	e.send("events.ann-id", `{"type": "identify", "userId": "ann-id", "withdrawal": true, "traits": {"newsletter": false}}`)
	e.order("userId", "clerk", "Order Placed", 1)
	testutil.Eventually(t, func() error { return aged.Evaluated(t.Context(), e.nc) })
	for _, key := range []string{"ann-id", "order:1"} {
		if !e.inspect(key).TraitsBlocked {
			t.Errorf("%s accepts syncs again after a withdrawal or a clerk's event, want it blocked", key)
		}
	}
}

// setLastSearch records when the daily search for erased users' data last ran.
func (e *erasureTest) setLastSearch(at time.Time) {
	e.Helper()
	e.send("$KV."+subject.BucketInstallation+".searched", "%s", at.Format(time.RFC3339))
}

// TestOrphanedEntityIsErased erases a user whose state has gone before their order. The next daily search finds
// the order.
func TestOrphanedEntityIsErased(t *testing.T) {
	t.Parallel()
	url := natsForTest(t, 2)
	e := serveOnServer(t, url)
	e.setLastSearch(time.Now()) // otherwise the first search races with the steps below
	e.usher("apply", write(t, "a.yaml", ordersText))
	e.forget("ann-id")
	e.send("events.order:1", `{"type": "import", "userId": "order:1", "import": {"owner": {"userId": "ann-id", "at": 1}, "events": []}}`)
	e.order("userId", "bob-id", "Order Placed", 2)
	e.send("events.bob-id", `{"userId": "bob-id", "event": "Order Placed"}`)
	e.awaitMember("order:2", "placed")
	e.until("the order has its owner", func() bool { return e.inspect("order:1").UserID == "ann-id" })
	e.until("the status counts entities", func() bool {
		return strings.Contains(e.usher("status"), "entities: 2 received, 2 not made")
	})
	e.stop()
	e.setLastSearch(time.Now().Add(-25 * time.Hour))
	e = serveOnServer(t, url)
	e.until("the order is erased", func() bool { return e.stored("ann-id") == 0 })
	e.awaitMember("order:2", "placed")
}

// TestImportedErasureReachesOwnedEntities applies a list that names only the owner, to a data directory and
// to a backup.
func TestImportedErasureReachesOwnedEntities(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	list, backup, restored := filepath.Join(dir, "erasures.json"), filepath.Join(dir, "backup.zip"), filepath.Join(dir, "restored")
	e := connectForErasure(t, serveForTest(t))
	e.usher("apply", write(t, "a.yaml", ordersText))
	e.order("userId", "ann-id", "Order Placed", 1)
	e.awaitMember("order:1", "placed")
	interrupt(t, e.call) // saves the user
	e = connectForErasure(t, serveOn(t, e.data))
	e.usher("backup", backup)
	interrupt(t, e.call)
	other := connectForErasure(t, serveForTest(t))
	other.forget("ann-id")
	other.usher("erasures", "export", list)

	mustRun(t, "erasures", "import", list, "--data", e.data)
	mustRun(t, "restore", backup, "--data", restored, "--erasures", list)
	for _, data := range []string{e.data, restored} {
		e = connectForErasure(t, serveOn(t, data))
		e.until("the order is erased", func() bool { return e.stored("ann-id")+e.stored("order:1") == 0 })
	}
}
