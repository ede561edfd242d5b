package main

import (
	"github.com/spf13/pflag"

	readers "github.com/usher-audiences/usher/internal/source"
)

// fileFlags say how a source's files and values are read.
type fileFlags struct {
	Types    map[string]string
	Format   string
	Encoding string
}

func (o *fileFlags) addFileFlags(f *pflag.FlagSet) {
	f.StringToStringVar(&o.Types, "column-type", nil,
		"read a column as a type, given as `COLUMN=TYPE`: text, trimmed, nullable, number, decimal-comma, boolean, date-mdy, date-dmy or json")
	f.Lookup("column-type").DefValue = ""
	f.StringVar(&o.Format, "format", "", "file `FORMAT`: csv, tsv, jsonl, json, parquet or xlsx (default: detected)")
	f.StringVar(&o.Encoding, "encoding", "", "text `ENCODING`, such as windows-1250 or shift_jis (default: detected)")
}

// addAcceptFlag adds --accept to a command that reads events.
func addAcceptFlag(f *pflag.FlagSet, accept *bool) {
	f.BoolVar(accept, "accept", false, "read a folder although the numbers of its part files have a gap")
}

// applyTo sets the options that were given, and gives the table the command's input and environment.
func (o *fileFlags) applyTo(t *readers.Table, con *console) {
	if len(o.Types) > 0 {
		t.Types = o.Types
	}
	if o.Format != "" {
		t.Format = o.Format
	}
	if o.Encoding != "" {
		t.Encoding = o.Encoding
	}
	t.Stdin, t.Env = con.in, con.env
}
