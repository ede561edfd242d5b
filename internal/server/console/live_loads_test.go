package console

import (
	"testing"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules"
)

func TestOnlyAnEditsSweepGetsANotice(t *testing.T) {
	t.Parallel()
	ctx, conn := t.Context(), testserver.Start(t, embedded.Config{Partitions: 1}).Connect()
	_, err := conn.Install(ctx, bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	declaration, err := rules.Parse("a.yaml", []byte("model: product"))
	testutil.Must(t, err)
	d := conn.Definitions()
	_, err = d.Apply(ctx, declaration, bus.ApplyOptions{})
	testutil.Must(t, err)
	var mon monitor
	var version uint64
	for _, c := range []struct {
		column, id string
		wantLoad   bool
	}{{"price", "a", false}, {"price", "b", true}, {"brand", "b", false}} {
		table := new(model.Table).With([]model.Change{{ID: c.id, Row: "{}"}})
		version, err = d.StoreLoad(ctx, model.Load{Model: "product", Replaces: version, Table: table, Columns: []string{c.column}})
		testutil.Must(t, err)
		sweep := &node.ChangeProgress{ChangeStatus: actors.ChangeStatus{Revision: version, Stage: actors.StageSweep}}
		if got := mon.isLoad(ctx, d, sweep); got != c.wantLoad {
			t.Errorf("revision %d is a load: got %t, want %t", version, got, c.wantLoad)
		}
	}
}
