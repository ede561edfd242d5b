package control

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// resourceWrite is a planned compare-and-set of one resource's record.
type resourceWrite struct {
	item     Item
	before   *Resource // as stored, if the item is changed or removed
	next     *storedResource
	revision uint64
	admin    bool // see [Kind.Admin]
}

// expects reports whether a record with that revision is still the one that the plan read. A deleted
// resource's record may have been retired since.
func (w *resourceWrite) expects(revision uint64) bool {
	retired := revision == 0 && w.item.Change == Added
	return revision == w.revision || retired
}

// planResources adds the resources to a plan whose Definitions still list all unchanged ones.
func (s *Service) planResources(ctx context.Context, r *Request, plan *Plan) error {
	documents := r.Documents
	if documents == nil {
		documents = &Documents{}
	}
	var known []string
	for _, e := range slices.Concat(plan.Definitions.Added, plan.Definitions.Changed, plan.Definitions.Unchanged) {
		known = append(known, string(e.Key))
	}
	if err := documents.checkAudiences(known); err != nil {
		return err
	}
	for _, doc := range documents.Resources {
		if err := s.planWrite(ctx, r, plan, Ref{doc.Kind, doc.Name}, doc); err != nil {
			return err
		}
	}
	for i, ref := range r.Delete {
		if _, isDefinition := ref.Key(); !isDefinition && !slices.Contains(r.Delete[:i], ref) {
			if err := s.planWrite(ctx, r, plan, ref, nil); err != nil {
				return err
			}
		}
	}
	for _, kind := range s.kinds.names() {
		if err := s.planOthers(ctx, r, plan, kind); err != nil {
			return err
		}
	}
	err := s.checkOneSyncPerModel(ctx, documents, plan)
	if err != nil {
		return err
	}
	if plan.channels, err = s.Resources(ctx, KindChannel); err != nil {
		return err
	}
	if err := s.checkChannels(ctx, documents, plan); err != nil {
		return err
	}
	declares := func(kind string) bool {
		return slices.ContainsFunc(known, func(key string) bool { return RefOf(membership.AudienceKey(key)).Kind == kind })
	}
	if declares(KindModel) {
		if err := s.checkModels(ctx, plan); err != nil {
			return err
		}
	}
	if len(plan.channels)+len(plan.writes) == 0 && !declares(KindEntity) {
		return nil // only scopes and channels make a resource unfit
	}
	docs, definitions, err := s.readers(ctx, documents, plan)
	if err != nil {
		return err
	}
	return documents.checkFit(docs, definitions)
}

// checkFit refuses resources that cannot work with the definitions.
func (d *Documents) checkFit(docs []*Document, definitions Definitions) error {
	var wrong audience.Diagnostics
	for _, doc := range docs {
		if doc.Spec.Fit != nil {
			wrong = append(wrong, doc.fit(definitions).Errors...)
		}
	}
	if len(wrong) > 0 {
		return d.Sorted(wrong)
	}
	return nil
}

// CheckComplete refuses documents that refer to a definition which is not among them, or that do not fit together.
func (d *Documents) CheckComplete() error {
	if err := audience.CheckSet(d.Definitions); err != nil {
		return d.Locate(err)
	}
	known := make([]string, len(d.Definitions))
	for i, def := range d.Definitions {
		known[i] = string(def.Audience)
	}
	if err := cmp.Or(d.checkAudiences(known), d.checkSecondSyncs(nil), d.checkFit(d.Resources, byKey(d.Definitions))); err != nil {
		return err
	}
	return d.checkModels()
}

// checkAudiences refuses resources that name a definition which is not known.
func (d *Documents) checkAudiences(known []string) error {
	var wrong audience.Diagnostics
	for _, doc := range d.Resources {
		for _, key := range slices.Concat(doc.Spec.Audiences, doc.Spec.Needs) {
			if ref := RefOf(key); !slices.Contains(known, string(key)) {
				wrong = append(wrong, audience.Diagnostic{
					Place: doc.Place, Message: fmt.Sprintf("%s %s: unknown %s %q", doc.Kind, doc.Name, ref.Kind, ref.Name),
					Nearest: audience.NearestWord(string(key), known), Remedy: "define the " + ref.Kind + ", or include its file",
				})
			}
		}
	}
	if len(wrong) > 0 {
		return d.Sorted(wrong)
	}
	return nil
}

