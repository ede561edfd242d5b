package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/replay/logsample"
	"github.com/usher-audiences/usher/internal/report/models"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The checks, as findings name them.
const (
	checkDefinitions = "definitions"
	checkEvents      = "events"
)

const (
	// reuseFor is how long a [Site] reuses its findings, unless a definition or a resource changes.
	reuseFor = time.Minute
	// siteTimeout bounds one examination.
	siteTimeout = 10 * time.Second
	// findingsMax bounds the findings of one check in a response, which is one NATS message.
	findingsMax = 100
	// namedMax is how many definitions one finding names.
	namedMax = 5
)

// Site checks the stored definitions and resources, by themselves and against the latest events. It is safe for
// concurrent use.
type Site struct {
	control *control.Service
	turn    *semaphore.Weighted // guards last
	last    *siteReport
}

// siteReport is one examination. It is not modified afterwards.
type siteReport struct {
	at          time.Time
	revisions   []uint64 // of the definitions, and of each kind of resource
	definitions []*audience.Definition
	resources   []control.Resource
	findings    []finding
	matches     map[string][]models.IDMatch // by model
}

// finding is a [bus.Finding] with the definitions and resources that it affects.
type finding struct {
	bus.Finding
	affects []control.Ref
}

// NewSite returns the checks of a service's installation.
func NewSite(svc *control.Service) *Site {
	return &Site{control: svc, turn: semaphore.NewWeighted(1)}
}

// Examine returns the findings of the checks "definitions", "events", "keys" and "models".
func (s *Site) Examine(ctx context.Context) []bus.Finding { return s.findings(ctx, new(sample)) }

// ExamineAll is the function [Examine] for a node, which has a connection and destinations already.
func (s *Site) ExamineAll(ctx context.Context, cfg bus.Config, destinations *destination.Service) []bus.Finding {
	latest := new(sample)
	engine := bus.ExamineWith(ctx, cfg, latest)
	return slices.Concat(engine, ExamineProduct(ctx, s.control.Conn(), destinations), s.findings(ctx, latest))
}

// findings is [Site.Examine] with a sample, which it reads unless that is complete.
func (s *Site) findings(ctx context.Context, latest *sample) []bus.Finding {
	r, err := s.report(ctx, latest)
	if err == nil {
		return bounded(r.findings)
	}
	found := []finding{notChecked(checkDefinitions, err)}
	if latest.complete { // the check "identity" has left some warnings to it
		found = append(found, latest.findings(latest.reading.Misreadings())...)
	}
	return bounded(found)
}

// Affecting returns the warnings and errors that concern an audience: those about it, about the definitions that it
// reads, and about its destinations and their channels. It chooses among its own findings and those of the destinations.
func (s *Site) Affecting(ctx context.Context, key membership.AudienceKey, destinations []bus.Finding) ([]bus.Finding, error) {
	r, err := s.report(ctx, new(sample))
	if err != nil {
		return nil, err
	}
	var all []finding
	for _, f := range destinations {
		all = append(all, finding{f, []control.Ref{{Kind: catalog.Kind, Name: f.About}}})
	}
	concerned := r.concerning(key)
	return bounded(slices.DeleteFunc(append(all, r.findings...), func(f finding) bool {
		harmless := f.Severity == bus.Fine || f.Severity == bus.Note
		return harmless || !slices.ContainsFunc(f.affects, func(ref control.Ref) bool { return concerned[ref] })
	})), nil
}

// concerning returns the objects on which an audience and its deliveries depend.
func (r *siteReport) concerning(key membership.AudienceKey) map[control.Ref]bool {
	refs := make(map[control.Ref]bool)
	for keys := []membership.AudienceKey{key}; len(keys) > 0; keys = keys[1:] {
		i := slices.IndexFunc(r.definitions, func(d *audience.Definition) bool { return d.Audience == keys[0] })
		if ref := control.RefOf(keys[0]); i >= 0 && !refs[ref] {
			refs[ref] = true
			keys = append(keys, rules.Dependencies(r.definitions[i])...)
		}
	}
	for i := range r.resources {
		if resource := &r.resources[i]; slices.Contains(resource.Audiences, key) {
			refs[control.Ref{Kind: resource.Kind, Name: resource.Name}] = true
			refs[control.Ref{Kind: control.KindChannel, Name: resource.Channel}] = true
		}
	}
	return refs
}

// bounded returns up to findingsMax findings of each check, and says how many more there are.
func bounded(all []finding) []bus.Finding {
	found, counts := []bus.Finding{}, make(map[string]int)
	for i := range all {
		counts[all[i].Check]++
	}
	listed := make(map[string]int)
	for i := range all {
		f := all[i].Finding
		listed[f.Check]++
		switch n := listed[f.Check]; {
		case n <= findingsMax:
			found = append(found, f)
		case n == findingsMax+1:
			more := fmt.Sprintf("findings that are not listed: %d", counts[f.Check]-findingsMax)
			found = append(found, bus.Finding{Severity: bus.Warning, Check: f.Check, Found: more, Remedy: "each audience's page in the console shows its own"})
		}
	}
	return found
}

