package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher"
	table "github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/source/traitsync"
)

type syncFlags struct {
	connFlags
	fileFlags
	placeholders placeholderList

	table, query, key string
	entity, owner     string
	columns           []string
	unset             bool
	every             string
	state, stateName  string
	dryRun            bool
	accept, again     bool
}

func newSync(term *terminal) *cobra.Command {
	var flags syncFlags
	cmd := &cobra.Command{
		Use:   "sync SOURCE|FILE.yaml",
		Short: "Sync a database table or a file into traits, from this machine",
		Long: `Read customer data and publish the values that changed since the last run as
traits (reverse ETL). SOURCE is a database, read with --table or --query,

  postgres://user:password@host/name   PostgreSQL; redshift://... for Redshift
  mysql://user:password@host/name      MySQL and MariaDB
  snowflake://user@account/db/schema   Snowflake
  bigquery://project/dataset           BigQuery

or a .csv, .tsv, .jsonl, .ndjson, .json (optionally .gz), .parquet or .xlsx
file, a folder of part files, s3://bucket/prefix?region=NAME, or - for standard
input. --key names the column that holds the user id. Every other column becomes
a trait, unless --columns selects some. With --entity the rows describe a
declared entity, such as account, and --key names its id.

FILE.yaml holds the same settings, plus tables with several rows per user.
Each of those becomes one trait with a list of objects.

  from: ${DATABASE_URL}        # ${NAME} is read from the environment
  table: customers
  key: id
  columns: [plan, mrr, {seats: seat_count}]    # renames column seat_count
  lists:
    tickets: {table: tickets, key: customer_id, columns: [status, priority]}
    orders: {table: orders, key: customer_id, newest: {rows: 50, by: placed_at}}
  removed: unset               # for a user whose row is gone; default: keep
  every: 5m
  state_name: crm              # optional, as --state-name
  entity: account              # optional, as --entity

All tables are read before anything is sent, and an interrupted run resumes.
Each source and query has its own state under --state. Set --state-name to keep
the state when the path, host or query changes. If a table has lost a column or
most of its rows, nothing is sent unless you pass --accept.

The first run with a state, the first values of a new or retyped column, and
--full fire no triggers. A row that is added or changes later does, so keep
the state.`,
		Example: `  usher sync customers.csv --key email --dry-run
  usher sync "$DATABASE_URL" --table customers --key id --columns plan,mrr
  usher sync customers.yaml --every 1m`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.withRemedy(syncTraits(cmd.Context(), term, flags, args[0]))
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.table, "table", "", "`NAME` of the table to read")
	f.StringVar(&flags.query, "query", "", "`SELECT` statement to read instead of a table")
	f.StringVar(&flags.key, "key", "", "`COLUMN` that holds the user id")
	f.StringVar(&flags.entity, "entity", "", "`NAME` of the entity that the rows describe (default: users)")
	f.StringVar(&flags.owner, "owner", "", "with --entity: `COLUMN` with the user id of each row's owner")
	f.StringSliceVar(&flags.columns, "columns", nil, "comma-separated `NAMES` of the columns to sync")
	f.BoolVar(&flags.unset, "unset-removed", false, "unset the synced traits of a user whose row was deleted")
	f.StringVar(&flags.every, "every", "", "repeat after this `DURATION`, or on a cron schedule such as \"0 3 * * *\"")
	f.StringVar(&flags.state, "state", "usher-sync", "`DIR` that records what was sent")
	f.StringVar(&flags.stateName, "state-name", "", "`NAME` of this sync's state under --state (default: derived from the source and query)")
	f.BoolVar(&flags.dryRun, "dry-run", false, "send nothing: print the first updates, and count the others")
	f.BoolVar(&flags.accept, "accept", false, "proceed although a table lost a column or most of its rows, or a list has unreadable rows")
	f.BoolVar(&flags.again, "again", false, "resend unchanged values too, for example after a restore; fires no trigger")
	flags.placeholders.addTo(f)
	flags.addFileFlags(f)
	f.BoolVar(&term.asJSON, "json", false, "print the result of each run as a JSON object")
	return cmd
}

