package traitsync

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/source/modelload"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// A run of a model's sync takes these steps:
//
//  1. It notes the model's version, and fences earlier runs. A node that was paused can then store no old table.
//  2. It reads the whole source over the stored rows.
//  3. It fails if the table looks damaged, or if its news would reach a large share of users.
//  4. It records which rows it will remove, and whether it is silent. A run that follows a crash needs both.
//  5. It stores a silent load of the differences that are no news, and then a load of the others.
//  6. It records that it has finished.

const (
	// modelAttemptsMax is how often a run reads its source, if a paused node's late load replaces the rows meanwhile.
	modelAttemptsMax = 3
	// modelWarningsMax bounds the warnings about values that a run's result keeps.
	modelWarningsMax = 3
)

// modelState is what the runs of a model's sync keep. It is in the same bucket as the rows, so a power cut or a backup
// cannot keep a load without the state that preceded it.
type modelState struct {
	// Settings identifies the sync and how it reads its table. It is empty while a silent run is unfinished.
	Settings string           `json:"settings,omitempty"`
	Shape    shape            `json:"shape"`
	Memory   modelload.Memory `json:"memory"`
}

// modelRun is one attempt of a run that loads a model.
type modelRun struct {
	*storedRun
	conn *bus.Conn

	// The model as the run found it. version follows the run's own loads.
	version uint64
	stored  *model.Table
	others  modelload.Size
	record  model.Record
	state   modelState

	reading *modelload.Reading
	found   shape
	plan    modelload.Plan
	silence syncs.Silence // empty if the run has news
}

// loadModel performs the run of a model's sync.
func (r *storedRun) loadModel(ctx context.Context, out *syncs.Run) (err error) {
	if r.job.Revisions == nil {
		return errors.New("only a node can load a model")
	}
	for range modelAttemptsMax {
		err = (&modelRun{storedRun: r, conn: r.store.conn}).attempt(ctx, out)
		if !errors.Is(err, model.ErrReplaced) && !errors.Is(err, bus.ErrRecordChanged) {
			break
		}
		if err := r.store.fence(ctx); err != nil {
			return err
		}
	}
	return classifyLoad(err)
}

// classifyLoad adds what a failure means for the model.
func classifyLoad(err error) error {
	switch {
	case errors.Is(err, ErrBadRows):
		return &syncs.RunError{Code: syncs.CodeBadRows, Err: fmt.Errorf("the model keeps its rows: %w", err)}
	case errors.Is(err, modelload.ErrTooLarge), errors.Is(err, model.ErrLimit):
		return fmt.Errorf("the model keeps its rows: %w", err)
	}
	return err
}

func (r *modelRun) attempt(ctx context.Context, out *syncs.Run) error {
	*out = syncs.Run{Started: out.Started, Node: out.Node, Mode: syncs.ModeFull, Model: r.spec.Model}
	if err := r.open(ctx); err != nil {
		return err
	}
	if err := r.read(ctx, out); err != nil {
		return err
	}
	r.silence = r.whySilent()
	r.plan = r.reading.Plan(&r.state.Memory, r.conn.Now())
	if r.silence != "" {
		r.plan.Quiet = r.reading.Table
	}
	if err := r.hold(ctx, out); err != nil {
		return err
	}
	if err := r.storeLoads(ctx, out); err != nil {
		return err
	}
	r.record.Restored = false
	return r.save(ctx, &modelState{Settings: r.settings(), Shape: r.found, Memory: r.plan.After})
}

// open reads the model's version, rows and state.
func (r *modelRun) open(ctx context.Context) error {
	definitions, name := r.conn.Definitions(), r.spec.Model
	newest, err := definitions.Manifest(ctx)
	if err != nil {
		return err
	}
	own, declared := newest.Model(name)
	if !declared {
		return fmt.Errorf("there is no model %s: apply its declaration", name)
	}
	r.version = own.Version
	for i := range newest.Models {
		if other := &newest.Models[i]; other.Name != name {
			r.others.Rows += other.Rows
			r.others.Bytes += other.Bytes
		}
	}
	if r.stored, err = definitions.Rows(ctx, &newest, name); err != nil {
		return err
	}
	if r.record, err = definitions.ModelRecord(ctx, name); err != nil {
		return err
	}
	// Before the first load, a record is that of a deleted model. Without a state, the run is silent.
	if r.version == 0 || json.Unmarshal(r.record.Sync, &r.state) != nil {
		r.state = modelState{Shape: shape{Usable: map[string]int64{"": int64(r.stored.Len())}}}
	}
	return nil
}