// report returns the last examination if it is current and there is no newer sample, and otherwise makes one.
func (s *Site) report(ctx context.Context, latest *sample) (*siteReport, error) {
	if err := s.turn.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.turn.Release(1)
	limited, cancel := context.WithTimeout(ctx, siteTimeout)
	defer cancel()
	revisions, err := s.revisions(limited)
	if err != nil {
		return nil, err
	}
	if !latest.complete && s.last != nil && time.Since(s.last.at) < reuseFor && slices.Equal(s.last.revisions, revisions) {
		return s.last, nil
	}
	r, err := s.examine(limited, latest)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	r.at, r.revisions = time.Now(), revisions
	s.last = r
	return r, nil
}

func (s *Site) revisions(ctx context.Context) ([]uint64, error) {
	newest, err := s.control.Conn().Definitions().Newest(ctx)
	if err != nil {
		return nil, err
	}
	revisions := []uint64{newest}
	for _, kind := range s.control.Kinds() {
		revision, err := s.control.ResourcesRevision(ctx, kind.Name)
		if err != nil {
			return nil, err
		}
		revisions = append(revisions, revision)
	}
	return revisions, nil
}

func (s *Site) examine(ctx context.Context, latest *sample) (*siteReport, error) {
	conn, r := s.control.Conn(), new(siteReport)
	installation, err := conn.Installation(ctx)
	if err != nil {
		return nil, err
	}
	manifest, definitions, err := conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	r.definitions = definitions
	if r.resources, err = s.control.AllResources(ctx); err != nil {
		return nil, err
	}
	warnings, err := s.control.StoredWarnings(ctx, definitions, r.resources, installation.Idle)
	if err != nil {
		return nil, err
	}
	said := make(map[bus.Finding]bool) // a finding has no line, so two conditions can give the same one
	for _, w := range warnings {
		if f := findingOf(checkDefinitions, &w); !said[f.Finding] {
			said[f.Finding] = true
			r.findings = append(r.findings, f)
		}
	}
	r.findings = append(r.findings, s.changedFindings(ctx, definitions)...)
	r.findings = append(r.findings, inexactFindings(ctx, conn.NATS())...)
	if len(r.findings) == 0 {
		r.findings = append(r.findings, fine(checkDefinitions, "no stored definition or resource has a warning"))
	}
	// A sample that was read for other definitions must not be reused for these.
	if !latest.complete || latest.revision != manifest.Revision {
		err = latest.Begin(logsample.Site{
			Revision: manifest.Revision, Definitions: definitions, Placeholders: manifest.Placeholders(),
			Idle: installation.Idle, Now: conn.Now(),
		})
		if err == nil {
			err = conn.SampleLogs(ctx, installation.Partitions, latest.Add)
		}
	}
	if err != nil {
		r.findings = append(r.findings, notChecked(checkEvents, err))
	} else {
		misread := latest.reading.Misreadings()
		history.AddEditLosses(ctx, conn, definitions, misread)
		r.findings = append(r.findings, latest.findings(misread)...)
		r.findings = append(r.findings, r.keyFindings(ctx, conn, s.control.Kinds(), installation.Partitions, latest)...)
		r.findings = append(r.findings, latest.echoes.findings(ctx, conn)...)
	}
	if err := r.examineModels(ctx, conn.Definitions(), &manifest, &latest.ids); err != nil {
		r.findings = append(r.findings, notChecked(checkModels, err))
	}
	return r, nil
}

// changedFindings reports the changed conditions that miss a first value, or that two sources can fire.
func (s *Site) changedFindings(ctx context.Context, definitions []*audience.Definition) (found []finding) {
	twoSources, err := s.control.TwoSourceWarnings(ctx, nil)
	if err != nil {
		found = append(found, notChecked(checkDefinitions, err))
	}
	for _, d := range append(twoSources, control.FirstValueNotes(definitions)...) {
		f := findingOf(checkDefinitions, &d)
		if d.Note {
			f.Severity = bus.Note
		}
		found = append(found, f)
	}
	return found
}

// findingOf converts a warning whose file names a stored object.
func findingOf(check string, w *audience.Diagnostic) finding {
	remedy := w.Remedy
	if w.Nearest != "" {
		remedy = strings.TrimSpace(fmt.Sprintf("did you mean %q? %s", w.Nearest, remedy))
	}
	f := bus.Finding{Severity: bus.Warning, Check: check, About: w.File, Found: w.Message, Remedy: remedy}
	return finding{f, []control.Ref{control.ParseRef(w.File)}}
}

func fine(check, found string) finding {
	return finding{Finding: bus.Finding{Severity: bus.Fine, Check: check, Found: found}}
}

func notChecked(check string, err error) finding {
	return finding{Finding: bus.Finding{Severity: bus.Note, Check: check, Found: "not checked: " + err.Error(), Remedy: natsconf.ReadRemedy(err)}}
}