func syncTraits(ctx context.Context, term *terminal, flags syncFlags, source string) error {
	s, err := flags.newJob(term, source)
	if err != nil {
		return err
	}
	next, err := syncs.ParseSchedule(flags.every)
	if err != nil {
		return usagef("%w", err)
	}
	if flags.dryRun {
		return s.preview(ctx)
	}
	if next != nil {
		flags.tlsLog = newLogger(term, "text")
		var stop func()
		ctx, stop = asService(ctx, flags.tlsLog)
		defer stop()
	}
	client, err := flags.client(usher.WithPacing())
	if err != nil {
		return err
	}
	defer client.Close()
	if err := s.run(ctx, client); err != nil || next == nil {
		return err
	}
	s.flags.accept, s.flags.again = false, false // they apply only to the first run
	return next.Repeat(ctx, func() {
		if err := s.run(ctx, client); err != nil && ctx.Err() == nil {
			term.say("usher: %v\n  the next run will retry", err)
		}
	})
}

// newJob builds the sync from the flags, or from a YAML file.
func (f *syncFlags) newJob(term *terminal, source string) (*syncJob, error) {
	s := &syncJob{term: term, flags: f}
	state := traitsync.StateLocation{Root: f.state, Name: f.stateName, Env: term.env}
	if ext := filepath.Ext(source); ext == ".yaml" || ext == ".yml" {
		if f.table+f.query+f.key != "" || len(f.columns) > 0 || f.unset {
			return nil, usagef("%s already defines the source: remove --table, --query, --key, --columns and --unset-removed", source)
		}
		file, err := traitsync.ReadFile(source, term.env)
		if err != nil {
			return nil, usagef("%w", err)
		}
		s.Feed, f.every = file.Feed, cmp.Or(f.every, file.Every)
		state.Name, state.Label = cmp.Or(state.Name, file.StateName), strings.TrimSuffix(filepath.Base(source), ext)
	} else {
		s.People = table.Table{From: source, Name: f.table, Query: f.query, Key: f.key}
		for _, column := range f.columns {
			s.People.Columns = append(s.People.Columns, table.Column{Name: column, As: column})
		}
		s.Unset = f.unset
	}
	s.Entity = cmp.Or(f.entity, s.Entity)
	s.Owner = cmp.Or(f.owner, s.Owner)
	f.applyTo(&s.People, term)
	piped := 0
	traitsync.EditTables(&s.Feed, func(t *table.Table) {
		t.Stdin = term.in
		t.Env = term.env
		if t.From == "-" {
			piped++
		}
	})
	switch {
	case piped > 1, piped > 0 && f.every != "":
		return nil, usagef("standard input can be read only once: it supplies one table, and cannot be combined with --every")
	case s.People.From == "-" && state.Name == "" && !f.dryRun:
		return nil, usagef("standard input needs --state-name NAME, which identifies this table between runs")
	}
	err := s.Validate()
	if err == nil {
		err = state.Apply(&s.Feed)
	}
	if err != nil {
		return nil, usagef("%w", err)
	}
	return s, nil
}

// explainSync adds a remedy to the errors of a run.
func explainSync(err error) error {
	return remedies{
		{traitsync.ErrInUse, "wait for it to finish, or give this sync its own --state-name"},
		{traitsync.ErrShape, "nothing was sent; if the change is intended, preview it with --accept --dry-run, then run once with --accept; if this is a second sync of the same source, give it a --state-name"},
		{table.ErrIncomplete, "nothing was sent; run the sync again when the export has finished"},
		{traitsync.ErrOnlyWithdrawals, "leave out the large columns"},
		{traitsync.ErrBadRows, "nothing was sent; repair the rows, and check that --key names the user id"},
		{nats.ErrPermissionViolation, "this command needs producer permissions; see deploy/nats/users.conf"},
		{traitsync.ErrNotSent, "run the sync again to send the rest"},
		{table.ErrColumn, "check --key and --columns, or key and columns in the YAML file"},
	}.addTo(err)
}

func (s *syncJob) preview(ctx context.Context) error {
	shown := 0
	result, err := s.once(ctx, nil, func(payload []byte) error {
		shown++
		if shown > dryRunShown {
			return nil
		}
		_, err := fmt.Fprintf(s.term.data(), "%s\n", payload)
		return err
	})
	if err != nil {
		return err
	}
	s.term.say("dry run: nothing was sent; %s pending, %d unchanged", count(int(result.Updated+result.Removed), "update"), result.Unchanged)
	return nil
}

// dryRunShown is how many updates a dry run shows.
const dryRunShown = 10