// planOthers considers the resources of a kind that the request does not name: it prunes
// them, or checks that they keep their audiences. It also enforces the limit.
func (s *Service) planOthers(ctx context.Context, r *Request, plan *Plan, kind string) error {
	named, total := map[string]bool{}, 0
	for _, item := range plan.Resources {
		if item.Kind == kind {
			named[item.Name] = true
			if item.Change != Removed {
				total++
			}
		}
	}
	if total == 0 && len(plan.Definitions.Removed) == 0 {
		return nil
	}
	stored, err := s.Resources(ctx, kind)
	if err != nil {
		return err
	}
	prune := r.Prune && total > 0
	for i := range stored {
		switch other := &stored[i]; {
		case named[other.Name]:
		case prune && (!r.KeepCampaigns || !plan.Launched.include(other)):
			err = s.planWrite(ctx, r, plan, Ref{kind, other.Name}, nil)
		default:
			total++
			err = other.checkKept(plan.Definitions.Removed)
		}
		if err != nil {
			return err
		}
	}
	if total > max(ResourcesMax, len(stored)) {
		return Refusef(CodeLimit, "there would be %d resources of kind %s: the limit is %d", total, kind, ResourcesMax)
	}
	return nil
}

func (r *Resource) checkKept(removed []bus.ManifestEntry) error {
	for _, key := range slices.Concat(r.Audiences, r.Needs) {
		if ref := RefOf(key); versionIn(removed, key) > 0 {
			return Refusef(CodeInUse, "%s %s uses %s %s: change it first, or delete it with `usher delete %[1]s/%[2]s`", r.Kind, r.Name, ref.Kind, ref.Name)
		}
	}
	return nil
}

// planWrite plans to store doc, or to delete the resource if doc is nil.
func (s *Service) planWrite(ctx context.Context, r *Request, plan *Plan, ref Ref, doc *Document) error {
	kind, err := s.kinds.Find(ref.Kind)
	if err != nil {
		return err
	}
	var old storedResource
	var revision, version uint64
	if validName(ref.Name) {
		if old, revision, err = s.readResource(ctx, ref.Kind, ref.Name); err != nil {
			return err
		}
	}
	if old.exists() {
		version = old.Version
	}
	if err := r.checkVersion(ref, version); err != nil {
		return err
	}
	next, change := &storedResource{Resource: old.Resource}, Changed
	switch {
	case doc == nil && version == 0:
		return Refusef(CodeNotFound, "no such %s: %q", ref.Kind, audience.ClipWord(ref.Name))
	case doc == nil:
		next, change = &storedResource{Resource: Resource{Version: version}, Deleted: true}, Removed
	case version == 0:
		change = Added
		next.Version++
	case bytes.Equal(old.Spec, doc.Spec.JSON):
		change = Unchanged
	default:
		next.Version++
		if kind.Reloads != nil && kind.Reloads(old.Spec, doc.Spec.JSON) {
			next.Reloaded = next.Version
		}
	}
	next.Kind, next.Name = ref.Kind, ref.Name
	if doc != nil {
		next.Spec = doc.Spec.JSON
		next.Text = doc.Text
		next.Audiences = doc.Spec.Audiences
		next.Needs = doc.Spec.Needs
		next.Channel = doc.Spec.Channel
		next.Deployed = next.Channel != "" && (old.Deployed || r.Prune)
	}
	wasDirect := old.exists() && old.Channel == ""
	isDirect := doc != nil && next.Channel == ""
	item := Item{Kind: ref.Kind, Name: ref.Name, Change: change, Version: next.Version}
	plan.Resources = append(plan.Resources, item)
	if change != Unchanged || next.Text != old.Text || next.Deployed != old.Deployed {
		plan.writes = append(plan.writes, resourceWrite{
			item: item, before: &old.Resource, next: next, revision: revision, admin: kind.Admin && (wasDirect || isDirect),
		})
	}
	return nil
}
