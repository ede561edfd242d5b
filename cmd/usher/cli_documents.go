package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/definitionfile"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// documents are the definitions and resources of some files, with the files' text for excerpts in diagnostics.
type documents struct {
	parsed *control.Documents
}

// readDocuments reads the definitions in files and directories; "-" is standard input. It returns all
// mistakes as one [audience.Diagnostics]. References to definitions stored elsewhere are allowed.
func readDocuments(ctx context.Context, term *terminal, paths []string) (*documents, error) {
	return readWith(ctx, term, paths, resourceKinds().Parse)
}

// readChange is [readDocuments] for files that are compared with an installation: see [control.Kinds.ParseChange].
func readChange(ctx context.Context, term *terminal, paths []string) (*documents, error) {
	return readWith(ctx, term, paths, resourceKinds().ParseChange)
}

func readWith(ctx context.Context, term *terminal, paths []string, parse func(map[string][]byte) (*control.Documents, error)) (*documents, error) {
	return withProgress(ctx, term, "reading the definitions", func() (*documents, error) {
		sources, err := definitionfile.Read(paths, term.in)
		switch {
		case errors.As(err, new(*definitionfile.ArgumentError)):
			return nil, &usageError{err: &remedyError{err, "pass definition files (.yaml, .yml, .json), directories, or - for standard input"}}
		case errors.Is(err, definitionfile.ErrEmptyDirectory):
			return nil, &usageError{err: err}
		case err != nil:
			return nil, err
		}
		parsed, err := parse(sources)
		if err != nil {
			return nil, err
		}
		return &documents{parsed}, nil
	})
}

// summary counts the documents of each kind.
func (d *documents) summary() string {
	counts := countKinds(d.parsed.Definitions)
	for _, doc := range d.parsed.Resources {
		counts[doc.Kind]++
	}
	text := count(counts[control.KindAudience], control.KindAudience)
	delete(counts, control.KindAudience)
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		text += ", " + count(counts[kind], kind)
	}
	return text
}

// warnings lints the documents. That can be slow, so it reports progress and can be interrupted.
func (d *documents) warnings(ctx context.Context, term *terminal, idle audience.Millis) (audience.Diagnostics, error) {
	return withProgress(ctx, term, "checking for likely mistakes", func() (audience.Diagnostics, error) { return d.parsed.Warnings(idle), nil })
}

// checkPrunable stops --prune from deleting every audience because the files came out empty.
func (d *documents) checkPrunable() error {
	if !d.parsed.HasAudience() {
		return usagef("%s defines no audience, so --prune would delete all of them; use `usher delete` instead", strings.Join(d.parsed.Files(), ", "))
	}
	return nil
}

// definitionKey reads an argument that names an audience or an attribute.
func definitionKey(argument string) membership.AudienceKey {
	if key, ok := control.ParseRef(argument).Key(); ok {
		return key
	}
	return membership.AudienceKey(argument)
}

// countKinds returns the number of definitions of each kind.
func countKinds(definitions []*audience.Definition) map[string]int {
	kinds := map[string]int{}
	for _, d := range definitions {
		kinds[d.Kind()]++
	}
	return kinds
}

// formatKinds says how many audiences there are, and how many of each other kind if any.
func formatKinds(kinds map[string]int) string {
	text := count(kinds[audience.KindAudience], "audience")
	for _, kind := range audience.DefinitionKinds()[1:] {
		if n := kinds[kind]; n > 0 {
			text += ", " + count(n, kind)
		}
	}
	return text
}

// formatData describes a transition's carried data. The text follows the transition's reasons.
func formatData(t *usher.Transition) string {
	var text string
	if len(t.Data) > 0 {
		text = "; data " + oneLine(string(t.Data.AppendJSON(nil)))
	}
	if len(t.Inexact) > 0 {
		text += "; inexact: " + strings.Join(t.Inexact, ", ")
	}
	if len(t.Omitted) > 0 {
		text += "; omitted: " + strings.Join(t.Omitted, ", ")
	}
	return text
}
