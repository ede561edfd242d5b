package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/report/models"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/audience"
)

// This file has what get, status and inspect show of models.

func modelsOf(listing *admin.Listing) (all []models.Status) {
	for i := range listing.Documents {
		if m := listing.Documents[i].Model; m != nil {
			all = append(all, *m)
		}
	}
	return all
}

// listModels asks for the models only if a sync loads one, because a denied request gets no response.
func listModels(ctx context.Context, term *terminal, nc *nats.Conn, stored []syncs.Status) []models.Status {
	if !slices.ContainsFunc(stored, func(s syncs.Status) bool { return s.Model != "" }) {
		return nil
	}
	list, err := node.Ask[models.List](ctx, nc, models.SubjectList, struct{}{}, 4*time.Second)
	if err != nil {
		term.say("the models are not shown, which takes an operator's credentials: %v", err)
		return nil
	}
	return list.Models
}

func printModels(term *terminal, all []models.Status) {
	if len(all) == 0 {
		return
	}
	nameWidth, syncWidth := len("MODEL"), len("SYNC")
	for i := range all {
		nameWidth = max(nameWidth, len(all[i].Name))
		syncWidth = max(syncWidth, len(all[i].Sync))
	}
	term.print("")
	term.print("%-*s %8s %9s  %-20s %-*s  %s", nameWidth, "MODEL", "ROWS", "SIZE", "LAST LOAD", syncWidth, "SYNC", "COLUMNS")
	for i := range all {
		m := &all[i]
		term.print("%-*s %8d %9s  %-20s %-*s  %s",
			nameWidth, m.Name, m.Rows, formatModelSize(m.Bytes), formatLastLoad(m), syncWidth, cmp.Or(m.Sync, "-"), formatColumns(m))
	}
}

// sayModel follows a model's document, which has neither columns nor rows.
func sayModel(term *terminal, m *models.Status) {
	source := "no sync loads it"
	if m.Sync != "" {
		source = "its sync is " + m.Sync
	}
	if !m.Loaded() {
		term.say("%s has not been loaded yet; %s", m.Name, source)
		return
	}
	term.say("%s has %s in %s, last changed by a load at %s; %s", m.Name, count(m.Rows, "row"), formatModelSize(m.Bytes), formatLastLoad(m), source)
	term.say("columns: %s", formatColumns(m))
}

func formatModelSize(bytes int) string {
	if bytes < 100_000 {
		return fmt.Sprintf("%.1f KB", float64(bytes)/1e3)
	}
	return fmt.Sprintf("%.1f MB", float64(bytes)/1e6)
}

func formatLastLoad(m *models.Status) string {
	if !m.Loaded() {
		return "never"
	}
	return m.LoadedAt.UTC().Format(time.RFC3339)
}

func formatColumns(m *models.Status) string {
	return cmp.Or(oneLine(strings.Join(m.Columns, ", ")), "-")
}

func namesModel(argument string) bool { return control.ParseRef(argument).Kind == audience.KindModel }

// namesRow reports whether the arguments of inspect are a model and an id. One argument is always a key, since a model
// may share its name with an entity, and a user's id may be any text.
func namesRow(args []string) bool { return len(args) == 2 && namesModel(args[0]) }

func inspectRow(ctx context.Context, term *terminal, nc *nats.Conn, name, id string) error {
	row, err := node.Ask[models.Row](ctx, nc, models.SubjectRow, models.RowRequest{Name: name, ID: id}, 20*time.Second)
	if control.Code(node.ErrorCode(err)) == control.CodeNotFound {
		withoutSubject := cmp.Or(errors.Unwrap(err), err)
		return &remedyError{withoutSubject, "`usher get` lists the models; an id matches by its exact text"}
	}
	if err != nil {
		return err
	}
	return printResult(term, row, printRow)
}

// printRow prints each cell as JSON, which shows whether a price is a number or text.
func printRow(term *terminal, row *models.Row) {
	term.print("model %s, row %q", row.Model, row.ID)
	for _, column := range slices.Sorted(maps.Keys(row.Cells)) {
		term.print("  %s %s", oneLine(column), oneLine(string(row.Cells[column])))
	}
}
