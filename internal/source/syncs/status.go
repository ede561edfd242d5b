// Package syncs schedules the stored syncs and reports their status. Every node runs a
// [Service]. A node takes a sync that is due by a compare-and-set on its record, and renews
// that lease while it runs; after a failure another node takes over.
//
// Reading sources is left to an [Engine], so that a node does not link database drivers.
package syncs

import (
	"cmp"
	"encoding/json"
	"time"

	"github.com/usher-audiences/usher/internal/control"
)

// Kind is the key that introduces a sync's document.
const Kind = "sync"

// State is a sync's current activity.
type State string

// The states.
const (
	StateIdle    State = "idle"
	StateQueued  State = "queued"
	StateRunning State = "running"
	StateFailed  State = "failed" // idle after a failed run
)

// States returns all states.
func States() []State { return []State{StateIdle, StateQueued, StateRunning, StateFailed} }

// Code is the cause of a failed run.
type Code string

// The codes.
const (
	CodeSourceChanged Code = "source_changed"
	CodeBadRows       Code = "bad_rows"
	CodeSourceUnknown Code = "source_unknown"
	CodeNotSent       Code = "not_sent"
	CodeFailed        Code = "failed"
)

// Mode says which rows a run has read.
type Mode string

// The modes.
const (
	ModeFull        Mode = "full"
	ModeIncremental Mode = "incremental"
)

// Silence is why none of the changes of a model's run fires a trigger.
type Silence string

// The reasons.
const (
	SilentFirst     Silence = "first"
	SilentRestored  Silence = "restored"
	SilentRequested Silence = "requested"
	SilentResumed   Silence = "resumed"
	SilentEdited    Silence = "edited"
	SilentColumns   Silence = "columns"
)

// Explain returns the reason as a clause.
func (s Silence) Explain() string {
	return map[Silence]string{
		SilentFirst:     "it is the model's first load",
		SilentRestored:  "it is the first run after a restore",
		SilentRequested: "it had --accept or --resend",
		SilentResumed:   "an earlier silent run did not finish",
		SilentEdited:    "the sync is new or was edited",
		SilentColumns:   "the table's columns have changed",
	}[s]
}

// Status describes one stored sync.
type Status struct {
	Name        string    `json:"name"`
	Version     uint64    `json:"version"`
	Source      string    `json:"source"               doc:"The connection or directory, and the table or path."`
	Model       string    `json:"model,omitempty"      doc:"The model that it loads."`
	Every       string    `json:"every,omitempty"      doc:"Absent if the sync runs only on request."`
	Cursor      string    `json:"cursor,omitempty"`
	State       State     `json:"state"                enum:"idle,queued,running,failed"`
	Node        string    `json:"node,omitempty"       doc:"The node that is running it."`
	NextRun     time.Time `json:"nextRun,omitzero"     required:"false"`
	LastSuccess time.Time `json:"lastSuccess,omitzero" required:"false" doc:"When the last successful run ended."`
	StaleAt     time.Time `json:"staleAt,omitzero" required:"false" doc:"When the sync counts as stale unless a run has succeeded. Absent if it runs only on request."`
	LastRun     *Run      `json:"lastRun,omitempty"`
	Failures    int       `json:"failures"             doc:"Failed runs since the last successful one."`
}

// Run describes a finished run.
type Run struct {
	Started   time.Time `json:"started"`
	Seconds   float64   `json:"seconds"`
	Node      string    `json:"node"`
	Mode      Mode      `json:"mode"            enum:"full,incremental"`
	Rows      int64     `json:"rows"            doc:"Rows read, of all tables."`
	People    int64     `json:"people"          doc:"Users with a row in the main table, or the usable rows of a model."`
	Updated   int64     `json:"updated"`
	Unchanged int64     `json:"unchanged"       doc:"Users who were not sent, including erased ones."`
	Removed   int64     `json:"removed"         doc:"Users whose traits were unset because their row is gone, or the rows that a model lost."`
	Bad       int64     `json:"bad"             doc:"Unusable rows and users. The node logs the first ones."`
	Orphans   int64     `json:"orphans"         doc:"Keys of a list that have no row in the main table."`
	Imported  int64     `json:"imported,omitempty" doc:"Updates that fire no trigger: those of a first run, a new column, an edit or a resend."`
	Warning   string    `json:"warning,omitempty" doc:"Columns that the definitions spell differently or misread. For a model, also its first bad rows."`
	Error     string    `json:"error,omitempty"`
	Code      Code      `json:"code,omitempty"  enum:"source_changed,bad_rows,source_unknown,not_sent,failed"`

	Model      string  `json:"model,omitempty"      doc:"The model that the run loads. The counts are then of its rows."`
	Silent     Silence `json:"silent,omitempty"     enum:"first,restored,requested,resumed,edited,columns" doc:"Why none of the model's changes fires a trigger."`
	MassChange bool    `json:"massChange,omitempty" doc:"The run was held for a change that would fire many triggers, so announce applies."`
}

