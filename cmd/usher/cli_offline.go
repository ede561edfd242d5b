package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/internal/source/eventlog"
	"github.com/usher-audiences/usher/rules"
)

// offlineFlags are --log and the flags that say how validate, explain and simulate read it.
type offlineFlags struct {
	logFlags
	modelFlags
	placeholders placeholderList
	log          string
	replaced     []string // earlier values of --log
}

func (o *offlineFlags) addOfflineFlags(cmd *cobra.Command, usage string) {
	cmd.Flags().Var(logValue{o}, "log", usage)
	o.placeholders.addTo(cmd.Flags())
	o.addModelFlag(cmd)
	o.addLogFlags(cmd)
}

// logValue is the flag --log.
type logValue struct{ of *offlineFlags }

func (v logValue) String() string { return v.of.log }

func (logValue) Type() string { return "string" }

func (v logValue) Set(name string) error {
	if v.of.log != "" {
		v.of.replaced = append(v.of.replaced, v.of.log)
	}
	v.of.log = name
	return nil
}

// sayIgnored warns of the flags that have no effect. They are no error, because the environment may set them for
// another command.
func (o *offlineFlags) sayIgnored(term *terminal, cmd *cobra.Command) {
	for _, name := range o.replaced {
		term.say("warning: --log %s is not read, because a later --log replaces it; to read several files, pass their folder", name)
	}
	for _, name := range append(columnFlagNames(), "placeholders", "model", "sort", "column-type", "format", "encoding", "sheet", "accept") {
		if o.log == "" && cmd.Flags().Changed(name) {
			term.say("warning: --%s has no effect without --log", name)
		}
	}
}

// ignoreSyncVariables drops a USHER_KEY or USHER_FORMAT that cannot describe a log of JSON Lines, and so was set for
// usher sync. Variables that suit the log still apply.
func (o *offlineFlags) ignoreSyncVariables(term *terminal, cmd *cobra.Command) {
	isVariable := func(flag string) bool {
		f := cmd.Flags().Lookup(flag)
		return f.Annotations[fromVariable] != nil && f.Value.String() != ""
	}
	if !isVariable("key") && !isVariable("format") {
		return
	}
	fields := o.peekFields(term)
	if len(fields) == 0 {
		return
	}
	if isVariable("format") && !strings.HasPrefix(o.Format, "json") {
		term.say("ignoring USHER_FORMAT because the log is JSON Lines")
		o.Format = ""
	}
	if isVariable("key") && fields.HaveOtherKey(o.events.UserID) {
		term.say("ignoring USHER_KEY because the log has no field %s", o.events.UserID)
		o.events.UserID = ""
	}
}

// peekFields is [backtest.PeekFields] for a log in a file or on standard input, which it leaves readable.
func (o *offlineFlags) peekFields(term *terminal) backtest.Fields {
	if o.log == "-" {
		var start bytes.Buffer
		fields := backtest.PeekFields(io.TeeReader(term.in, &start))
		term.in = io.MultiReader(&start, term.in)
		return fields
	}
	if info, err := os.Stat(o.log); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return nil
	}
	file, err := os.Open(o.log)
	if err != nil {
		return nil // the log's reader reports it
	}
	defer func() { _ = file.Close() }() // it was only read
	return backtest.PeekFields(file)
}

// open opens the log for the conditions of a rule set.
func (o *offlineFlags) open(ctx context.Context, term *terminal, set *rules.RuleSet) (*eventlog.Reader, error) {
	o.events.Paths = set.ReadPaths
	o.events.Entities = set.Entities
	o.events.Offline = true
	log, err := openLog(ctx, term, o.log, &o.logFlags)
	if err != nil {
		return nil, &usageError{err: err}
	}
	return log, nil
}

// listBadLines is reportBadLines for a command without a progress bar.
func listBadLines(term *terminal) func(*eventlog.BadLine) error {
	return reportBadLines(progress{say: term.sayText}, false)
}

// withLogRemedy says what a log should hold, if the error is that none of its lines is valid.
func withLogRemedy(err error) error {
	if !errors.As(err, new(*eventlog.UnusableError)) {
		return err
	}
	return &remedyError{err,
		`expected JSON Lines, each a Segment-spec event or {"t": TIME, "kind": ..., "body": {...}}, or a table with user_id, event and timestamp`}
}
