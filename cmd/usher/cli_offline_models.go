package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// modelFlags is the flag --model of the commands that evaluate a file of events.
type modelFlags struct {
	models []string // each NAME=FILE
}

func (m *modelFlags) addModelFlag(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&m.models, "model", nil, "with --log: read a model's rows from a table, as `NAME=FILE`; repeatable")
}

// withRows returns the documents' rule set with the rows of --model, and the warnings about their columns. Call it
// before the set is configured.
func (m *modelFlags) withRows(
	ctx context.Context, term *terminal, from *documents, set *rules.RuleSet,
) (*rules.RuleSet, audience.Diagnostics, error) {
	var files []backtest.ModelFile
	for _, value := range m.models {
		name, path, _ := strings.Cut(value, "=")
		if name == "" || path == "" || path == "-" {
			return nil, nil, usagef("--model %q: expected NAME=FILE, such as product=products.csv", value)
		}
		if slices.ContainsFunc(files, func(f backtest.ModelFile) bool { return f.Name == name }) {
			return nil, nil, usagef("--model %s is given twice: a model has one file", name)
		}
		files = append(files, backtest.ModelFile{Name: name, Path: path})
	}
	warn := func(file backtest.ModelFile, text string) { term.say("warning: %s: %s", file.Path, text) }
	bound, found, err := backtest.WithModelFiles(ctx, set, from.parsed, files, warn)
	if err != nil && ctx.Err() == nil {
		err = &usageError{err: err}
	}
	return bound, found, err
}

// loadRuleSet compiles the definitions of a file or directory, with the rows of --model.
func (m *modelFlags) loadRuleSet(ctx context.Context, term *terminal, path string) (*documents, *rules.RuleSet, error) {
	documents, err := readDocuments(ctx, term, []string{path})
	if err != nil {
		return nil, nil, err
	}
	for _, d := range documents.parsed.EmptyFiles() {
		term.say("warning: %s", d)
	}
	set, err := documents.compile(ctx, term)
	if err != nil {
		return nil, nil, err
	}
	set, found, err := m.withRows(ctx, term, documents, set)
	sayWarnings(term, documents.parsed.Sorted(found))
	return documents, set, err
}
