package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// documents are the definitions of some files, with the files' text for
// messages that point into it.
type documents struct {
	definitions []*audience.Definition
	sources     map[string][]byte
}

// loadDocuments reads definitions that stand by themselves: what they refer
// to must be among them. The error is as for [readDocuments].
func loadDocuments(ctx context.Context, con *console, paths []string) (*documents, error) {
	d, err := readDocuments(ctx, con, paths)
	if err != nil {
		return nil, err
	}
	if err := audience.CheckSet(d.definitions); err != nil {
		return nil, d.pointed(err)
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
	d := &documents{sources: map[string][]byte{}}
	if err := d.read(con, paths); err != nil {
		return nil, err
	}
	var wrong audience.Diagnostics
	for _, file := range d.files() {
		definitions, err := rules.Parse(file, d.sources[file])
		var found audience.Diagnostics
		switch {
		case errors.As(err, &found):
			wrong = append(wrong, found...)
		case err != nil:
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		d.definitions = append(d.definitions, definitions...)
	}
	if len(wrong) > 0 {
		return nil, wrong
	}
	return d, audience.CheckCount(len(d.definitions))
}

func (d *documents) files() []string {
	files := make([]string, 0, len(d.sources))
	for file := range d.sources {
		files = append(files, file)
	}
	slices.Sort(files)
	return files
}

// pointed fills in the excerpts of diagnostics that came without the text.
func (d *documents) pointed(err error) error {
	var found audience.Diagnostics
	if !errors.As(err, &found) {
		return err
	}
	for file, source := range d.sources {
		found = found.WithSource(file, source)
	}
	return found
}

// warnings returns what is legal but doubtful, or surely wrong, for sessions
// that end after idle.
func (d *documents) warnings(idle audience.Millis) audience.Diagnostics {
	return d.sourced(append(rules.Judge(d.definitions, idle), d.empty()...))
}

// doubts are the warnings, for somebody who may not want to wait for them.
func (d *documents) doubts(ctx context.Context, con *console, idle audience.Millis) (audience.Diagnostics, error) {
	return patiently(ctx, con, "checking for likely mistakes", func() (audience.Diagnostics, error) { return d.warnings(idle), nil })
}

// prunable refuses to let --prune delete every audience because of files that
// came out empty.
func (d *documents) prunable() error {
	if len(d.definitions) == 0 {
		return usagef("%s defines no audience, so --prune would delete all of them; use `usher delete` instead", strings.Join(d.files(), ", "))
	}
	return nil
}

// sourced fills in the excerpts and gives the findings the order of the files.
func (d *documents) sourced(found audience.Diagnostics) audience.Diagnostics {
	slices.SortStableFunc(found, func(a, b audience.Diagnostic) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	for file, source := range d.sources {
		found = found.WithSource(file, source)
	}
	return found
}

func (d *documents) read(con *console, paths []string) error {
	for _, path := range paths {
		if err := d.readPath(con, path); err != nil {
			return err
		}
	}
	return nil
}

func (d *documents) readPath(con *console, path string) error {
	if path == "-" {
		data, err := io.ReadAll(con.in)
		d.sources["standard input"] = data
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return &usageError{err: &problem{err, "pass definition files (.yaml, .yml, .json), directories, or - for standard input"}}
	}
	if !info.IsDir() {
		return d.readFile(path)
	}
	found := 0
	path += string(filepath.Separator) // of a link, the directory behind it
	err = filepath.WalkDir(path, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name != path && strings.HasPrefix(entry.Name(), "."): // such as .git, .github, and what an editor or macOS leaves
			return skipHidden(entry)
		case entry.IsDir() || !isDefinitionFile(name):
			return nil
		}
		found++
		return d.readFile(name)
	})
	if err == nil && found == 0 {
		return usagef("%s: no .yaml, .yml or .json file in this directory", path)
	}
	return err
}

func skipHidden(entry fs.DirEntry) error {
	if entry.IsDir() {
		return fs.SkipDir
	}
	return nil
}

// isDefinitionFile passes over the schema that lies beside the definitions for
// an editor, as usher schema teaches.
func isDefinitionFile(name string) bool {
	return !strings.HasSuffix(name, ".schema.json") && slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name)))
}

func (d *documents) readFile(name string) error {
	data, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	d.sources[name] = data
	return nil
}

// empty finds the files that define nothing.
func (d *documents) empty() audience.Diagnostics {
	defines := make(map[string]bool, len(d.sources))
	for _, def := range d.definitions {
		defines[def.Place.File] = true
	}
	var found audience.Diagnostics
	for _, file := range d.files() {
		if !defines[file] {
			found = append(found, audience.Diagnostic{Place: audience.Place{File: file}, Message: "the file defines no audience", Remedy: "start a definition with audience: KEY"})
		}
	}
	return found
}
