package control

import (
	"context"
	"slices"

	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// StoredWarnings returns what validating some stored definitions and resources together would warn of. An older
// release may have accepted them silently. Each warning's file is the [Ref] of the object that it is about.
func (s *Service) StoredWarnings(ctx context.Context, definitions []*audience.Definition, resources []Resource, idle audience.Millis) (audience.Diagnostics, error) {
	written, err := parallel.Map(len(definitions), textsAtOnce, func(i int) (*audience.Definition, error) { return s.asWritten(ctx, definitions[i]) })
	if err != nil {
		return nil, err
	}
	d := &Documents{Definitions: written}
	for i := range resources {
		r := &resources[i]
		place := audience.Place{File: Ref{r.Kind, r.Name}.String()}
		if spec, err := s.kinds.parseStored(r); err == nil { // the status of an invalid one says so
			for j := range spec.Warnings {
				spec.Warnings[j].Place = place
			}
			d.Resources = append(d.Resources, &Document{Kind: r.Kind, Name: r.Name, Place: place, Spec: spec})
		}
	}
	all := byKey(written)
	found, err := s.storedColumnWarnings(ctx, all)
	if err != nil {
		return nil, err
	}
	found = append(found, d.Warnings(idle)...)
	found = append(found, schedule.MaxAgeWarnings(campaignsOf(d.Resources), all, s.conn.Now().UnixMilli())...)
	for _, doc := range d.Resources {
		if doc.Spec.Fit == nil {
			continue
		}
		fit := doc.fit(all)
		for _, w := range slices.Concat(fit.Errors, fit.Warnings) {
			if !slices.Contains(found, w) {
				found = append(found, w)
			}
		}
	}
	return d.Sorted(slices.DeleteFunc(found, func(w audience.Diagnostic) bool { return w.Note })), nil
}

// asWritten parses a stored definition's source text, if it has one. Some warnings concern how it was written.
func (s *Service) asWritten(ctx context.Context, stored *audience.Definition) (*audience.Definition, error) {
	written, kept, err := s.conn.Definitions().Written(ctx, stored)
	if err != nil || !kept {
		return stored, err
	}
	if parsed, err := rules.Parse(string(stored.Audience), []byte(written.Text)); err == nil && len(parsed) == 1 && parsed[0].Digest() == stored.Digest() {
		return parsed[0], nil
	}
	return stored, nil
}
