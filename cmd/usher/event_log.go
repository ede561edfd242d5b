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
func openSource(con *console, name string) (*eventlog.Reader, error) {
	return openLog(context.Background(), con, name, &logFlags{})
}

// openLog opens a file, a folder, an S3 prefix, or standard input for "-".
func openLog(ctx context.Context, con *console, name string, flags *logFlags) (*eventlog.Reader, error) {
	t := readers.Table{From: name, Accept: flags.accept}
	flags.applyTo(&t, con)
	log, err := eventlog.Open(ctx, t, flags.sort, func(warning string) { con.say("%s", warning) })
	if err != nil {
		return nil, &problem{err, recordingWanted}
	}
	return log, nil
}
