package history

import (
	"errors"
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestLoadsDoNotChangeTheHistory(t *testing.T) {
	t.Parallel()
	ctx, conn := t.Context(), connect(t)
	_, err := conn.Install(ctx, bus.Installation{Partitions: 1})
	testutil.Must(t, errors.Join(err, NoteRetention(ctx, conn, 0)))
	d := conn.Definitions()
	edit := func(event string) uint64 {
		change, err := d.Apply(ctx, parse(t, "model: product\n---\naudience: a\nwhen: {within: lifetime, event: "+event+"}"), bus.ApplyOptions{})
		testutil.Must(t, err)
		return change.Revision
	}
	version := uint64(0)
	load := func(times int) {
		for range times {
			table := new(model.Table).With([]model.Change{{ID: "p", Row: fmt.Sprintf(`{"price":%d}`, version)}})
			version, err = d.StoreLoad(ctx, model.Load{Model: "product", Replaces: version, Table: table, Columns: []string{"price"}})
			testutil.Must(t, err)
		}
	}
	edit("A")
	load(3)
	edit("B")
	load(droppedKept)
	last := edit("C")
	load(2)
	h, err := Load(ctx, conn)
	testutil.Must(t, err)
	const edits = 4 // with the first load
	if h.Rules().Revision() != last || h.applied != edits || len(h.record.Dropped) != 2 {
		t.Errorf("got revision %d after %d compilations, and %d dropped conditions; want %d, %d and 2",
			h.Rules().Revision(), h.applied, len(h.record.Dropped), last, edits)
	}
}
