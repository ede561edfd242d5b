package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Stage is a step of an import.
type Stage int

// The stages, in order.
const (
	Reading   Stage = iota // counts rows of the source
	Comparing              // counts messages of the log
	Sending                // counts usable events
)

// Config describes one import. Its functions may be nil.
type Config struct {
	Options
	Source  source.Table
	Columns source.EventColumns
	// Events, if set, replaces Source and Columns. It visits each row as a line of an event log, or with the reason
	// why it is none.
	Events func(ctx context.Context, visit func(place string, line []byte, bad error) error) error
	// Command repeats the import. It is stored, so it must hold no credentials.
	Command string
	// Actor is recorded in the audit log.
	Actor control.Actor
	// Rate limits the events per second. Zero is no limit.
	Rate int
	// SkipInvalid imports the valid rows although others are invalid.
	SkipInvalid bool
	// SkipLog does not read the retained log for live copies of the events.
	SkipLog bool
	// DryRun reads and checks everything, but sends nothing.
	DryRun bool

	// Progress is called for each item of a stage. The total is 0 unless it is known.
	Progress func(stage Stage, done, total int)
	// Invalid is called for each invalid row, with its file and line and how many there have been.
	Invalid func(place string, invalid int, why error)
	// Warn is called for each of [Report.Warnings], before sending if it is known by then.
	Warn func(Warning)
	// Confirm is called once everything is checked and before anything is stored, also in a
	// dry run. Its error ends the import.
	Confirm func(*Report) error
}

// Report is the outcome of an import.
type Report struct {
	Counts
	Result
	Conditions int       `json:"conditions"`
	Check      Check     `json:"check"`
	Warnings   []Warning `json:"warnings"`
	Seconds    float64   `json:"seconds"`
}

// Doubtful reports whether a warning suggests that the source is misread.
func (r *Report) Doubtful() bool {
	return slices.ContainsFunc(r.Warnings, func(w Warning) bool { return w.Code == codeSource || w.Code == codeMissingProperty })
}

// ErrIncomplete marks a failure while sending. The same import resumes where it stopped.
var ErrIncomplete = errors.New("the import is incomplete")

// Run reads a source, checks it and imports it. Unless the error wraps [ErrIncomplete],
// nothing was imported. It is a [*Refusal] if the source or the options are at fault.
func Run(ctx context.Context, svc *control.Service, cfg *Config) (*Report, error) {
	conn, start := svc.Conn(), time.Now()
	h, err := history.Load(ctx, conn)
	if err != nil {
		return nil, err
	}
	bound, err := bindRows(ctx, conn, h)
	if err != nil {
		return nil, err
	}
	b, err := NewBatch(bound, conn.Now(), cfg.Options)
	if err != nil {
		return nil, err
	}
	defer b.Close()
	if b.earlier, _, err = readSummaries(ctx, conn); err != nil {
		return nil, err
	}
	if cfg.Entity != "" {
		if err := b.readErasures(ctx, conn); err != nil {
			return nil, err
		}
	}
	report := &Report{Warnings: []Warning{}}
	if err := cfg.read(ctx, b, report); err != nil {
		return nil, err
	}
	if err := b.checkColumns(); err != nil {
		return nil, err
	}
	if !cfg.SkipLog {
		if err := b.readLog(ctx, conn, h.LogBegins(conn.Now().UnixMilli()), func(n int) { cfg.progress(Comparing, n, 0) }); err != nil {
			return nil, err
		}
	}
	if err := b.plan(); err != nil {
		return nil, err
	}
	warnings, err := b.check()
	if err != nil {
		return nil, err
	}
	report.Counts = b.Counts
	report.Conditions = b.Conditions()
	report.Check = b.summarize(ctx, conn.NATS())
	cfg.warn(report, append(warnings, b.missingProperties()...)...)
	if cfg.Confirm != nil {
		asked := time.Now()
		if err := cfg.Confirm(report); err != nil {
			return nil, err
		}
		start = start.Add(time.Since(asked))
	}
	if !cfg.DryRun {
		if err := cfg.send(ctx, svc, b, report); errors.Is(err, nats.ErrReconnectBufExceeded) {
			return nil, fmt.Errorf("%w: the connection to NATS was lost", ErrIncomplete)
		} else if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrIncomplete, err)
		}
	}
	report.Seconds = time.Since(start).Seconds()
	return report, nil
}

