package admin

import (
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules"
)

func TestOnlyAnEditChangesAPlansID(t *testing.T) {
	t.Parallel()
	ctx, conn := t.Context(), testserver.Start(t, embedded.Config{Partitions: 1}).Connect()
	_, err := conn.Install(ctx, bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	apply := func(text string, options bus.ApplyOptions) string {
		definitions, err := rules.Parse("a.yaml", []byte(text))
		testutil.Must(t, err)
		change, err := conn.Definitions().Apply(ctx, definitions, options)
		testutil.Must(t, err)
		return planID(&control.Plan{Definitions: change})
	}
	apply("model: product", bus.ApplyOptions{})
	var version uint64
	var ids []string
	for _, columns := range [][]string{{"price"}, {"price"}, {"price", "brand"}} {
		table := new(model.Table).With([]model.Change{{ID: string(rune('a' + version)), Row: "{}"}})
		version, err = conn.Definitions().StoreLoad(ctx, model.Load{Model: "product", Replaces: version, Table: table, Columns: columns})
		testutil.Must(t, err)
		ids = append(ids, apply("{audience: a, when: {event: A}}", bus.ApplyOptions{DryRun: true}))
	}
	if ids[0] != ids[1] || ids[1] == ids[2] {
		t.Errorf("got the ids %q, want another only after the new column", ids)
	}
}