// read reads the source, and reports what it has found.
func (r *modelRun) read(ctx context.Context, out *syncs.Run) (err error) {
	table := r.feed.People
	table.Accept = r.job.Options.Accept
	r.found.Parts = make(map[string]parts)
	table.OnParts = func(count int, marked bool) { r.found.Parts[""] = parts{Count: count, Marked: marked, removes: true} }
	if r.reading, err = modelload.Read(ctx, table, r.stored, r.others); err != nil {
		return err
	}
	reading := r.reading
	usable := int64(reading.Rows - reading.Bad)
	out.Rows, out.Bad = int64(reading.Rows), int64(reading.Bad)
	out.People = usable
	if usable == 0 && reading.Bad > 0 {
		return errAllBad(reading)
	}
	r.found.Names, r.found.Usable = reading.Columns, map[string]int64{"": usable}
	r.found.Rows = map[string]int64{"": out.Rows}

	warnings, err := syncs.CompareModelColumns(ctx, r.conn, r.spec.Model, reading.Source())
	if reading.Bad > 0 {
		warnings = append(warnings, reading.BadRows())
	}
	warnings = append(warnings, reading.Warnings[:min(len(reading.Warnings), modelWarningsMax)]...)
	out.Warning = syncs.JoinWarnings(warnings)
	return err
}

// settings identifies the sync, and all that decides which rows and values it reads.
func (r *modelRun) settings() string {
	text, _ := json.Marshal(tablesOf(r.job.Spec)) // it was decoded from JSON
	return strconv.FormatUint(xxhash.Sum64String(r.job.State+r.spec.selection()+string(text)), 16)
}

// whySilent returns why none of the run's differences is news, or "".
func (r *modelRun) whySilent() syncs.Silence {
	options := r.job.Options
	switch {
	case r.version == 0:
		return syncs.SilentFirst
	case r.record.Restored:
		return syncs.SilentRestored
	case options.Resend || (options.Accept && !options.Announce):
		return syncs.SilentRequested
	case r.state.Settings == "":
		return syncs.SilentResumed
	case r.state.Settings != r.settings():
		return syncs.SilentEdited
	case !slices.Equal(r.state.Shape.Names, r.found.Names):
		return syncs.SilentColumns
	}
	return ""
}

// hold returns an error if the run may store nothing without the operator's consent. It names every reason, because
// that consent covers them all.
func (r *modelRun) hold(ctx context.Context, out *syncs.Run) error {
	if r.job.Options.Accept {
		return nil
	}
	reasons := r.state.Shape.losses(r.found)
	if r.version == 0 && r.reading.Rows == 0 { // the backfill would find no row, and never run again
		reasons = append(reasons, "the table is empty")
	}
	if rowsDiffer(r.stored, r.reading.Table) {
		emptied, mass, err := r.judge(ctx)
		if err != nil {
			return err
		}
		out.MassChange = len(mass) > 0
		reasons = slices.Concat(reasons, mass, emptied)
	}
	if len(reasons) == 0 {
		return nil
	}
	remedy := fmt.Sprintf("if the source is right, run `usher schedules run %s --accept`, which fires no trigger", r.spec.Name)
	if out.MassChange {
		remedy += "; add --announce to send the messages, as for a real sale"
	}
	const reasonsMax = 3 // so that the remedy fits into a stored error
	if more := len(reasons) - reasonsMax; more > 0 {
		reasons = append(reasons[:reasonsMax], fmt.Sprintf("and %d more", more))
	}
	err := fmt.Errorf("the load is held, and model %s keeps its rows: %s; %s", r.spec.Model, strings.Join(reasons, "; "), remedy)
	return &syncs.RunError{Code: syncs.CodeSourceChanged, Err: err}
}