// rowVisitor takes a line of an event log, or the reason why a row is none. Only an invalid row needs its place.
type rowVisitor func(place func() string, line []byte, bad error) error

// eachRow reads the source.
func (c *Config) eachRow(ctx context.Context, b *Batch, report *Report, visit rowVisitor) error {
	if c.Events != nil {
		return c.Events(ctx, func(place string, line []byte, bad error) error {
			return visit(func() string { return place }, line, bad)
		})
	}
	table := c.Source
	table.Warn = func(message string) { c.warn(report, Warning{codeSource, message}) }
	format := source.EventFormat{EventColumns: c.Columns, Paths: b.history.Rules().ReadPaths}
	format.Entities = b.history.Rules().Entities
	parallel := c.Rate == 0 // a throttled import may share its cores with a node
	return table.ReadEvents(ctx, format, parallel, func(at source.Place, line []byte, bad error) error {
		return visit(func() string { return at.In(&table) }, line, bad)
	})
}

func (c *Config) read(ctx context.Context, b *Batch, report *Report) error {
	counts := &b.Counts
	err := c.eachRow(ctx, b, report, func(place func() string, line []byte, err error) error {
		if err != nil {
			err = b.Reject(err)
		} else if err = b.Add(line); !errors.Is(err, ErrInvalid) {
			c.progress(Reading, counts.Read, 0)
			return err
		}
		if c.Invalid != nil {
			c.Invalid(place(), counts.Invalid, err)
		}
		return ctx.Err()
	})
	if b.withoutID > 0 {
		c.warn(report, Warning{codeSource, fmt.Sprintf("%s without the id of the entity %s will not be imported", countEvents(b.withoutID), c.Entity)})
	}
	switch {
	case err != nil:
		return err
	case counts.Read == 0:
		return errors.New("the source has no rows")
	case counts.Invalid == counts.Read:
		return &Refusal{"no_events", "no row is a valid event", "name the columns with --key, --time and --event or --event-column"}
	case counts.Invalid > 0 && !c.SkipInvalid:
		return &Refusal{"invalid_rows", fmt.Sprintf("%d of %d rows are invalid; nothing was imported", counts.Invalid, counts.Read), "correct them, or pass --skip-invalid"}
	case b.Conditions() == 0 && b.withoutID > 0 && b.withID == 0:
		return b.missingID()
	case b.Conditions() == 0 && len(b.history.Rules().Scopes()) > 0:
		return &Refusal{
			"no_conditions", "no condition of scope " + audience.ScopeName(c.Entity) + " counts these events beyond a session",
			"apply the audiences first, and check the event names and --entity",
		}
	case b.Conditions() == 0:
		return &Refusal{"no_conditions", "no condition counts these events beyond a session", "apply the audiences first, and check the event names"}
	}
	return nil
}

func (c *Config) send(ctx context.Context, svc *control.Service, b *Batch, report *Report) error {
	sender := &sending{Config: c, conn: svc.Conn(), checkpointEvery: time.Second}
	result, err := sender.run(ctx, b)
	if err != nil {
		return err
	}
	report.Result = *result
	if !result.EndsEarly.IsZero() {
		c.warn(report, Warning{"ends_early", "the source ends at " + membership.FormatTime(result.EndsEarly.UnixMilli()) +
			", over a day before the live history begins, so that stays incomplete; if nothing is missing, pass --covers-from"})
	}
	switch n, err := b.concurrentCopies(ctx, svc.Conn()); {
	case err != nil:
		c.warn(report, Warning{"unchecked", "live events that arrived during the import were not checked for copies: " + err.Error()})
	case n > 0:
		c.warn(report, Warning{"concurrent_copies", countEvents(n) + " of the source also arrived live during the import, with another time, and may count twice"})
	}
	if err := svc.Record(ctx, c.Actor, &control.Entry{Action: "events.import", Revision: b.history.Rules().Revision()}); err != nil {
		c.warn(report, Warning{"not_audited", "the import is missing from the audit log: " + err.Error()})
	}
	return nil
}

func (c *Config) progress(stage Stage, done, total int) {
	if c.Progress != nil {
		c.Progress(stage, done, total)
	}
}

func (c *Config) warn(report *Report, warnings ...Warning) {
	for _, w := range warnings {
		report.Warnings = append(report.Warnings, w)
		if c.Warn != nil {
			c.Warn(w)
		}
	}
}
