package testnode

import (
	"context"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
)

// LoadRows replaces some rows of a model without a sync, and waits until that revision is active. rows has JSON
// objects with sorted names, by id.
func (n *Node) LoadRows(name string, news bool, rows map[string]string) (revision uint64) {
	n.tb.Helper()
	ctx, cancel := context.WithTimeout(n.tb.Context(), testutil.Timeout)
	defer cancel()
	definitions := n.Conn().Definitions()
	newest, err := definitions.Manifest(ctx)
	testutil.Must(n.tb, err)
	table, err := definitions.Rows(ctx, &newest, name)
	testutil.Must(n.tb, err)
	stored, _ := newest.Model(name)
	load := model.Load{Model: name, Replaces: stored.Version, News: news}
	var changes []model.Change
	for id, row := range rows {
		changes = append(changes, model.Change{ID: id, Row: row})
		load.Columns = slices.AppendSeq(load.Columns, maps.Keys(model.DecodeRow(row)))
	}
	load.Table = table.With(changes)
	revision, err = definitions.StoreLoad(ctx, load)
	testutil.Must(n.tb, err)
	_, err = node.AwaitApplied(ctx, n.Conn().NATS(), revision)
	testutil.Must(n.tb, err)
	return revision
}
