package bus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/model"
)

// A cleaning deletes the rows that no replay can need (rule 43d). Suppose that on Monday the oldest log begins under
// revision 40. An owner that was paused, or a backup that is being written, may still have an earlier start. So
// Monday's cleaning only notes 40, and Tuesday's deletes what only the revisions before 40 need.

const (
	// orphanAge is the age from which a cleaning deletes a load that no needed revision names.
	orphanAge = 24 * time.Hour
	// The record of the [floorNotes].
	floorRecords, floorKey = "rows-floor", "notes"
	// floorNoteEvery bounds the number of notes.
	floorNoteEvery = time.Hour
)

// floorNote says that from an instant on, the logs and checkpoints needed no revision before Revision.
type floorNote struct {
	At       time.Time `json:"at"`
	Revision uint64    `json:"revision"`
}

// floorNotes are in the order of their times.
type floorNotes []floorNote

// with returns the notes after another, and the oldest revision that was needed within a delay before it.
func (notes floorNotes) with(now floorNote, delay time.Duration) (kept floorNotes, floor uint64) {
	notes = slices.DeleteFunc(slices.Clone(notes), func(note floorNote) bool { return note.At.After(now.At) }) // a clock was ahead
	if len(notes) == 0 || now.At.Sub(notes[len(notes)-1].At) >= min(delay, floorNoteEvery) {
		notes = append(notes, now)
	}
	for i, note := range slices.Backward(notes) {
		if now.At.Sub(note.At) >= delay {
			return notes[i:], min(note.Revision, now.Revision)
		}
	}
	return notes, 0
}

// cleanRows deletes the versions of models that no log has needed for a delay, the rows of failed loads, and the
// records of deleted models. It may run twice at once.
func (b *Bus) cleanRows(ctx context.Context, now time.Time, delay time.Duration) error {
	d := b.sets.defs
	loads, err := d.storedLoads(ctx)
	if err != nil || len(loads) == 0 {
		return err
	}
	floor, err := b.noteFloor(ctx, now, delay)
	if err != nil {
		return err
	}
	old := slices.DeleteFunc(loads, func(l storedLoad) bool { return now.Sub(l.time()) < orphanAge })
	if err := d.purgeUnneeded(ctx, old, floor); err != nil {
		return err
	}
	return d.purgeModelRecords(ctx)
}

// purgeUnneeded deletes those of some loads that no revision from floor on needs.
func (d *Definitions) purgeUnneeded(ctx context.Context, loads []storedLoad, floor uint64) error {
	if len(loads) == 0 {
		return nil
	}
	needed, err := d.neededLoads(ctx, floor)
	if err != nil {
		return err
	}
	for _, l := range loads {
		if needed[l] {
			continue
		}
		if err := d.purgeRows(ctx, l); err != nil {
			return fmt.Errorf("delete %s: %w", l.key("*"), err)
		}
	}
	return nil
}

// noteFloor records the oldest revision that is needed now, and returns the oldest that was within a delay.
func (b *Bus) noteFloor(ctx context.Context, now time.Time, delay time.Duration) (floor uint64, err error) {
	oldest, err := b.oldestReplayed(ctx)
	if err != nil {
		return 0, err
	}
	err = updateJSON(ctx, b.Conn, subject.BucketDefinitions, floorRecords+"."+floorKey, func(notes floorNotes) (*floorNotes, error) {
		notes, floor = notes.with(floorNote{At: now, Revision: oldest}, delay)
		return &notes, nil
	})
	return floor, err
}

// oldestReplayed returns the lowest revision under which a log begins, or that a checkpoint has.
func (b *Bus) oldestReplayed(ctx context.Context) (uint64, error) {
	oldest, err := b.sets.defs.oldestCheckpointed(ctx)
	if err != nil {
		return 0, err
	}
	for p := range b.inst.Partitions {
		first, err := b.client.Get(ctx, subject.LogStream(p), jsclient.Query{Seq: 1, Next: subject.Log(p, subject.KindRules)})
		if err != nil {
			return 0, fmt.Errorf("read %s: %w", subject.LogStream(p), err)
		}
		if first == nil {
			continue
		}
		before, _ := partition.RevisionBefore(first.Data) // 0, which keeps everything, if it is unreadable
		oldest = min(oldest, before)
	}
	return oldest, nil
}

// neededLoads returns the loads that give the rows of the revisions from floor on.
func (d *Definitions) neededLoads(ctx context.Context, floor uint64) (map[storedLoad]bool, error) {
	newest, err := d.Newest(ctx)
	if err != nil {
		return nil, err
	}
	first := max(floor, 1)
	revisions, err := parallel.Map(int(max(newest+1, first)-first), manifestsAtOnce, func(i int) ([]model.Stored, error) {
		r, err := d.readRecord(ctx, first+uint64(i))
		if err != nil {
			return nil, err
		}
		return r.Models, nil
	})
	if err != nil {
		return nil, err
	}
	needed := make(map[storedLoad]bool)
	for _, models := range slices.Backward(revisions) { // a later chain lists most of the earlier loads
		for _, stored := range models {
			if err := d.addChain(ctx, needed, storedLoad{model: stored.Name, name: stored.Load}); err != nil {
				return nil, err
			}
		}
	}
	return needed, nil
}

// addChain adds the loads of a version's chain to a set, unless that has the version.
func (d *Definitions) addChain(ctx context.Context, loads map[storedLoad]bool, version storedLoad) error {
	if version.name == "" || loads[version] {
		return nil
	}
	loads[version] = true
	links, err := d.readChain(ctx, version)
	if errors.Is(err, errRowsMissing) { // an earlier cleaning had a higher floor
		return nil
	}
	for _, l := range links {
		loads[storedLoad{model: version.model, name: l.Load}] = true
	}
	return err
}

// purgeModelRecords deletes the records of the models that the newest revision lacks.
func (d *Definitions) purgeModelRecords(ctx context.Context) error {
	prefix := definitionSubject(modelRecords + ".")
	subjects, err := d.conn.listSubjects(ctx, bucketStream(subject.BucketDefinitions), prefix+"*")
	if err != nil {
		return err
	}
	newest, err := d.Manifest(ctx)
	if err != nil {
		return err
	}
	for _, subj := range subjects {
		name := strings.TrimPrefix(subj, prefix)
		if _, declared := newest.Model(name); declared {
			continue
		}
		if err := d.conn.Records(modelRecords).Purge(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
