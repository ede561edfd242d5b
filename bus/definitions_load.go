package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/model"
)

// A load is a revision that changes only a model's rows (rule 43). Its record names the last edit instead of listing
// the definitions, and [Definitions.manifest] joins the two.

const (
	// versionsBytesMax bounds the stored size of all versions of all models.
	versionsBytesMax = 1 << 30
	// loadAgeMax is how long after its rows a load may store its revision. It is well below orphanAge, after which a
	// cleaning deletes rows that no revision names.
	loadAgeMax = time.Hour
	// modelRecords is the kind of the [model.Record]s.
	modelRecords = "model"
)

// Model returns what the revision says about a model, and whether it declares that model.
func (m *Manifest) Model(name string) (model.Stored, bool) { return findModel(m.Models, name) }

// findModel returns one of some models, or else a model of that name without a load.
func findModel(models []model.Stored, name string) (model.Stored, bool) {
	for _, stored := range models {
		if stored.Name == name {
			return stored, true
		}
	}
	return model.Stored{Name: name}, false
}

// LastEdit returns Revision, unless the revision is a load: one that changes only the rows of a model. It then
// returns the revision that stored its definitions.
func (m *Manifest) LastEdit() uint64 {
	if m.isLoad() {
		return m.edit
	}
	return m.Revision
}

func (m *Manifest) isLoad() bool { return m.edit > 0 }

// IsNews reports whether the revision is a load whose transitions may fire triggers.
func (m *Manifest) IsNews() bool { return m.news }

// columns returns the listed columns, by model.
func (m *Manifest) columns() map[string][]string {
	listed := make(map[string][]string, len(m.Models))
	for _, stored := range m.Models {
		listed[stored.Name] = stored.Columns
	}
	return listed
}

// joinLoad returns the manifest of a load's record.
func (d *Definitions) joinLoad(ctx context.Context, r *manifestRecord) (Manifest, error) {
	if r.Edit >= r.Revision {
		return Manifest{}, fmt.Errorf("revision %d is damaged: it names the edit %d", r.Revision, r.Edit)
	}
	m, err := d.manifest(ctx, r.Edit)
	if err != nil {
		return Manifest{}, err
	}
	listed := m.columns()
	for i := range r.Models {
		r.Models[i].Columns = listed[r.Models[i].Name]
	}
	m.Revision, m.storedAt = r.Revision, r.storedAt
	m.Models = r.Models
	m.edit, m.news = r.Edit, r.News
	return m, nil
}

// StoreLoad stores a new version of a model, and returns its revision. A load that brings a new column is stored as an
// edit. If the load changes nothing, StoreLoad returns the model's present version. It needs a node's permissions,
// and does not wait for the nodes.
//
// The error wraps [model.ErrReplaced], [model.ErrOvertaken] or [model.ErrLimit] if the model keeps its rows for that reason.
func (d *Definitions) StoreLoad(ctx context.Context, load model.Load) (revision uint64, err error) {
	newest, err := d.Manifest(ctx)
	if err != nil {
		return 0, err
	}
	before, after, err := planLoad(&newest, &load)
	if err != nil {
		return 0, err
	}
	table, err := d.Rows(ctx, &newest, load.Model)
	if err != nil {
		return 0, err
	}
	changes := model.ChangesBetween(table, load.Table)
	if len(changes) == 0 && before.Version > 0 && len(after.Columns) == len(before.Columns) {
		return before.Version, nil
	}
	rows, err := d.storeVersion(ctx, &before, table, load.Table, changes)
	if err != nil {
		return 0, fmt.Errorf("model %s: %w", load.Model, err)
	}
	d.conn.tables.add(rows, table.With(changes)) // so that this node need not download them
	revision, err = d.publishLoad(ctx, &load, rows)
	refused := errors.Is(err, model.ErrReplaced) || errors.Is(err, model.ErrOvertaken) || errors.Is(err, model.ErrLimit)
	if refused { // after other errors, a revision may name the rows
		_ = d.purgeRows(ctx, rows) // otherwise a cleaning does
	}
	return revision, err
}

