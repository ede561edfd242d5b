package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/definitionfile"
	"github.com/usher-audiences/usher/rules/audience"
)

// documents are the definitions of some files, with the files' text for
// messages that point into it.
type documents struct {
	definitions []*audience.Definition
	sources     map[string][]byte
	parsed      *control.Documents // also has the resources
}

// loadDocuments reads definitions that stand by themselves: what they refer
// to must be among them. The error is as for [readDocuments].
func loadDocuments(ctx context.Context, con *console, paths []string) (*documents, error) {
	d, err := readDocuments(ctx, con, paths)
	if err != nil {
		return nil, err
	}
	if err := d.parsed.CheckComplete(); err != nil {
		return nil, err
	}
	return d, nil
}

// readDocuments reads the definitions of files and of whole directories; "-"
// is standard input. All that is wrong in any of them is one error, a
// [audience.Diagnostics]. What they refer to may be defined elsewhere.
func readDocuments(ctx context.Context, con *console, paths []string) (*documents, error) {
	return patiently(ctx, con, "reading the definitions", func() (*documents, error) { return parseDocuments(con, paths) })
}

func parseDocuments(con *console, paths []string) (*documents, error) {
	sources, err := definitionfile.Read(paths, con.in)
	switch {
	case errors.As(err, new(*definitionfile.ArgumentError)):
		return nil, &usageError{err: &problem{err, "pass definition files (.yaml, .yml, .json), directories, or - for standard input"}}
	case errors.Is(err, definitionfile.ErrEmptyDirectory):
		return nil, &usageError{err: err}
	case err != nil:
		return nil, err
	}
	d := &documents{sources: sources}
	if d.parsed, err = resourceKinds().Parse(d.sources); err != nil {
		return nil, err
	}
	d.definitions = d.parsed.Definitions
	return d, nil
}

// summary counts the documents of each kind.
func (d *documents) summary() string {
	counts := map[string]int{}
	for _, def := range d.definitions {
		counts[control.RefOf(def.Audience).Kind]++
	}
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

// pointed fills in the excerpts of diagnostics that came without the text.
func (d *documents) pointed(err error) error { return d.parsed.Locate(err) }

// doubts are the warnings, for somebody who may not want to wait for them.
func (d *documents) doubts(ctx context.Context, con *console, idle audience.Millis) (audience.Diagnostics, error) {
	return patiently(ctx, con, "checking for likely mistakes", func() (audience.Diagnostics, error) { return d.parsed.Warnings(idle), nil })
}

// prunable refuses to let --prune delete every audience because of files that
// came out empty.
func (d *documents) prunable() error {
	if !d.parsed.HasAudience() {
		return usagef("%s defines no audience, so --prune would delete all of them; use `usher delete` instead", strings.Join(d.parsed.Files(), ", "))
	}
	return nil
}

// sourced fills in the excerpts and gives the findings the order of the files.
func (d *documents) sourced(found audience.Diagnostics) audience.Diagnostics {
	return d.parsed.Sorted(found)
}

// empty finds the files that define nothing.
func (d *documents) empty() audience.Diagnostics {
	return d.parsed.EmptyFiles()
}
