package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/history"
	"github.com/usher-audiences/usher/internal/importer"
	table "github.com/usher-audiences/usher/internal/source"
)

type importFlags struct {
	access
	source                      table.Table
	mapping                     importer.Mapping
	options                     importer.Options
	only                        []string
	liveSince, coversFrom       string
	rate                        int
	skipInvalid, dryRun, asJSON bool
}

const importHelp = `Load past events into the conditions that count them, so that "no order in 30
days" is right from the start. Apply the audiences first. SOURCE is any source
of usher sync. It holds Segment-spec events, or flat rows whose other columns
become properties.

Each condition takes the events from before its live history began. They count
at their timestamps and start no session. The resulting transitions have cause
import and fire no trigger. Importing again counts nothing twice, and fills the
conditions that were added since. An interrupted import resumes when the same
command is run again.

The whole source is read first, into temporary files in $TMPDIR. If a row is
invalid, nothing is imported. The command needs operator credentials and a
running node.`

func newImport(con *console) *cobra.Command {
	var flags importFlags
	cmd := &cobra.Command{
		Use:   "import SOURCE",
		Short: "Load historical events from a file or a warehouse",
		Long:  importHelp,
		Example: `  usher import events.jsonl.gz
  usher import orders.csv --event "Order Completed" --key customer_id --time placed_at
  usher import postgres://me@db/shop --table tracks --covers-from lifetime`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.complete(con, args[0]); err != nil {
				return err
			}
			return flags.withControl(cmd.Context(), con, func(svc *control.Service) error { return importEvents(cmd.Context(), con, &flags, svc) })
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.source.Name, "table", "", "`NAME` of the table to read")
	f.StringVar(&flags.source.Query, "query", "", "`SELECT` statement to read instead of a table")
	f.StringVar(&flags.source.Format, "format", "", "`FORMAT` of the files (default: detected)")
	f.StringVar(&flags.source.Encoding, "encoding", "", "`ENCODING` of text files (default: detected)")
	f.StringToStringVar(&flags.source.Types, "column-type", nil, "declare a column's type, as `COLUMN=TYPE`; repeatable")
	f.StringVar(&flags.mapping.UserID, "key", "", "`COLUMN` that holds the user id (default: user_id)")
	f.StringVar(&flags.mapping.AnonymousID, "anonymous-id", "", "`COLUMN` that holds the anonymous id (default: anonymous_id)")
	f.StringVar(&flags.mapping.Timestamp, "time", "", "`COLUMN` that holds the event time (default: timestamp)")
	f.StringVar(&flags.mapping.MessageID, "id", "", "`COLUMN` that identifies duplicate rows (default: message_id or id)")
	f.StringVar(&flags.mapping.EventColumn, "event-column", "", "`COLUMN` that holds the event name (default: event_text or event)")
	f.StringVar(&flags.mapping.Event, "event", "", "`NAME` of every row's event")
	f.StringSliceVar(&flags.only, "for", nil, "fill only the conditions of these comma-separated `AUDIENCES`")
	f.StringVar(&flags.liveSince, "live-since", "", "`TIME` at which these events began to arrive live, if that was after the installation")
	f.StringVar(&flags.coversFrom, "covers-from", "", "the source has every event from `TIME`, or lifetime, until now (default: from its oldest event)")
	f.BoolVar(&flags.options.Partial, "partial", false, "the source lacks some users or events: do not record the history as complete")
	f.IntVar(&flags.rate, "rate", 5000, "maximum `EVENTS` per second; 0 is unlimited")
	f.BoolVar(&flags.skipInvalid, "skip-invalid", false, "import the valid rows although others are invalid")
	f.BoolVar(&flags.dryRun, "dry-run", false, "read and count the events, but import nothing")
	f.BoolVar(&flags.asJSON, "json", false, "print the result as a JSON object")
	cmd.MarkFlagsMutuallyExclusive("event", "event-column")
	cmd.MarkFlagsMutuallyExclusive("partial", "covers-from")
	return cmd
}

// complete checks the flags and derives the source and the options.
func (f *importFlags) complete(con *console, from string) (err error) {
	f.source.From, f.source.Stdin, f.source.Env = from, con.in, con.env
	f.source.Warn = func(message string) { con.say("warning: %s", message) }
	if _, err := table.Open(f.source); err != nil {
		return usagef("SOURCE: %w", err)
	}
	if f.rate < 0 {
		return usagef("--rate %d: must not be negative", f.rate)
	}
	for _, key := range f.only {
		f.options.For = append(f.options.For, definitionKey(key))
	}
	if f.liveSince != "" {
		if f.options.LiveSince, err = parseTime("--live-since", f.liveSince); err != nil {
			return err
		}
	}
	if f.coversFrom == "lifetime" {
		f.options.CoversFrom = history.Always
	} else if f.coversFrom != "" {
		f.options.CoversFrom, err = parseTime("--covers-from", f.coversFrom)
	}
	return err
}