// planLoad returns a model as a revision has it, and as it is after a load, without the load's name, time and version.
func planLoad(m *Manifest, load *model.Load) (before, after model.Stored, err error) {
	before, declared := m.Model(load.Model)
	if !declared {
		return before, after, fmt.Errorf("%w: there is no model %s", model.ErrReplaced, load.Model)
	}
	if before.Version != load.Replaces {
		return before, after, fmt.Errorf("%w: %s has version %d, not %d", model.ErrReplaced, load.Model, before.Version, load.Replaces)
	}
	if load.Follows > 0 && m.Revision != load.Follows {
		return before, after, fmt.Errorf("%w: the newest revision is %d, not %d", model.ErrOvertaken, m.Revision, load.Follows)
	}
	columns := slices.Concat(before.Columns, load.Columns)
	slices.Sort(columns)
	after = model.Stored{Name: load.Model, Columns: slices.Compact(columns), Rows: load.Table.Len(), Bytes: load.Table.Bytes()}
	return before, after, checkModelLimits(withModel(m.Models, &after), &after)
}

// withModel returns a copy of a revision's models, in which one is replaced.
func withModel(models []model.Stored, replacement *model.Stored) []model.Stored {
	models = slices.Clone(models)
	for i := range models {
		if models[i].Name == replacement.Name {
			models[i] = *replacement
		}
	}
	return models
}

// checkModelLimits checks the models that a revision would have after the load of one.
func checkModelLimits(all []model.Stored, loaded *model.Stored) error {
	rows, size := 0, 0
	for _, stored := range all {
		rows += stored.Rows
		size += stored.Bytes
	}
	switch {
	case rows > model.RowsMax:
		return fmt.Errorf("%w: %s has %d rows and the other models %d, but all together may have %d; load fewer rows",
			model.ErrLimit, loaded.Name, loaded.Rows, rows-loaded.Rows, model.RowsMax)
	case size > model.BytesMax:
		return fmt.Errorf("%w: %s takes %s and the other models %s, but all together may take %s; load only the columns that rules read",
			model.ErrLimit, loaded.Name, formatBytes(int64(loaded.Bytes)), formatBytes(int64(size-loaded.Bytes)),
			formatBytes(int64(model.BytesMax)))
	case len(loaded.Columns) > model.ColumnsMax:
		return fmt.Errorf("%w: the loads of %s would have brought %d columns, but %d are allowed; list the needed ones in the sync's columns",
			model.ErrLimit, loaded.Name, len(loaded.Columns), model.ColumnsMax)
	}
	return nil
}

// storeVersion stores the rows of a table that replaces another: as their differences, or whole if the chain of the
// replaced one is full.
func (d *Definitions) storeVersion(
	ctx context.Context, replaced *model.Stored, from, to *model.Table, changes []model.Change,
) (storedLoad, error) {
	var earlier chain
	var err error
	if replaced.Load != "" {
		earlier, err = d.readChain(ctx, storedLoad{model: replaced.Name, name: replaced.Load})
		if err != nil {
			return storedLoad{}, err
		}
	}
	encoded := model.EncodeChanges(changes)
	if len(earlier) > 0 && !earlier.admits(len(encoded), to.Bytes()) {
		earlier = nil
		encoded = model.EncodeChanges(model.ChangesBetween(nil, to))
	}
	packed, err := compressChanges(encoded)
	if err != nil {
		return storedLoad{}, err
	}
	used, limit, err := d.versionsSize(ctx)
	if err != nil {
		return storedLoad{}, err
	}
	if needed := used + int64(len(packed)); needed > limit {
		return storedLoad{}, errVersionsFull(needed, limit, model.MostChangedColumn(from, to))
	}
	rows := newStoredLoad(replaced.Name, d.conn.Now(), len(packed))
	if err := d.storeRows(ctx, rows, earlier, len(encoded), packed); err != nil {
		_ = d.purgeRows(ctx, rows) // otherwise a cleaning does
		return storedLoad{}, fmt.Errorf("store the rows: %w", err)
	}
	return rows, nil
}

// versionsSize returns the stored size of all versions, and its limit. Pauses and outcomes need the bucket's other half.
func (d *Definitions) versionsSize(ctx context.Context) (used, limit int64, err error) {
	loads, err := d.storedLoads(ctx)
	if err != nil {
		return 0, 0, err
	}
	for _, l := range loads {
		used += l.size()
	}
	info, err := d.conn.streamInfo(ctx, bucketStream(subject.BucketDefinitions))
	if err != nil {
		return 0, 0, err
	}
	limit = versionsBytesMax
	if info != nil && info.Config.MaxBytes > 0 {
		limit = min(limit, info.Config.MaxBytes/2)
	}
	return used, limit, nil
}

