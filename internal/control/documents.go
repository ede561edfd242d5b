package control

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/celfunc"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Documents are the definitions and resources of some files.
type Documents struct {
	Definitions []*audience.Definition
	Resources   []*Document
	Sources     map[string][]byte // by file name

	texts map[*audience.Definition]string // as written, with comments
	// costly says which paths and expressions are beyond their limits, if any.
	costly   error
	deferred []deferredResource
}

// Parse reads files, given by name. The error is an [audience.Diagnostics] with everything that is wrong in
// any of them. The documents may refer to definitions outside these files.
func (ks Kinds) Parse(sources map[string][]byte) (*Documents, error) {
	d, err := ks.ParseChange(sources)
	if err == nil && d.Costly() {
		return nil, d.costly
	}
	return d, err
}

// ParseChange is [Kinds.Parse] for files that [Service.Apply] gets next. It leaves the limits of paths and
// expressions to that, since a stored document may be older than they are: see [Documents.Costly].
func (ks Kinds) ParseChange(sources map[string][]byte) (*Documents, error) {
	d := &Documents{Sources: sources, texts: map[*audience.Definition]string{}}
	var wrong audience.Diagnostics
	files, err := ks.read(d.Files(), sources)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		file := f.name
		definitions := f.definitions
		resources := f.resources
		if f.wrong != nil {
			wrong = append(wrong, f.wrong...)
			continue
		}
		texts := sourceTexts(sources[file], definitions, resources)
		for _, def := range definitions {
			d.Definitions, d.texts[def] = append(d.Definitions, def), texts[def.Place]
		}
		for i := range resources {
			r := &resources[i]
			kind, err := ks.Find(r.Kind)
			if err != nil {
				return nil, err
			}
			if !d.deferBeyondLimit(kind, r, texts[r.Place]) {
				wrong = append(wrong, d.add(kind, r, texts[r.Place]).WithSource(file, sources[file])...)
			}
		}
	}
	if len(wrong) > 0 {
		return nil, wrong
	}
	if refused := append(new(celfunc.Budget).Definitions(d.Definitions), d.deferredFindings()...); len(refused) > 0 {
		d.costly = d.withExcerpts(refused)
	}
	return d, audience.CheckCount(len(d.Definitions))
}

func (d *Documents) add(kind *Kind, r *audience.Resource, text string) audience.Diagnostics {
	doc, wrong := kind.validate(r)
	if doc == nil {
		return wrong
	}
	if first := slices.IndexFunc(d.Resources, func(other *Document) bool { return other.Kind == doc.Kind && other.Name == doc.Name }); first >= 0 {
		message := fmt.Sprintf("%s %q is defined twice", doc.Kind, doc.Name)
		return audience.Diagnostics{{Place: doc.Place, Message: message, Remedy: "the first is at " + d.Resources[first].Place.String()}}
	}
	if len(text) <= SpecMax {
		doc.Text = text
	}
	d.Resources = append(d.Resources, doc)
	return nil
}

// documentBreak is the line between two documents of a file.
var documentBreak = regexp.MustCompile(`(?m)^---[ \t]*\r?\n`)

// sourceTexts returns the text of each document by its place. Items of a list have none.
func sourceTexts(source []byte, definitions []*audience.Definition, resources []audience.Resource) map[audience.Place]string {
	var places []audience.Place
	for _, def := range definitions {
		places = append(places, def.Place)
	}
	for i := range resources {
		places = append(places, resources[i].Place)
	}
	slices.SortFunc(places, func(a, b audience.Place) int { return cmp.Compare(a.Line, b.Line) })
	texts, next := make(map[audience.Place]string, len(places)), 1
	for _, text := range documentBreak.Split(string(source), -1) {
		next += strings.Count(text, "\n") + strings.Count(text, "\r") - strings.Count(text, "\r\n") + 1 // the first line of the next document
		here := 0
		for here < len(places) && places[here].Line < next {
			here++
		}
		if here == 1 {
			texts[places[0]] = text
		}
		places = places[here:]
	}
	return texts
}

// Files returns the names of the files, sorted.
func (d *Documents) Files() []string { return slices.Sorted(maps.Keys(d.Sources)) }

// HasAudience reports whether the documents define an audience. Pruning with documents
// that do not would delete every audience.
func (d *Documents) HasAudience() bool {
	return slices.ContainsFunc(d.Definitions, (*audience.Definition).IsAudience)
}

// References returns the audiences, attributes, entities and models that the documents name, but do not define.
// It leaves out the variables of formulas.
func (d *Documents) References() (keys []membership.AudienceKey) {
	defined := byKey(d.Definitions)
	for _, def := range d.Definitions {
		if def.Scope != "" {
			keys = append(keys, audience.EntityKey(def.Scope))
		}
		for _, listed := range def.Cap.Listed() {
			keys = append(keys, listed.Audience)
		}
		audience.Walk(&audience.Group{Of: def.Roots()}, func(c audience.Condition) {
			switch c := c.(type) {
			case *audience.Membership:
				keys = append(keys, c.Audience)
			case *audience.AttributeRef:
				keys = append(keys, audience.AttributeKey(c.Path))
			case *audience.ModelRows:
				keys = append(keys, audience.ModelKey(c.Model))
			}
		})
	}
	for _, doc := range d.Resources {
		keys = slices.Concat(keys, doc.Spec.Audiences, doc.Spec.Needs)
	}
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key membership.AudienceKey) bool { return defined[key] != nil })
}

// Locate adds excerpts of the files to err, if it is an [audience.Diagnostics].
func (d *Documents) Locate(err error) error {
	var found audience.Diagnostics
	if !errors.As(err, &found) {
		return err
	}
	return d.withExcerpts(found)
}

// Sorted returns findings in the order of the files, with excerpts.
func (d *Documents) Sorted(found audience.Diagnostics) audience.Diagnostics {
	slices.SortStableFunc(found, func(a, b audience.Diagnostic) int { return comparePlaces(a.Place, b.Place) })
	return d.withExcerpts(found)
}

func (d *Documents) withExcerpts(found audience.Diagnostics) audience.Diagnostics {
	for file, source := range d.Sources {
		found = found.WithSource(file, source)
	}
	return found
}

// Warnings returns likely mistakes, for sessions that end after idle.
func (d *Documents) Warnings(idle audience.Millis) audience.Diagnostics {
	found := slices.Concat(rules.Judge(d.Definitions, idle), d.EmptyFiles(), d.fitWarnings(), d.consentWarnings(), d.deferredFindings())
	found = append(found, d.TimingWarnings(idle)...)
	for _, doc := range d.Resources {
		found = append(found, doc.Spec.Warnings...)
	}
	return d.Sorted(withoutRefuted(found, refutedBy(d.Resources)))
}

// EmptyFiles reports the files that define nothing.
func (d *Documents) EmptyFiles() (found audience.Diagnostics) {
	used := make(map[string]bool, len(d.Sources))
	for _, def := range d.Definitions {
		used[def.Place.File] = true
	}
	for _, doc := range d.Resources {
		used[doc.Place.File] = true
	}
	for _, r := range d.deferred {
		used[r.source.File] = true
	}
	for _, file := range d.Files() {
		if !used[file] {
			found = append(found, audience.Diagnostic{Place: audience.Place{File: file}, Message: "the file defines no audience", Remedy: "start a definition with audience: KEY"})
		}
	}
	return found
}