// judge compares the run's differences with the newest definitions and triggers.
func (r *modelRun) judge(ctx context.Context) (emptied, mass []string, err error) {
	newest, definitions, err := r.conn.Definitions().Current(ctx)
	if err != nil {
		return nil, nil, err
	}
	_, set, err := r.conn.Definitions().BoundRuleSet(ctx, newest.Revision)
	if err != nil {
		return nil, nil, err
	}
	audiences, err := catalog.TriggerAudiences(ctx, control.New(r.conn, control.Config{Logger: r.job.Log}), definitions)
	if err != nil {
		return nil, nil, err
	}
	emptied = modelload.Emptied(set, r.spec.Model, r.stored, r.reading.Table)
	return emptied, modelload.MassChanges(set, r.spec.Model, audiences, r.plan.Quiet, r.reading.Table), nil
}

func rowsDiffer(a, b *model.Table) bool {
	for range model.Diff(a, b) {
		return true
	}
	return false
}

// storeLoads stores the silent load and the news, as far as they change anything, and counts their rows.
func (r *modelRun) storeLoads(ctx context.Context, out *syncs.Run) error {
	out.Unchanged = out.People
	hasNewColumn := len(missingFrom(r.state.Shape.Names, r.found.Names)) > 0
	if r.version == 0 || hasNewColumn || rowsDiffer(r.stored, r.plan.Quiet) {
		if err := r.storeLoad(ctx, r.plan.Quiet, false, out); err != nil {
			return err
		}
		countChanges(r.stored, r.plan.Quiet, out)
		out.Imported, out.Silent = out.Updated, r.silence
	}
	if rowsDiffer(r.plan.Quiet, r.reading.Table) {
		if err := r.storeLoad(ctx, r.reading.Table, true, out); err != nil {
			return err
		}
		countChanges(r.plan.Quiet, r.reading.Table, out)
	}
	// An interrupted run may have stored these rows without seeing them live.
	return newTurn(r.conn, r.job).awaitLive(ctx, r.version)
}

func countChanges(from, to *model.Table, out *syncs.Run) {
	for d := range model.Diff(from, to) {
		if d.After == "" {
			out.Removed++
		} else {
			out.Updated++
			out.Unchanged--
		}
	}
}

// storeLoad stores one load in its turn, and returns once it is complete.
func (r *modelRun) storeLoad(ctx context.Context, table *model.Table, news bool, out *syncs.Run) error {
	return newTurn(r.conn, r.job).run(ctx, func(follows uint64) (uint64, error) {
		if news { // a trigger may have been applied during the wait
			if err := r.hold(ctx, out); err != nil {
				return 0, err
			}
		}
		during := r.state
		during.Memory = r.plan.During
		if r.silence != "" {
			during.Settings = ""
		}
		if err := r.save(ctx, &during); err != nil {
			return 0, err
		}
		// The version shows no takeover whose run found nothing to store.
		if err := r.store.fence(ctx); err != nil {
			return 0, err
		}
		load := model.Load{Model: r.spec.Model, Replaces: r.version, Follows: follows, Table: table, Columns: r.found.Names, News: news}
		revision, err := r.conn.Definitions().StoreLoad(ctx, load)
		if err == nil {
			r.version = revision
		}
		return revision, err
	})
}

// save stores the state, unless the record has it already.
func (r *modelRun) save(ctx context.Context, state *modelState) error {
	data, err := json.Marshal(state)
	if err != nil {
		return err
	}
	if bytes.Equal(data, r.record.Sync) && r.silence != syncs.SilentRestored {
		return nil
	}
	if err := r.store.fence(ctx); err != nil {
		return err
	}
	r.record.Sync = data
	return r.conn.Definitions().SetModelRecord(ctx, r.spec.Model, &r.record)
}
