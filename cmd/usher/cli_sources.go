package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	readers "github.com/usher-audiences/usher/internal/source"
	_ "github.com/usher-audiences/usher/internal/source/drivers" // every source
	"github.com/usher-audiences/usher/internal/source/eventlog"
)

// logFlags say how an event log is read.
type logFlags struct {
	fileFlags
	events       readers.EventFormat
	sort, accept bool
}

func (l *logFlags) addLogFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	addColumnFlags(cmd, &l.events.EventColumns)
	l.addFileFlags(f)
	addAcceptFlag(f, &l.accept)
	f.BoolVar(&l.sort, "sort", false, "sort the events by time first, using temporary files")
}

// addColumnFlags adds the flags that name the columns of an event table.
func addColumnFlags(cmd *cobra.Command, c *readers.EventColumns) {
	addFieldFlags(cmd, c)
	cmd.Flags().StringVar(&c.Items, "items", "", "join the rows of one order into one event, and list them in the property `NAME`")
}

// addFieldFlags adds those that concern a single row.
func addFieldFlags(cmd *cobra.Command, c *readers.EventColumns) {
	f := cmd.Flags()
	f.StringVar(&c.UserID, "key", "", "`COLUMN` that holds the user id, or a path such as user.id (default: user_id)")
	f.StringVar(&c.AnonymousID, "anonymous-id", "", "`COLUMN` that holds the anonymous id (default: anonymous_id)")
	f.StringVar(&c.Timestamp, "time", "", "`COLUMN` that holds the event time (default: timestamp)")
	f.StringVar(&c.MessageID, "id", "", "`COLUMN` that holds the messageId, or - for none (default: message_id, event_id or id)")
	f.StringVar(&c.Event, "event-column", "", "`COLUMN` that holds the event name (default: event_text or event)")
	f.StringVar(&c.Name, "event", "", "`NAME` of every row's event")
	f.StringVar(&c.Properties, "properties", "", "`COLUMN` that holds an object of properties (default: properties and event_properties)")
	cmd.MarkFlagsMutuallyExclusive("event", "event-column")
}

func columnFlagNames() []string {
	return []string{"key", "anonymous-id", "time", "id", "event-column", "event", "properties", "items"}
}

// recordingWanted is the remedy for an input that is not an event log.
const recordingWanted = "pass a JSON Lines file, optionally gzipped, an event table, a folder of those, or - for standard input"

// openLog opens a file, a folder, an S3 prefix, or standard input for "-".
func openLog(ctx context.Context, term *terminal, name string, flags *logFlags) (*eventlog.Reader, error) {
	t := readers.Table{From: name, Accept: flags.accept}
	flags.applyTo(&t, term)
	log, err := eventlog.Open(ctx, t, flags.events, flags.sort, term.sayText)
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
		"read a column as a type, given as `COLUMN=TYPE`: text, trimmed, nullable, escaped, number, decimal-comma, boolean, date-mdy, date-dmy, local-time, local-mdy, local-dmy, json, list, list-semicolon, list-pipe or list-quoted")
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
	t.Format = cmp.Or(o.Format, t.Format)
	t.Encoding = cmp.Or(o.Encoding, t.Encoding)
	t.Sheet = cmp.Or(o.Sheet, t.Sheet)
	t.Stdin, t.Env = term.in, term.env
}
