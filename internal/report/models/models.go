// Package models describes the stored models for people: their size and last load, and how well the ids of recent
// events match their rows.
package models

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/audience"
)

// The node's queries.
const (
	SubjectList   = subject.AdminPrefix + "models"
	SubjectDetail = subject.AdminPrefix + "model"
	SubjectRow    = subject.AdminPrefix + "model-row"
)

// Status describes a model without its rows.
type Status struct {
	Name     string    `json:"name"`
	IDs      []string  `json:"ids" doc:"The paths at which events name a row."`
	Columns  []string  `json:"columns" doc:"All that loads have brought, also those that no row has any more."`
	Rows     int       `json:"rows"`
	Bytes    int       `json:"bytes" doc:"The size of the ids and the rows."`
	LoadedAt time.Time `json:"loadedAt,omitzero" required:"false" doc:"When a load last changed the rows. Absent before the first."`
	Sync     string    `json:"sync,omitempty" doc:"The stored sync that loads it."`
}

// List has all models, by name.
type List struct {
	Models []Status `json:"models"`
}

// RowRequest asks for one row.
type RowRequest struct {
	Name string `json:"name" doc:"The model."`
	ID   string `json:"id"`
}

// Row is one current row.
type Row struct {
	Model string `json:"model"`
	ID    string `json:"id"`
	Cells Cells  `json:"row" doc:"Its cells by column. An empty cell is absent."`
}

// Cells are a row's values. Their text is passed on unchanged, so that long integers keep their digits.
type Cells map[string]json.RawMessage

// Read returns the status of a revision's models. It reads no rows.
func Read(ctx context.Context, svc *control.Service, manifest *bus.Manifest, definitions []*audience.Definition) ([]Status, error) {
	if !slices.ContainsFunc(definitions, func(d *audience.Definition) bool { return d.Model != nil }) {
		return []Status{}, nil
	}
	resources, err := svc.Resources(ctx, syncs.Kind)
	if err != nil {
		return nil, fmt.Errorf("list the syncs: %w", err)
	}
	return Statuses(manifest, definitions, resources), nil
}

// Statuses is [Read] with the stored resources at hand.
func Statuses(manifest *bus.Manifest, definitions []*audience.Definition, resources []control.Resource) []Status {
	all := []Status{}
	for _, d := range definitions {
		if d.Model == nil {
			continue
		}
		stored, _ := manifest.Model(d.Model.Name)
		s := Status{
			Name: d.Model.Name, IDs: append([]string{}, d.Model.IDs...), Columns: append([]string{}, stored.Columns...), // not null in JSON
			Rows: stored.Rows, Bytes: stored.Bytes, LoadedAt: stored.LoadedAt,
		}
		for i := range resources {
			if r := &resources[i]; r.Kind == syncs.Kind && slices.Contains(r.Needs, d.Audience) {
				s.Sync = r.Name
			}
		}
		all = append(all, s)
	}
	return all
}

// Loaded reports whether the model has had its first load.
func (s *Status) Loaded() bool { return !s.LoadedAt.IsZero() }
