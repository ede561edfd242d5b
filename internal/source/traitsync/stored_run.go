package traitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/extsort"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// badRowsLogged is how many unusable rows of a run are logged.
const badRowsLogged = 5

// errColumnsChanged ends an incremental run before it sends anything: all rows are affected.
var errColumnsChanged = errors.New("the columns have changed")

// Run implements [syncs.Engine].
func (c *Catalog) Run(ctx context.Context, conn *bus.Conn, job *syncs.Job, out *syncs.Run) error {
	client, err := usher.FromConn(conn.NATS(), usher.WithPacing())
	if err != nil {
		return err
	}
	defer client.Close()
	return classify(c.runTo(ctx, conn, client, job, out))
}

// classify adds the code and the remedy to the error of a stored sync's run.
func classify(err error) error {
	with := func(code syncs.Code, remedy string) error {
		return &syncs.RunError{Code: code, Err: fmt.Errorf("%w; %s", err, remedy)}
	}
	switch _, classified := errors.AsType[*syncs.RunError](err); {
	case classified:
	case errors.Is(err, ErrShape):
		return with(syncs.CodeSourceChanged, "nothing was sent; if the change is intended, run the sync once with accept")
	case errors.Is(err, ErrBadRows):
		return with(syncs.CodeBadRows, "nothing was sent; the node's log lists the first ones")
	case errors.Is(err, source.ErrIdle):
		return with(syncs.CodeFailed, "nothing was sent; look for a lock on the table, or raise idle_timeout for a slow query")
	case errors.Is(err, ErrNotSent):
		return with(syncs.CodeNotSent, "the next run sends the rest")
	}
	return err
}

// storedRun is one run of a stored sync.
type storedRun struct {
	spec  *spec
	feed  Feed
	job   *syncs.Job
	store *pageStore
	to    Publisher
}

func (c *Catalog) runTo(ctx context.Context, conn *bus.Conn, to Publisher, job *syncs.Job, out *syncs.Run) (err error) {
	r := &storedRun{job: job, to: to}
	if r.spec, err = decodeSpec(job.Spec); err == nil {
		err = r.spec.check(true) // an operator's NATS client can store any document
	}
	if err == nil && r.spec.Entity != "" {
		err = syncs.AwaitEntity(ctx, conn.NATS(), r.spec.Entity, r.spec.Owner, func(message string) { job.Log.Warn("a sync names no owner", "detail", message) })
	}
	if err != nil {
		return err
	}
	r.feed, err = c.feed(ctx, r.spec)
	defer closeRoots(&r.feed)
	if err != nil {
		return err
	}
	EditTables(&r.feed, func(t *source.Table) {
		t.IdleTimeout = r.spec.idleTimeout()
		t.Warn = func(message string) { job.Log.Warn("a sync may misread values", "detail", message) }
	})
	if r.store, err = takePageStore(ctx, conn, job.State); err != nil {
		return err
	}
	if r.spec.Model != "" {
		return r.loadModel(ctx, out)
	}
	from, err := r.from()
	if err != nil {
		return err
	}
	if from.Kind != 0 {
		if err := r.pass(ctx, from, out); !errors.Is(err, errColumnsChanged) {
			return err
		}
	}
	return r.pass(ctx, source.Position{}, out)
}

// from returns the cursor value at which to start, or the zero value if a full run is due.
func (r *storedRun) from() (source.Position, error) {
	head := &r.store.head
	nextFull, err := syncs.ParseSchedule(cmp.Or(r.spec.FullEvery, fullEveryDefault))
	if err != nil || r.spec.Cursor == "" || r.job.Options != (syncs.RunOptions{}) || head.Version != r.job.Version ||
		!nextFull(head.LastFull.UTC()).After(r.store.conn.Now()) {
		return source.Position{}, err
	}
	return r.spec.lowerBound(source.ParsePosition(head.Watermark))
}

