package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
)

// storePrice loads the model product with one row, as a sync does, and waits for the load's transitions.
func storePrice(t *testing.T, conn *bus.Conn, replaces uint64, price int) uint64 {
	t.Helper()
	table := new(model.Table).With([]model.Change{{ID: "p1", Row: fmt.Sprintf(`{"price":%d}`, price)}})
	load := model.Load{Model: "product", Replaces: replaces, Table: table, Columns: []string{"price"}, News: true}
	revision, err := conn.Definitions().StoreLoad(t.Context(), load)
	testutil.Must(t, err)
	_, err = node.AwaitApplied(t.Context(), conn.NATS(), revision)
	testutil.Must(t, err)
	return revision
}

// rowsReadBy runs a command, and returns the number of requests for a model's rows meanwhile.
func rowsReadBy(t *testing.T, nc *nats.Conn, args ...string) (reads int) {
	t.Helper()
	sub, err := nc.SubscribeSync("$JS.API.STREAM.MSG.GET.KV_" + subject.BucketDefinitions)
	testutil.Must(t, errors.Join(err, nc.Flush()))
	mustRun(t, args...)
	testutil.Must(t, nc.Flush())
	for {
		m, err := sub.NextMsg(0)
		if err != nil {
			testutil.Must(t, sub.Unsubscribe())
			return reads
		}
		if strings.Contains(string(m.Data), ".rows.") {
			reads++
		}
	}
}

func TestRowsStayOnTheNodesAndOutlastAnErasure(t *testing.T) {
	t.Parallel()
	const (
		product = "- {model: product, id: product_id}\n"
		viewed  = "- {audience: viewed, when: {event: Viewed, where: {product_id.price: {gt: 5}}, within: %s}}\n"
		cheap   = "- {audience: cheap, when: {model: product, id: {last: product_id, of: Viewed, within: 1d}, where: {price: {lt: 5}}}}\n"
	)
	url := serveForTest(t).url
	conn, err := bus.Connect(t.Context(), bus.Config{URL: url})
	testutil.Must(t, err)
	defer conn.Close()
	client, err := usher.Connect(url)
	testutil.Must(t, err)
	defer client.Close()
	for _, user := range []string{"ann", "bob"} {
		mustRun(t, "publish", user, `{"type": "track", "event": "Viewed", "properties": {"product_id": "p1"}}`, "--nats", url)
	}
	mustRun(t, "apply", write(t, "shop.yaml", product+fmt.Sprintf(viewed, "1d")+cheap), "--nats", url)
	version := storePrice(t, conn, 0, 10)
	version = storePrice(t, conn, version, 9)

	edited := write(t, "edited.yaml", fmt.Sprintf(viewed, "2d"))
	for _, args := range [][]string{{"get"}, {"status"}, {"apply", edited, "--yes"}} {
		if reads := rowsReadBy(t, conn.NATS(), append(args, "--nats", url)...); reads > 0 {
			t.Errorf("usher %s sent %d requests for rows, want none", args[0], reads)
		}
	}

	mustRun(t, "forget", "bob", "--nats", url)
	mustRun(t, "erasures", "compact", "--nats", url)
	if reads := rowsReadBy(t, conn.NATS(), "doctor", "--nats", url); reads == 0 {
		t.Error("doctor evaluated without the rows")
	}
	storePrice(t, conn, version, 4)
	for _, audience := range []string{"viewed", "cheap"} {
		if got := slices.Sorted(maps.Keys(liveMembers(t, client, audience))); !slices.Equal(got, []string{"ann"}) {
			t.Errorf("%s has the members %v, want ann", audience, got)
		}
	}
}