// importResult is what --json prints.
type importResult struct {
	importer.Counts
	importer.Result
	Conditions int     `json:"conditions"`
	Seconds    float64 `json:"seconds"`
}

func importEvents(ctx context.Context, con *console, flags *importFlags, svc *control.Service) error {
	conn, start := svc.Conn(), time.Now()
	h, err := history.Load(ctx, conn)
	if err != nil {
		return err
	}
	batch, err := importer.NewBatch(h, conn.Now(), flags.options)
	if err != nil {
		return usagef("--for: %w", err)
	}
	defer func() { _ = batch.Close() }() // only temporary files
	if err := readImport(ctx, con, flags, batch); err != nil {
		return err
	}
	result := importResult{Counts: batch.Counts, Conditions: batch.Conditions()}
	if !flags.dryRun {
		sender := &importer.Sender{Conn: conn, Rate: flags.rate, CheckpointEvery: time.Second}
		sender.Progress = periodically(func(n int) { con.say("imported %d of %s", n, count(batch.Counts.Usable, "event")) })
		sent, err := sender.Send(ctx, batch)
		if err != nil {
			con.say("the import is incomplete; run the same command again to resume")
			return err
		}
		result.Result = *sent
		entry := &control.Entry{Action: "events.import", Revision: h.Rules().Revision()}
		if err := svc.Record(ctx, cliActor(), entry); err != nil {
			con.say("warning: the import is missing from the audit log: %v", err)
		}
		defer sayHistory(ctx, con, conn, "")
	}
	result.Seconds = time.Since(start).Seconds()
	return reportImport(con, flags, &result)
}

func readImport(ctx context.Context, con *console, flags *importFlags, batch *importer.Batch) error {
	counts := &batch.Counts
	progress := periodically(func(n int) { con.say("read %s", count(n, "row")) })
	_, err := flags.source.Read(ctx, func(row table.Row) error {
		line, err := []byte(nil), row.Bad
		if err == nil {
			line, err = flags.mapping.Line(row.Object)
		}
		if err != nil {
			err = batch.Reject(err)
		} else if err = batch.Add(line); !errors.Is(err, importer.ErrInvalid) {
			progress(counts.Read)
			return err
		}
		if counts.Invalid <= badLinesShown {
			con.say("row %d: %v", counts.Read, err)
		}
		return ctx.Err()
	})
	switch {
	case err != nil:
		return err
	case counts.Read == 0:
		return errors.New("the source has no rows")
	case counts.Invalid == counts.Read:
		return &problem{errors.New("no row is a valid event"), "name the columns with --key, --time and --event or --event-column"}
	case counts.Invalid > 0 && !flags.skipInvalid:
		return &problem{fmt.Errorf("%d of %d rows are invalid; nothing was imported", counts.Invalid, counts.Read), "correct them, or pass --skip-invalid"}
	case batch.Conditions() == 0:
		return &problem{errors.New("no condition counts these events beyond a session"), "apply the audiences first, and check the event names"}
	}
	return nil
}

// periodically returns a function that passes its argument on at most every few seconds.
func periodically(report func(int)) func(int) {
	last := time.Now()
	return func(n int) {
		if time.Since(last) >= plainInterval {
			last = time.Now()
			report(n)
		}
	}
}

func reportImport(con *console, flags *importFlags, r *importResult) error {
	if r.Resumed > 0 {
		con.say("resumed an interrupted import after %s", count(r.Resumed, "event"))
	}
	if r.Live > 0 {
		con.say("note: skipped %s from the time that live traffic covers; if they never arrived live, pass --live-since", count(r.Live, "event"))
	}
	if !r.EndsEarly.IsZero() {
		con.say("warning: the source ends at %s, over a day before the live history begins, so that stays incomplete; if nothing is missing, pass --covers-from", instant(r.EndsEarly.UnixMilli()))
	}
	if flags.asJSON {
		return con.object(r)
	}
	verb := "imported"
	if flags.dryRun {
		verb = "would import"
	}
	skipped := []string{fmt.Sprint(r.Live, " live"), fmt.Sprint(r.Unused, " unused"), fmt.Sprint(r.Invalid, " invalid")}
	con.print("%s %s into %s in %.1f s; skipped %s", verb, count(r.Usable, "event"), count(r.Conditions, "condition"), r.Seconds, strings.Join(skipped, ", "))
	return nil
}
