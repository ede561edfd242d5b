package measure

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// ErrNotMeasured is wrapped by the error for an audience without a holdout and a goal.
var ErrNotMeasured = errors.New("neither a holdout nor a goal")

// FindAudience returns an audience's current definition. The error wraps [bus.ErrUnknownAudience] if there is none.
func FindAudience(ctx context.Context, conn *bus.Conn, key membership.AudienceKey) (*audience.Definition, error) {
	_, definitions, err := conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(definitions, func(d *audience.Definition) bool { return d.Audience == key && d.IsAudience() })
	if i < 0 {
		return nil, fmt.Errorf("%w: %q", bus.ErrUnknownAudience, audience.ClipWord(string(key)))
	}
	return definitions[i], nil
}

// ErrFollowed is wrapped beside [ErrNotMeasured] if campaigns were launched from the audience.
var ErrFollowed = errors.New("its campaigns are measured under their own keys")

// notMeasured returns the error for an audience without a measurement.
func notMeasured(ctx context.Context, conn *bus.Conn, key membership.AudienceKey) error {
	_, definitions, err := conn.Definitions().Current(ctx)
	if err != nil {
		return err
	}
	var campaigns []string
	for _, d := range definitions {
		if d.Followed() == key {
			campaigns = append(campaigns, string(d.Audience))
		}
	}
	if len(campaigns) == 0 {
		return fmt.Errorf("audience %q has %w", key, ErrNotMeasured)
	}
	return fmt.Errorf("audience %q has %w; %w: %s", key, ErrNotMeasured, ErrFollowed, strings.Join(campaigns, ", "))
}

// Find is [FindAudience] for a measured audience. For any other, the error wraps [ErrNotMeasured].
func Find(ctx context.Context, conn *bus.Conn, key membership.AudienceKey) (*audience.Definition, error) {
	d, err := FindAudience(ctx, conn, key)
	if err == nil && !d.Measured() {
		return nil, notMeasured(ctx, conn, key)
	}
	return d, err
}

// Enrollments are the users of a measurement.
type Enrollments struct {
	*collector
	Report *Report
}

// Of returns a key's enrollment.
func (c *collector) Of(key membership.UserKey) (e rules.Enrollment, enrolled bool) {
	i, seen := c.index[c.hash(key)]
	if !seen {
		return e, false
	}
	e = c.enrollments[i]
	return e, e.At != membership.Never
}

// Collect reads an audience's enrollments, of which an unmeasured one has none. It fails if the measurement
// changes meanwhile. Traced selects the keys of Merged, given the latest time at which one was merged, and may be nil.
// Progress may be nil; it may be called from another goroutine, and not after Collect returns.
func Collect(ctx context.Context, conn *bus.Conn, d *audience.Definition, traced func(membership.UserKey, int64) bool, progress func(Progress)) (*Enrollments, error) {
	asOf, err := conn.SavedUntil(ctx, conn.Now())
	if err != nil {
		return nil, err
	}
	checkpoints, err := readCheckpoints(ctx, conn)
	if err != nil {
		return nil, err
	}
	total, last, err := conn.CountSnapshots(ctx)
	if err != nil {
		return nil, err
	}
	c := newCollector(d)
	c.traced, c.savedUntil = traced, asOf.UnixMilli()
	if c.firstRevision, err = unsavedStart(ctx, conn, d, checkpoints); err != nil {
		return nil, err
	}
	var scanned atomic.Uint64
	stopMeter := startMeter(&scanned, total, progress)
	err = conn.FollowSnapshots(ctx, last, func(key membership.UserKey, data []byte) error {
		c.addRecord(key, data)
		scanned.Add(1)
		return nil
	})
	stopMeter()
	if err != nil {
		return nil, err
	}
	if d.Measured() && d.Scope == "" {
		merges, err := c.readMerges(ctx, conn, checkpoints)
		if err != nil {
			return nil, err
		}
		c.dropDoubled(merges)
		c.addMissed(merges)
	}
	now, err := FindAudience(ctx, conn, d.Audience)
	if err != nil {
		return nil, err
	}
	if now.Measurement() != d.Measurement() {
		return nil, fmt.Errorf("the holdout or goal of %q was edited during the report: retry", d.Audience)
	}
	return &Enrollments{Report: c.report(asOf), collector: c}, nil
}

// collector keeps the latest enrollment of each key. Keys are held as 128-bit hashes.
type collector struct {
	definition  *audience.Definition
	measurement uint64
	within      audience.Millis

	firstRevision uint64 // snapshots of earlier revisions precede the measurement

	savedUntil int64                             // every snapshot reflects the messages before this instant
	applied    map[[2]uint64]membership.Position // of the snapshots that reflect later ones

	seeds       [2]maphash.Seed
	index       map[[2]uint64]int
	enrollments []rules.Enrollment // At is Never for a key that has lost its enrollment
	unreadable  int

	traced func(membership.UserKey, int64) bool // nil for none
	// Merged maps each traced key that has no enrollment to the user into whom it was merged, if any.
	Merged map[membership.UserKey]membership.UserKey
}

func newCollector(d *audience.Definition) *collector {
	c := &collector{
		definition: d, measurement: rules.MeasurementID(d),
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, index: make(map[[2]uint64]int),
		applied: make(map[[2]uint64]membership.Position),
		Merged:  make(map[membership.UserKey]membership.UserKey),
	}
	if d.Goal != nil {
		c.within = d.Goal.Within
	}
	return c
}

