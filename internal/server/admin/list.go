package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/report/models"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The formats of [Document.Text].
const (
	YAML = "yaml"
	JSON = "json"
)

// The values of [Document.Status].
const (
	Active = "active"
	Paused = "paused"
	Shadow = "shadow"
)

// Query selects stored documents.
type Query struct {
	Name    string `query:"name" doc:"A definition's key, or KIND/NAME of a resource. Without it, all definitions and, with a format, all resources."`
	Format  string `query:"format" enum:"yaml,json" doc:"The format of each text. Without it there is none."`
	History bool   `query:"history" doc:"Also report the definitions' incomplete history."`
	Skipped uint64 `query:"skipped" doc:"Also report whether this revision was skipped."`
}

// Listing has the definitions by key, and then the resources by kind and name.
type Listing struct {
	Revision     uint64              `json:"revision" doc:"The revision of the definitions; 0 if only resources were requested."`
	Documents    []Document          `json:"documents"`
	Incomplete   []history.Condition `json:"incomplete,omitempty"`
	HistoryError string              `json:"historyError,omitempty" doc:"Why incomplete is unknown."`
	Skipped      bool                `json:"skipped,omitempty" doc:"A later change interrupted the backfill of the revision in the request, which so never became active."`
}

// Document is a stored definition or resource.
type Document struct {
	Kind    string `json:"kind"`
	Key     string `json:"key" doc:"A definition's key, or KIND/NAME of a resource."`
	Version uint64 `json:"version"`
	Name    string `json:"name,omitempty" doc:"The display name."`
	Status  string `json:"status,omitempty" enum:"active,paused,shadow" doc:"Absent for a resource."`
	Text    string `json:"text,omitempty" doc:"The canonical form, without comments."`

	Schedule *schedule.Status `json:"schedule,omitempty" doc:"The dates of an audience, within those of the one that it follows."`

	Model *models.Status `json:"model,omitempty" doc:"The columns, size and last load of a model."`
}

// List implements [Installation].
func (d *Direct) List(ctx context.Context, q *Query) (*Listing, error) {
	listing := &Listing{}
	if kind, name, ok := strings.Cut(q.Name, "/"); ok {
		return listing, d.listResources(ctx, listing, control.Ref{Kind: kind, Name: name}, q.Format)
	}
	manifest, definitions, err := d.conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	listing.Revision = manifest.Revision
	if q.Skipped < manifest.Revision {
		if listing.Skipped, err = d.skipped(ctx, q.Skipped); err != nil {
			return nil, err
		}
	}
	schedules := d.svc.Schedules(definitions)
	for i, def := range definitions {
		if q.Name != "" && q.Name != string(def.Audience) {
			continue
		}
		doc := Document{Kind: def.Kind(), Key: string(def.Audience), Version: manifest.Audiences[i].Version, Name: def.Name, Status: StatusWord(def.Status)}
		doc.Schedule = schedules[def.Audience]
		if q.Name != "" {
			doc.Schedule = d.svc.Schedule(ctx, def, definitions)
		}
		switch q.Format {
		case JSON:
			doc.Text = string(def.Canonical())
		case YAML:
			if doc.Text, err = def.YAML(); err != nil {
				return nil, fmt.Errorf("%s: %w", def.Audience, err)
			}
		}
		listing.Documents = append(listing.Documents, doc)
	}
	if q.Name != "" && len(listing.Documents) == 0 {
		return nil, fmt.Errorf("%s: %w", q.Name, bus.ErrUnknownAudience)
	}
	if err := d.describeModels(ctx, listing, &manifest, definitions); err != nil {
		return nil, err
	}
	if q.History {
		if listing.Incomplete, err = Gaps(ctx, d.conn, membership.AudienceKey(q.Name)); err != nil {
			listing.HistoryError = err.Error()
		}
	}
	if q.Name != "" || q.Format == "" {
		return listing, nil
	}
	return listing, d.listResources(ctx, listing, control.Ref{}, q.Format)
}

// describeModels adds the status of each listed model.
func (d *Direct) describeModels(ctx context.Context, listing *Listing, manifest *bus.Manifest, definitions []*audience.Definition) error {
	all, err := models.Read(ctx, d.svc, manifest, definitions)
	for i := range all {
		key := string(audience.ModelKey(all[i].Name))
		if at := slices.IndexFunc(listing.Documents, func(doc Document) bool { return doc.Key == key }); at >= 0 {
			listing.Documents[at].Model = &all[i]
		}
	}
	return err
}

// Gaps returns the conditions with incomplete history of one definition, or of all for an empty key.
func Gaps(ctx context.Context, conn *bus.Conn, key membership.AudienceKey) ([]history.Condition, error) {
	h, err := history.Load(ctx, conn)
	if err != nil {
		return nil, err
	}
	if key == "" {
		return h.Gaps(conn.Now(), h.Keys()...), nil
	}
	return h.Gaps(conn.Now(), key), nil
}

// StatusWord returns the [Document.Status] of a definition.
func StatusWord(s audience.Status) string { return [...]string{Active, Paused, Shadow}[s] }

// listResources adds the resources that ref selects; an empty field selects all.
func (d *Direct) listResources(ctx context.Context, listing *Listing, ref control.Ref, format string) error {
	all, err := d.selectResources(ctx, ref)
	if err != nil {
		return err
	}
	for i := range all {
		r := &all[i]
		doc := Document{Kind: r.Kind, Key: control.Ref{Kind: r.Kind, Name: r.Name}.String(), Version: r.Version}
		switch format {
		case JSON:
			doc.Text = string(r.Spec)
		case YAML:
			text, err := catalog.YAML(r.Spec)
			if err != nil {
				return fmt.Errorf("%s: %w", doc.Key, err)
			}
			doc.Text = string(text)
		}
		listing.Documents = append(listing.Documents, doc)
	}
	return nil
}

func (d *Direct) selectResources(ctx context.Context, ref control.Ref) ([]control.Resource, error) {
	if ref.Name != "" {
		one, err := d.svc.Resource(ctx, ref.Kind, ref.Name)
		if err != nil {
			return nil, err
		}
		return []control.Resource{*one}, nil
	}
	if ref.Kind == "" {
		return d.svc.AllResources(ctx)
	}
	if _, err := d.svc.Kinds().Find(ref.Kind); err != nil {
		return nil, err
	}
	return d.svc.Resources(ctx, ref.Kind)
}
