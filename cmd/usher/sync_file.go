package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher/cmd/usher/customer"
	table "github.com/usher-audiences/usher/internal/source"
)

// syncFile is a file that says what to sync.
type syncFile struct {
	syncTable `yaml:",inline"`
	Lists     map[string]syncTable `yaml:"lists"`
	Removed   string               `yaml:"removed"`
	Every     string               `yaml:"every"`
	StateName string               `yaml:"state_name"`
}

type syncTable struct {
	From    string       `yaml:"from"`
	Table   string       `yaml:"table"`
	Query   string       `yaml:"query"`
	Key     string       `yaml:"key"`
	Columns []syncColumn `yaml:"columns"`
	Options fileFlags    `yaml:",inline"`
}

// syncColumn is the name of a column, or {trait: column}.
type syncColumn table.Column

// UnmarshalYAML takes both forms.
func (c *syncColumn) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		c.Name, c.As = node.Value, node.Value
		return nil
	}
	var renamed map[string]string
	if err := node.Decode(&renamed); err != nil || len(renamed) != 1 {
		return fmt.Errorf("line %d: expected a column name or {trait: column}", node.Line)
	}
	for as, name := range renamed {
		c.Name, c.As = name, as
	}
	return nil
}

// readSyncFile reads the file with what it takes from the environment. Paths in
// it are relative to it, and lists come from where people do if they say nothing
// else.
func readSyncFile(con *console, path string) (*syncFile, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, usagef("%w", err)
	}
	var f syncFile
	if err := yaml.Load(text, &f, yaml.WithKnownFields()); err != nil {
		return nil, usagef("%s: %s", path, strings.ReplaceAll(err.Error(), " in type main.syncFile", ""))
	}
	if f.Removed != "" && f.Removed != "keep" && f.Removed != "unset" {
		return nil, usagef("%s: removed: %q: expected keep or unset", path, f.Removed)
	}
	if f.From, err = resolved(con, path, f.From); err != nil {
		return nil, usagef("%s: from: %w", path, err)
	}
	for name, list := range f.Lists {
		if list.From, err = resolved(con, path, list.From); err != nil {
			return nil, usagef("%s: lists: %s: from: %w", path, name, err)
		}
		if list.From == "" {
			list.From = f.From
		}
		f.Lists[name] = list
	}
	return &f, nil
}

// resolved returns a URL, or the path of a file, as it is meant.
func resolved(con *console, path, from string) (string, error) {
	from, missing := fromEnvironment(con, from)
	if from != "" && from != "-" && !strings.Contains(from, "://") && !(table.Table{From: from}).Database() && !filepath.IsAbs(from) {
		from = filepath.Join(filepath.Dir(path), from)
	}
	return from, missing
}

// fromEnvironment puts the environment's values in the place of ${NAME}.
func fromEnvironment(con *console, text string) (string, error) {
	var missing error
	text = regexp.MustCompile(`\$\{\w+\}`).ReplaceAllStringFunc(text, func(name string) string {
		value, ok := con.env(strings.Trim(name, "${}"))
		if !ok {
			missing = errors.Join(missing, fmt.Errorf("%s is not set in the environment", name))
		}
		return value
	})
	return text, missing
}

func (f *syncFile) feed() customer.Feed {
	result := customer.Feed{People: f.table(), Unset: f.Removed == "unset", Lists: make(map[string]table.Table)}
	for name, list := range f.Lists {
		result.Lists[name] = list.table()
	}
	return result
}

func (t *syncTable) table() table.Table {
	result := table.Table{From: t.From, Name: t.Table, Query: t.Query, Key: t.Key, Types: t.Options.Types, Format: t.Options.Format, Encoding: t.Options.Encoding}
	for _, column := range t.Columns {
		result.Columns = append(result.Columns, table.Column(column))
	}
	return result
}
