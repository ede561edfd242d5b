package traitsync

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher/internal/source"
)

// Env looks up an environment variable.
type Env = func(name string) (string, bool)

// File is the content of a file that "usher sync" takes.
type File struct {
	Feed             Feed
	Every, StateName string
}

type fileDocument struct {
	fileTable `yaml:",inline"`
	Lists     map[string]fileList `yaml:"lists"`
	Entity    string              `yaml:"entity"`
	Owner     string              `yaml:"owner"`
	Removed   string              `yaml:"removed"`
	Every     string              `yaml:"every"`
	StateName string              `yaml:"state_name"`
}

type fileTable struct {
	From      string `yaml:"from"`
	tableSpec `yaml:",inline"`
}

type fileList struct {
	fileTable `yaml:",inline"`
	Newest    *Newest `yaml:"newest"`
}

// tableSpec holds the fields that a table has both in a file and in a stored sync.
type tableSpec struct {
	Table    string            `json:"table,omitempty"    yaml:"table"`
	Query    string            `json:"query,omitempty"    yaml:"query"`
	Key      string            `json:"key,omitempty"      yaml:"key"`
	Columns  []column          `json:"columns,omitempty"  yaml:"columns"`
	Types    map[string]string `json:"types,omitempty"    yaml:"types"`
	Format   string            `json:"format,omitempty"   yaml:"format"`
	Encoding string            `json:"encoding,omitempty" yaml:"encoding"`
	Sheet    string            `json:"sheet,omitempty"    yaml:"sheet"`
}

func (t *tableSpec) at(from string) source.Table {
	table := source.Table{From: from, Name: t.Table, Query: t.Query, Key: t.Key, Types: t.Types, Format: t.Format, Encoding: t.Encoding, Sheet: t.Sheet}
	for _, c := range t.Columns {
		table.Columns = append(table.Columns, source.Column(c))
	}
	return table
}

// column is written as the name of a column, or as {trait: column}.
type column source.Column

var errColumnForm = errors.New("expected a column name or {trait: column}")

// UnmarshalYAML takes both forms.
func (c *column) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		c.Name, c.As = node.Value, node.Value
		return nil
	}
	var renamed map[string]string
	if err := node.Decode(&renamed); err != nil || len(renamed) != 1 {
		return fmt.Errorf("line %d: %w", node.Line, errColumnForm)
	}
	for as, name := range renamed {
		c.Name, c.As = name, as
	}
	return nil
}

// ReadFile reads a sync file and replaces each ${NAME} in its sources. Paths are relative to
// the file, and a list without a source has that of the main table.
func ReadFile(path string, env Env) (*File, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var d fileDocument
	if err := yaml.Load(text, &d, yaml.WithKnownFields()); err != nil {
		problem := regexp.MustCompile(` in type traitsync\.\w+`).ReplaceAllString(err.Error(), "")
		problem = strings.ReplaceAll(problem, "traitsync.Newest", "newest: expected {rows: N, by: COLUMN}")
		return nil, fmt.Errorf("%s: %s", path, problem)
	}
	if d.Removed != "" && d.Removed != "keep" && d.Removed != "unset" {
		return nil, fmt.Errorf("%s: removed: %q: expected keep or unset", path, d.Removed)
	}
	main, err := resolve(path, d.From, env)
	if err != nil {
		return nil, fmt.Errorf("%s: from: %w", path, err)
	}
	feed := Feed{People: d.at(main), Entity: d.Entity, Owner: d.Owner, Unset: d.Removed == "unset", Lists: make(map[string]source.Table)}
	for name := range d.Lists {
		list := d.Lists[name]
		from, err := resolve(path, list.From, env)
		if err != nil {
			return nil, fmt.Errorf("%s: lists: %s: from: %w", path, name, err)
		}
		feed.Lists[name] = list.at(cmp.Or(from, main))
		feed.limit(name, list.Newest)
	}
	return &File{feed, d.Every, d.StateName}, nil
}

// resolve expands ${NAME} in a source, and makes a file's path relative to the sync file.
func resolve(path, from string, env Env) (string, error) {
	var missing error
	from = regexp.MustCompile(`\$\{\w+\}`).ReplaceAllStringFunc(from, func(name string) string {
		value, ok := env(strings.Trim(name, "${}"))
		if !ok {
			missing = errors.Join(missing, fmt.Errorf("%s is not set in the environment", name))
		}
		return value
	})
	if from != "" && from != "-" && !strings.Contains(from, "://") && !(source.Table{From: from}).Database() && !filepath.IsAbs(from) {
		from = filepath.Join(filepath.Dir(path), from)
	}
	return from, missing
}

// EditTables calls edit for the main table and for each list.
func EditTables(f *Feed, edit func(*source.Table)) {
	edit(&f.People)
	for name := range f.Lists {
		list := f.Lists[name]
		edit(&list)
		f.Lists[name] = list
	}
}