// pass reads the rows from a cursor value on, or all of them, and sends the changes.
func (r *storedRun) pass(ctx context.Context, from source.Position, out *syncs.Run) error {
	var result Result
	mode, head := syncs.ModeFull, &r.store.head
	mark := &watermark{began: r.store.conn.Now(), kinds: make(map[source.PositionKind]bool)}
	if from.Kind != 0 {
		mode = syncs.ModeIncremental
		mark.highest = source.ParsePosition(head.Watermark)
		mark.kinds[from.Kind] = true
	}
	defer func() {
		out.Mode = mode
		out.Rows = result.Rows
		out.People = result.People
		out.Bad = result.Bad
		out.Orphans = result.Orphans
		out.Updated = result.Updated
		out.Unchanged = result.Unchanged
		out.Removed = result.Removed
		out.Imported = result.Imported
	}()
	in, err := r.reading(ctx, from, mark, &result)
	if err != nil {
		return err
	}
	defer in.rows.Close()
	found, err := in.read(ctx)
	if err == nil && r.spec.Cursor != "" {
		err = mark.check(r.spec, found.Usable[""] > 0)
	}
	if err == nil {
		err = r.reshape(in, found)
	}
	if err != nil {
		return err
	}
	comparison := newPagedComparison(in, r.store, r.to)
	if err := in.checkingSizes(ctx, r.to, comparison.run); err != nil {
		return err
	}
	if !in.partial {
		head.Shape.finish(in.skipped())
		head.Version, head.LastFull = r.job.Version, mark.began
	}
	head.Shape.Skipped = head.Shape.Skipped || in.skipped()
	head.Shape.LastRun = mark.began
	head.Watermark = mark.highest.String()
	return r.store.saveHead(ctx)
}

func (r *storedRun) reading(ctx context.Context, from source.Position, mark *watermark, result *Result) (*reading, error) {
	placeholders, err := r.store.conn.Definitions().Placeholders(ctx)
	if err != nil {
		return nil, err
	}
	in := &reading{Feed: r.feed, result: result, rows: extsort.New("", extsort.Memory), partial: from.Kind != 0, pages: new(pageSet), seeCursor: mark.see}
	if r.spec.Cursor != "" {
		in.People.Cursor = &source.Cursor{Column: r.spec.Cursor, From: from.String()}
	}
	in.options = Options{Accept: r.job.Options.Accept, Again: r.job.Options.Resend, Progress: new(Progress), Placeholders: placeholders, OnTraits: r.job.OnTraits}
	in.options.OnTexts, in.options.OnSuggestion = r.job.OnTexts, r.job.OnSuggestion
	in.options.Bad = func(err error) {
		if result.Bad <= badRowsLogged {
			r.job.Log.Warn("a sync skipped a row", "err", err)
		}
	}
	return in, nil
}

// reshape checks the tables against the previous run's. For a full run it changes the head,
// which is saved before anything is sent, so that runs are full until one has finished.
func (r *storedRun) reshape(in *reading, found shape) error {
	head := &r.store.head
	if in.partial {
		if in.result.Rows > 0 && !slices.Equal(found.Names, head.Shape.Names) {
			return errColumnsChanged
		}
		head.Shape.Mapping = in.mapping() // the last full run had this document, but may not have recorded it
		return nil
	}
	err := in.survey(found)
	if errors.Is(err, ErrBadRows) { // the stored error must not name the user
		in.bad(err)
		return fmt.Errorf("%w: no user has a usable row", ErrBadRows)
	}
	if err == nil {
		found, err = head.Shape.next(found, in.options.Accept)
	}
	if err != nil {
		return err
	}
	found.noteEdits(&head.Shape, &in.Feed)
	onlyColumnsDiffer := head.Shape.Mapping != nil && head.Shape.Mapping.Settings == found.Mapping.Settings
	if head.Version < r.job.Reloaded && !onlyColumnsDiffer {
		found.Edited.All = true
	}
	selection := r.spec.selection()
	selectionChanged := head.Selection != "" && head.Selection != selection
	found.NewRows = found.NewRows || selectionChanged
	head.Shape = found
	head.Watermark = ""
	head.Selection = selection
	return nil
}

// selection identifies the settings that choose the users. An edit of them can add existing customers.
func (s *spec) selection() string {
	return strconv.FormatUint(xxhash.Sum64String(strings.Join([]string{s.Connection, s.Directory, s.Path, s.Table, s.Query, s.Key}, "\x00")), 16)
}
