package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/vbauerster/mpb/v8/decor"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	table "github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/source/traitsync"
)

// syncJob is one sync, which runs once or on a schedule.
type syncJob struct {
	traitsync.Feed
	term  *terminal
	flags *syncFlags
}

// syncResult is the report of one run.
type syncResult struct {
	traitsync.Result
	Seconds float64 `json:"seconds"`
	Rate    float64 `json:"rowsPerSecond"` // over the whole run
}

func (s *syncJob) run(ctx context.Context, to *usher.Client) error {
	if s.Entity != "" {
		if err := syncs.AwaitEntity(ctx, to.Conn(), s.Entity, s.Owner, func(message string) { s.term.say("warning: %s", message) }); err != nil {
			return fmt.Errorf("nothing was sent: %w", err)
		}
	}
	r, err := s.once(ctx, to, nil)
	whom := "people"
	if s.Entity != "" {
		whom = s.Entity + " ids"
	}
	_ = s.term.result(r, "read %d rows of %d %s: %d updated, %d unchanged, %d removed, %d bad, in %.1f s (%.0f rows/s)",
		r.Rows, r.People, whom, r.Updated, r.Unchanged, r.Removed, r.Bad, r.Seconds, r.Rate) // there is nowhere to report a failure
	return err
}

func (s *syncJob) once(ctx context.Context, to traitsync.Publisher, preview func([]byte) error) (syncResult, error) {
	start := time.Now()
	var p traitsync.Progress
	say, done := s.follow(&p)
	traitsync.EditTables(&s.Feed, func(t *table.Table) {
		t.Warn = func(message string) { say("warning: " + message) }
	})
	bad := 0
	var columns syncs.Columns
	result, err := s.Run(ctx, to, traitsync.Options{
		Accept: s.flags.accept, Again: s.flags.again, Preview: preview, Progress: &p, Placeholders: s.flags.placeholders.Placeholders,
		OnTexts: columns.AddTexts, OnSuggestion: columns.Suggested.Add,
		OnTraits: func(entity string, paths []string) {
			columns.Entity, columns.Paths = entity, paths
			compared, err := s.compareColumns(ctx, &columns)
			if err != nil {
				say("note: no node compared the columns with the definitions, which must spell them exactly alike")
				return
			}
			if compared.Warning != "" {
				say("warning: " + compared.Warning)
			}
			for _, note := range compared.Notes {
				say("note: " + note)
			}
		},
		Bad: func(err error) {
			bad++
			if bad <= badLinesShown {
				say(err.Error())
			}
			if bad == badLinesShown {
				say("further bad rows are counted but not listed")
			}
		},
	})
	done()
	if result.Imported > 0 {
		s.term.say("%s marked as imported: a first run, a new or retyped column and --full fire no triggers", count(int(result.Imported), "update"))
	}
	if result.Orphans > 0 {
		s.term.say("%s in list tables without a matching row in %s", count(int(result.Orphans), "key"), s.People)
	}
	if result.Unclaimed > 0 && s.Unset {
		s.term.say("%d users in the older state %s are not in this source and may belong to another sync, so their traits stay; to use that state for this sync, pass --state-name %s",
			result.Unclaimed, s.Legacy, filepath.Base(s.Legacy))
	}
	took := time.Since(start).Seconds()
	return syncResult{Result: result, Seconds: took, Rate: float64(result.Rows) / took}, explainSync(err)
}

// compareColumns asks a node on a connection of its own, because a dry run has none.
func (s *syncJob) compareColumns(ctx context.Context, request *syncs.Columns) (*syncs.Columns, error) {
	nc, err := s.flags.dial()
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	if err := natsconf.Check(ctx, nc); err != nil { // older files would leave the request unanswered
		return nil, err
	}
	compared, err := node.Ask[syncs.Columns](ctx, nc, syncs.SubjectColumns, request, syncs.EntityTimeout)
	if err == nil || node.ErrorCode(err) != api.CodeUnknownField {
		return compared, err
	}
	request.Suggested = nil // the node is of an older release
	return node.Ask[syncs.Columns](ctx, nc, syncs.SubjectColumns, request, syncs.EntityTimeout)
}

// follow shows a run's progress until done is called. Say prints a line without spoiling the bar.
func (s *syncJob) follow(p *traitsync.Progress) (say func(string), done func()) {
	start := time.Now()
	text := func() string {
		took := time.Since(start).Seconds()
		if whole := p.Whole.Load(); whole > 0 {
			return fmt.Sprintf("%d of %d users compared, %d updates sent, %.0f s", p.Compared.Load(), whole, p.Sent.Load(), took)
		}
		return fmt.Sprintf("%d rows read, %.0f rows/s", p.Rows.Load(), float64(p.Rows.Load())/took)
	}
	if !s.term.errTerminal {
		return s.term.sayText, retry.Every(plainInterval, func(time.Time) { s.term.say("sync: %s", text()) })
	}
	bar, say, end := startBar(s.term, 0, func(decor.Statistics) string { return text() }, decor.Name("sync "))
	stop := retry.Every(barInterval, func(time.Time) {
		bar.SetTotal(p.Whole.Load()+1, false) // the bar must not complete before done
		bar.SetCurrent(p.Compared.Load())
	})
	return say, func() {
		stop()
		end()
	}
}