// addRecord takes a key's snapshot, or the start of it.
func (c *collector) addRecord(key membership.UserKey, data []byte) {
	state, err := partition.DecodeSnapshotState(data)
	if err != nil {
		c.unreadable++
		return
	}
	head, err := partition.DecodeSnapshotHead(data)
	if err == nil && head.Revision < c.firstRevision {
		return
	}
	if head.Applied.At >= c.savedUntil {
		c.applied[c.hash(key)] = head.Applied
	}
	c.add(key, state)
}

// add takes a key's encoded state, which replaces any earlier one.
func (c *collector) add(key membership.UserKey, state []byte) {
	e, enrolled, err := session.DecodeEnrollment(state, c.measurement, c.within)
	if err != nil {
		c.unreadable++
		return
	}
	if !enrolled && c.traced != nil && c.traced(key, membership.Never) {
		if user, _ := session.DecodeMergedInto(state); user != "" { // the state was just read without an error
			c.Merged[key] = user
		}
	}
	c.set(key, e, enrolled)
}

func (c *collector) set(key membership.UserKey, e rules.Enrollment, enrolled bool) {
	hash := c.hash(key)
	switch i, seen := c.index[hash]; {
	case seen && enrolled:
		c.enrollments[i] = e
	case seen: // it was merged into another key
		c.enrollments[i].At = membership.Never
	case enrolled:
		c.index[hash] = len(c.enrollments)
		c.enrollments = append(c.enrollments, e)
	}
}

func (c *collector) hash(key membership.UserKey) [2]uint64 {
	return [2]uint64{maphash.String(c.seeds[0], string(key)), maphash.String(c.seeds[1], string(key))}
}

// All returns the enrollments, except those that were lost.
func (c *collector) All() iter.Seq[rules.Enrollment] {
	return func(yield func(rules.Enrollment) bool) {
		for _, e := range c.enrollments {
			if e.At != membership.Never && !yield(e) {
				return
			}
		}
	}
}

func (c *collector) report(asOf time.Time) *Report {
	r := newReport(c.definition, slices.AppendSeq(make([]rules.Enrollment, 0, len(c.enrollments)), c.All()), asOf)
	r.Unreadable = c.unreadable
	return r
}

// unsavedStart returns the revision that started a measurement, if older snapshots may still be
// stored, and otherwise 0. Those can hold a discarded measurement with the same identity: that of
// an audience that was deleted and recreated, or edited and changed back.
func unsavedStart(ctx context.Context, conn *bus.Conn, d *audience.Definition, checkpoints []*partition.Checkpoint) (uint64, error) {
	newest, err := conn.Definitions().Newest(ctx)
	if err != nil {
		return 0, err
	}
	saved := newest
	for _, checkpoint := range checkpoints {
		saved = min(saved, checkpoint.Revision)
	}
	identity := d.Measurement()
	for revision := newest; revision > max(saved, 1); revision-- {
		_, before, err := conn.Definitions().Revision(ctx, revision-1)
		if err != nil {
			return 0, err
		}
		if !slices.ContainsFunc(before, func(old *audience.Definition) bool { return old.Measurement() == identity }) {
			return revision, nil
		}
	}
	return 0, nil
}

// readCheckpoints returns each partition's checkpoint, or an empty one.
func readCheckpoints(ctx context.Context, conn *bus.Conn) (all []*partition.Checkpoint, err error) {
	partitions, err := conn.Partitions(ctx)
	if err != nil {
		return nil, err
	}
	for p := range partitions {
		checkpoint, err := conn.Checkpoint(ctx, p)
		if err != nil {
			return nil, fmt.Errorf("read the checkpoint of partition %d: %w", p, err)
		}
		all = append(all, cmp.Or(checkpoint, &partition.Checkpoint{}))
	}
	return all, nil
}

// Progress is how far a report has come, in snapshots.
type Progress struct {
	Scanned uint64 `json:"scanned"`
	Total   uint64 `json:"total" doc:"An estimate, never below scanned."`
}

// progressEvery is the time between two calls of a progress function.
const progressEvery = 250 * time.Millisecond

// startMeter reports at once, and then periodically until it is stopped. The later reports have their own goroutine,
// so that a slow reader does not stall the scan. Progress may be nil.
func startMeter(count *atomic.Uint64, total uint64, progress func(Progress)) (stop func()) {
	if progress == nil {
		return func() {}
	}
	progress(Progress{Total: total})
	return retry.Every(progressEvery, func(time.Time) {
		scanned := count.Load()
		progress(Progress{scanned, max(scanned, total)})
	})
}

// endedKind is the kind of the records AUDIENCE_REVISION, each the last report of a measurement.
const endedKind = "lift"

// SaveEnded stores the report of a measurement that the change after a revision is about to end.
func SaveEnded(ctx context.Context, conn *bus.Conn, report *Report, revision uint64) error {
	data, err := json.Marshal(report)
	if err != nil {
		return err
	}
	return conn.Records(endedKind).Put(ctx, string(report.Audience)+"_"+strconv.FormatUint(revision, 10), data)
}

// Ended returns the reports that [SaveEnded] has stored for an audience, oldest first.
func Ended(ctx context.Context, conn *bus.Conn, key membership.AudienceKey) (reports []*Report, err error) {
	err = conn.Records(endedKind).Each(ctx, func(name string, data []byte) error {
		if !strings.HasPrefix(name, string(key)+"_") {
			return nil
		}
		report := new(Report)
		if err := json.Unmarshal(data, report); err != nil {
			return fmt.Errorf("read the saved report %s: %w", name, err)
		}
		reports = append(reports, report)
		return nil
	})
	return reports, err
}
