package node

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/report/models"
	"github.com/usher-audiences/usher/rules/audience"
)

// An author of audiences inspects a model, such as a product catalog, to learn whether it has been loaded, which values
// its columns have, and whether events find their rows. Any node serves these queries, from the newest revision.

func (s *services) modelsQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: models.SubjectList, Scope: auth.Read, Route: "GET /v1/models",
		Summary:     "List the models with their columns, size and last load",
		Description: "Their documents are at `/v1/definitions/model:NAME`.",
	}, func(ctx context.Context, _ *struct{}) (*models.List, error) {
		manifest, definitions, err := s.node.conn.Definitions().Current(ctx)
		if err != nil {
			return nil, err
		}
		all, err := models.Read(ctx, s.node.Control(), &manifest, definitions)
		return &models.List{Models: all}, err
	})
}

type modelRequest struct {
	Name string `json:"name"`
}

type modelDetail struct {
	models.Status
	Sampled    int                `json:"sampled" doc:"The rows on which properties is based."`
	Properties []journal.Property `json:"properties" doc:"The values of each column."`
	Matches    []models.IDMatch   `json:"matches" doc:"For each id path that recent events have. It may be a minute old."`
}

func (s *services) modelQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: models.SubjectDetail, Scope: auth.Read, Route: "GET /v1/models/{name}",
		Summary: "Get the values of a model's columns, and how many recent events find no row",
	}, func(ctx context.Context, r *modelRequest) (*modelDetail, error) {
		status, rows, err := s.currentModel(ctx, r.Name)
		if err != nil {
			return nil, err
		}
		detail := &modelDetail{Status: *status, Matches: []models.IDMatch{}}
		detail.Properties, detail.Sampled = journal.DescribeColumns(rows)
		if len(status.IDs) > 0 {
			detail.Matches, err = s.doctorCache.site.IDMatches(ctx, r.Name)
		}
		return detail, err
	})
}

func (s *services) modelRowQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: models.SubjectRow, Scope: auth.Read, Route: "GET /v1/models/{name}/rows/{id}",
		Summary: "Get one current row of a model",
	}, func(ctx context.Context, r *models.RowRequest) (*models.Row, error) {
		status, rows, err := s.currentModel(ctx, r.Name)
		if err != nil {
			return nil, err
		}
		if !status.Loaded() {
			return nil, api.Errorf(http.StatusNotFound, "not_found", "the model %s has not been loaded yet", r.Name)
		}
		text, found := rows.Row(r.ID)
		if !found {
			return nil, api.Errorf(http.StatusNotFound, "not_found", "the model %s has no row with the id %q", r.Name, audience.ClipWord(r.ID))
		}
		row := &models.Row{Model: r.Name, ID: r.ID}
		return row, json.Unmarshal([]byte(text), &row.Cells)
	})
}

// currentModel returns a model's status and rows. The node's connection has usually cached the rows.
func (s *services) currentModel(ctx context.Context, name string) (*models.Status, *model.Table, error) {
	stored := s.node.conn.Definitions()
	manifest, definitions, err := stored.Current(ctx)
	if err != nil {
		return nil, nil, err
	}
	all, err := models.Read(ctx, s.node.Control(), &manifest, definitions)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(all, func(m models.Status) bool { return m.Name == name })
	if i < 0 {
		return nil, nil, api.Errorf(http.StatusNotFound, "not_found", "no such model: %q", audience.ClipWord(name))
	}
	rows, err := stored.Rows(ctx, &manifest, name)
	return &all[i], rows, err
}