// RunOptions change one run. Each of them makes it a full run.
type RunOptions struct {
	Full   bool `json:"full,omitempty"   doc:"Read all rows although the sync has a cursor."`
	Accept bool `json:"accept,omitempty" doc:"Proceed although a table lost a column or most of its rows, or a model's load is held. A model's run then fires no trigger."`
	Resend bool `json:"resend,omitempty" doc:"Send unchanged values too, which overwrites newer ones. It fires no trigger."`

	Announce bool `json:"announce,omitempty" doc:"With accept, for a model: let the held change fire triggers."`
}

// with returns the options of one run that serves two requests. If one of them accepts a change silently, so does the run.
func (o RunOptions) with(other *RunOptions) *RunOptions {
	if other == nil {
		return &o
	}
	silent := (o.Accept && !o.Announce) || (other.Accept && !other.Announce)
	return &RunOptions{
		Full: o.Full || other.Full, Accept: o.Accept || other.Accept, Resend: o.Resend || other.Resend,
		Announce: (o.Announce || other.Announce) && !silent,
	}
}

// stored is a sync's document, as far as scheduling and the status need it.
type stored struct {
	*control.Resource
	source, every, cursor string
	model                 string
	next                  Schedule
}

func newStored(r *control.Resource) *stored {
	var d struct{ Connection, Directory, Table, Path, Query, Every, Cursor, Model string }
	_ = json.Unmarshal(r.Spec, &d) // a run reports an invalid document
	s := &stored{Resource: r, source: d.Connection + d.Directory, every: d.Every, cursor: d.Cursor, model: d.Model}
	if d.Query != "" {
		d.Table = "query"
	}
	if part := cmp.Or(d.Table, d.Path); part != "" {
		s.source += ": " + part
	}
	s.next, _ = ParseSchedule(d.Every)
	return s
}

// due returns when a node should take the sync, or false if none should.
func (s *stored) due(r *record) (time.Time, bool) {
	switch {
	case r.Lease != nil:
		return r.Lease.Expires, true
	case r.Request != nil:
		return time.Time{}, true
	case s.next == nil:
		return time.Time{}, false
	case r.Version != s.Version:
		return time.Time{}, true
	}
	at := s.next(r.Ended.UTC()) // nodes may have different time zones
	return at, !at.IsZero()
}

// staleGrace is how late a run may be, apart from its own duration.
const staleGrace = 30 * time.Minute

// staleAt returns when the last success becomes too old, or zero if the sync has no schedule. The next run
// may be a full one, and slower than the last.
func (s *stored) staleAt(r *record) time.Time {
	if s.next == nil {
		return time.Time{}
	}
	due := s.Created
	if !r.LastSuccess.IsZero() {
		due = s.next(r.LastSuccess.UTC())
	}
	if due.IsZero() {
		return due
	}
	return due.Add(staleGrace + 2*r.FullRun).UTC()
}

func (s *stored) status(r *record, now time.Time) Status {
	out := Status{
		Name: s.Name, Version: s.Version, Source: s.source, Every: s.every, Cursor: s.cursor, Model: s.model,
		State: StateIdle, LastSuccess: r.LastSuccess, StaleAt: s.staleAt(r), LastRun: r.LastRun, Failures: r.Failures,
	}
	at, scheduled := s.due(r)
	switch {
	case scheduled && !at.After(now):
		out.State = StateQueued
	case r.Lease != nil:
		out.State, out.Node = StateRunning, r.Lease.Node
	default:
		out.NextRun = at
		if r.Failures > 0 {
			out.State = StateFailed
		}
	}
	return out
}