func errVersionsFull(needed, limit int64, mostChanged string) error {
	remedy := "load fewer columns, or less often"
	if mostChanged != "" {
		remedy = fmt.Sprintf("the column %q changes most: leave it out, or load less often", mostChanged)
	}
	if limit < versionsBytesMax {
		remedy += ", or raise --max-storage"
	}
	return fmt.Errorf("%w: the versions that the logs still need would take %s, but only %s are allowed; %s",
		model.ErrLimit, formatBytes(needed), formatBytes(limit), remedy)
}

// publishLoad stores the revision of a load whose rows are stored. It starts over after a concurrent revision, unless
// [planLoad] then refuses the load.
func (d *Definitions) publishLoad(ctx context.Context, load *model.Load, rows storedLoad) (uint64, error) {
	for range applyAttemptsMax {
		head, err := d.headForChange(ctx, nil)
		if err != nil {
			return 0, err
		}
		newest, err := d.manifest(ctx, head.revision)
		if err != nil {
			return 0, err
		}
		before, after, err := planLoad(&newest, load)
		if err != nil {
			return 0, err
		}
		now := d.conn.Now()
		if now.Sub(rows.time()) > loadAgeMax {
			return 0, fmt.Errorf("%w: the node was suspended during the load of %s", model.ErrReplaced, load.Model)
		}
		after.Version, after.Load = newest.Revision+1, rows.name
		after.LoadedAt = now.UTC().Truncate(time.Millisecond)
		next := newest.successorWith(&after)
		var stored bool
		if before.Version == 0 || len(after.Columns) > len(before.Columns) {
			stored, err = d.publish(ctx, head, &plan{next: next})
		} else {
			stored, err = d.publishRows(ctx, head, &next, load.News)
		}
		if stored { // even if the head has not moved: its next reader moves it
			return next.Revision, nil
		}
		if err != nil {
			return 0, err
		}
	}
	return 0, fmt.Errorf("%w, %d times: retry", ErrConflict, applyAttemptsMax)
}

// successorWith returns the edit that follows a revision and changes only one model.
func (m *Manifest) successorWith(loaded *model.Stored) Manifest {
	next := *m
	next.Revision++
	next.Models = withModel(m.Models, loaded)
	next.previous = m.edit
	next.edit, next.news = 0, false
	next.Digest = digestOf(&next)
	return next
}

// publishRows is [Definitions.publish] for an edit that changes only rows. It stores it as a load.
func (d *Definitions) publishRows(ctx context.Context, from headState, next *Manifest, news bool) (bool, error) {
	record := &manifestRecord{Edit: next.previousEdit(), News: news}
	record.Manifest = Manifest{Revision: next.Revision, Evaluation: next.Evaluation, Digest: next.Digest}
	for _, stored := range next.Models {
		stored.Columns = nil // the edit lists them
		record.Models = append(record.Models, stored)
	}
	data, err := json.Marshal(record)
	if err != nil {
		return false, fmt.Errorf("encode revision %d: %w", next.Revision, err)
	}
	stored, err := d.create(ctx, revisionKey+strconv.FormatUint(next.Revision, 10), data)
	if err != nil || !stored {
		return false, err
	}
	return true, d.advancePast(ctx, from, record)
}

// ModelRecord returns what a sync keeps about a model. It is empty if nothing is stored.
func (d *Definitions) ModelRecord(ctx context.Context, name string) (model.Record, error) {
	var record model.Record
	stored, err := d.conn.Records(modelRecords).GetJSON(ctx, name, &record)
	record.Revision = stored.Revision
	return record, err
}

// SetModelRecord stores a record that [Definitions.ModelRecord] has returned, and updates its Revision. The error wraps
// [ErrRecordChanged] if another was stored since.
func (d *Definitions) SetModelRecord(ctx context.Context, name string, record *model.Record) error {
	revision, err := d.conn.Records(modelRecords).SwapJSON(ctx, name, record, record.Revision)
	if err == nil {
		record.Revision = revision
	}
	return err
}

// MarkModels sets [model.Record.Restored] for every model with rows. A backup does not know which changes of their
// sources have been announced since, so the next run of each sync must be silent.
func (r *Restoration) MarkModels(ctx context.Context) error {
	d := r.conn.Definitions()
	loads, err := d.storedLoads(ctx)
	if err != nil {
		return err
	}
	for _, l := range slices.CompactFunc(loads, func(a, b storedLoad) bool { return a.model == b.model }) {
		record, err := d.ModelRecord(ctx, l.model)
		if err == nil {
			record.Restored = true
			err = d.SetModelRecord(ctx, l.model, &record)
		}
		if err != nil {
			return fmt.Errorf("mark model %s as restored: %w", l.model, err)
		}
	}
	return nil
}
