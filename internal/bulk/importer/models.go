package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
)

// boundHistory is a history whose rule set has its rows.
type boundHistory struct {
	History
	set *rules.RuleSet
}

func (h boundHistory) Rules() *rules.RuleSet { return h.set }

// bindRows gives a history's rules today's rows, so that the checks read an event as the nodes will.
func bindRows(ctx context.Context, conn *bus.Conn, h History) (History, error) {
	set := h.Rules()
	if !set.NeedsRows() {
		return h, nil
	}
	manifest, err := conn.Definitions().Manifest(ctx)
	if err != nil {
		return nil, err
	}
	if set, err = conn.Definitions().Bind(ctx, &manifest, set); err != nil {
		return nil, fmt.Errorf("read the rows of the models: %w", err)
	}
	return boundHistory{History: h, set: set}, nil
}

// checkColumns refuses a source with events for a condition that reads a column which no load has brought. Such a
// condition matches no event, and the load that brings the column replaces it, so the import would be lost.
func (b *Batch) checkColumns() error {
	set := b.history.Rules()
	lost := b.filledUnlisted()
	if len(lost) == 0 {
		return nil
	}
	for _, d := range slices.Concat(set.Definitions(), set.Attributes()) {
		if !slices.ContainsFunc(set.LookbacksOf(d.Audience), func(l rules.Lookback) bool { return lost[l.ID] }) {
			continue
		}
		for _, read := range set.ModelReads(d.Audience) {
			if read.Current == nil && len(read.Unlisted) > 0 {
				return unlistedRefusal(string(d.Audience), &read)
			}
		}
	}
	return nil
}

// filledUnlisted returns the ids of the filled conditions whose events read an unlisted column. Those are the ones that
// get another id once every column is listed.
func (b *Batch) filledUnlisted() map[uint64]bool {
	set := b.history.Rules()
	columns, lacksSome := make(map[string][]string), false
	for _, read := range set.AllModelReads() {
		columns[read.Model] = append(columns[read.Model], read.Columns...)
		lacksSome = lacksSome || len(read.Unlisted) > 0
	}
	if !lacksSome {
		return nil
	}
	ids := make(map[uint64]bool)
	for _, t := range b.filled() {
		ids[t.ID] = true
	}
	for _, l := range set.WithColumns(columns).Lookbacks() {
		delete(ids, l.ID)
	}
	return ids
}

func unlistedRefusal(definition string, read *model.Read) *Refusal {
	return &Refusal{
		Code: "unlisted_column",
		Problem: fmt.Sprintf("%s reads %s of model %s, which no load has brought, so its condition would count none of these events; nothing was imported",
			definition, strings.Join(read.Unlisted, " and "), read.Model),
		Remedy: "run the model's sync first, or correct the column's name; --for imports for other definitions only",
	}
}
