package main

import (
	"context"

	"github.com/spf13/pflag"

	readers "github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/eventlog"
)

// logFlags say how an event log is read.
type logFlags struct {
	fileFlags
	sort, accept bool
}

func (l *logFlags) addLogFlags(f *pflag.FlagSet) {
	l.addFileFlags(f)
	addAcceptFlag(f, &l.accept)
	f.BoolVar(&l.sort, "sort", false, "sort the events by time first, using temporary files")
}

// recordingWanted is the remedy for an input that is not an event log.
const recordingWanted = "pass a JSON Lines file, optionally gzipped, an event table, a folder of those, or - for standard input"

// openSource opens an event log with the default options.
func openSource(term *terminal, name string) (*eventlog.Reader, error) {
	return openLog(context.Background(), term, name, &logFlags{})
}

// openLog opens a file, a folder, an S3 prefix, or standard input for "-".
func openLog(ctx context.Context, term *terminal, name string, flags *logFlags) (*eventlog.Reader, error) {
	t := readers.Table{From: name, Accept: flags.accept}
	flags.applyTo(&t, term)
	log, err := eventlog.Open(ctx, t, flags.sort, func(warning string) { term.say("%s", warning) })
	if err != nil {
		return nil, &remedyError{err, recordingWanted}
	}
	return log, nil
}

// fileFlags say how a source's files and values are read.
type fileFlags struct {
	Types    map[string]string
	Format   string
	Encoding string
	Sheet    string
}

func (o *fileFlags) addFileFlags(f *pflag.FlagSet) {
	f.StringToStringVar(&o.Types, "column-type", nil,
		"read a column as a type, given as `COLUMN=TYPE`: text, trimmed, nullable, escaped, number, decimal-comma, boolean, date-mdy, date-dmy or json")
	f.Lookup("column-type").DefValue = ""
	f.StringVar(&o.Format, "format", "", "file `FORMAT`: csv, tsv, jsonl, json, parquet or xlsx (default: detected)")
	f.StringVar(&o.Encoding, "encoding", "", "text `ENCODING`, such as windows-1250 or shift_jis (default: detected)")
	f.StringVar(&o.Sheet, "sheet", "", "read the worksheet `NAME` of an .xlsx file (default: the first visible one)")
}

// addAcceptFlag adds --accept to a command that reads events.
func addAcceptFlag(f *pflag.FlagSet, accept *bool) {
	f.BoolVar(accept, "accept", false, "read a folder although the numbers of its part files have a gap")
}

// applyTo sets the options that were given, and gives the table the command's input and environment.
func (o *fileFlags) applyTo(t *readers.Table, term *terminal) {
	if len(o.Types) > 0 {
		t.Types = o.Types
	}
	if o.Format != "" {
		t.Format = o.Format
	}
	if o.Encoding != "" {
		t.Encoding = o.Encoding
	}
	if o.Sheet != "" {
		t.Sheet = o.Sheet
	}
	t.Stdin, t.Env = term.in, term.env
}
