package measure

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// ErrNotMeasured is wrapped by the error for an audience without a holdout and a goal.
var ErrNotMeasured = errors.New("neither a holdout nor a goal")

// Find returns the current definition of a measured audience. The error wraps
// [bus.ErrUnknownAudience] or [ErrNotMeasured] if there is none.
func Find(ctx context.Context, conn *bus.Conn, key membership.AudienceKey) (*audience.Definition, error) {
	_, definitions, err := conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(definitions, func(d *audience.Definition) bool { return d.Audience == key && d.Attribute() == "" })
	switch {
	case i < 0:
		return nil, fmt.Errorf("%w: %q", bus.ErrUnknownAudience, audience.ClipWord(string(key)))
	case !definitions[i].Measured():
		return nil, fmt.Errorf("audience %q has %w", key, ErrNotMeasured)
	}
	return definitions[i], nil
}

// Read reports on an audience's current measurement. Progress may be nil; it is called from
// another goroutine, and not after Read returns. The errors are those of [Find] and [Scan].
func Read(ctx context.Context, conn *bus.Conn, key membership.AudienceKey, progress func(Progress)) (*Report, error) {
	d, err := Find(ctx, conn, key)
	if err != nil {
		return nil, err
	}
	return Scan(ctx, conn, d, progress)
}

// Scan is [Read] for a definition that [Find] returned. It fails if the measurement ends meanwhile.
func Scan(ctx context.Context, conn *bus.Conn, d *audience.Definition, progress func(Progress)) (*Report, error) {
	asOf, err := conn.SavedUntil(ctx, conn.Now())
	if err != nil {
		return nil, err
	}
	total, last, err := conn.CountSnapshots(ctx)
	if err != nil {
		return nil, err
	}
	c := newCollector(d)
	if c.firstRevision, err = unsavedStart(ctx, conn, d); err != nil {
		return nil, err
	}
	m := startMeter(total, progress)
	err = conn.FollowSnapshots(ctx, last, func(key membership.UserKey, data []byte) error {
		c.addRecord(key, data)
		m.scanned.Add(1)
		return nil
	})
	if m.stop(); err != nil {
		return nil, err
	}
	now, err := Find(ctx, conn, d.Audience)
	if err != nil {
		return nil, err
	}
	if now.Measurement() != d.Measurement() {
		return nil, fmt.Errorf("the holdout or goal of %q was edited during the report: retry", d.Audience)
	}
	return c.report(asOf), nil
}

// collector keeps the latest enrollment of each key. Keys are held as 128-bit hashes.
type collector struct {
	definition  *audience.Definition
	measurement uint64
	within      audience.Millis

	firstRevision uint64 // snapshots of earlier revisions precede the measurement

	seeds       [2]maphash.Seed
	index       map[[2]uint64]int
	enrollments []rules.Enrollment // At is Never for a key that has lost its enrollment
	unreadable  int
}

func newCollector(d *audience.Definition) *collector {
	c := &collector{
		definition: d, measurement: rules.MeasurementID(d),
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, index: make(map[[2]uint64]int),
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
	if c.firstRevision > 0 {
		if head, err := partition.DecodeSnapshotHead(data); err == nil && head.Revision < c.firstRevision {
			return
		}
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
	hash := [2]uint64{maphash.String(c.seeds[0], string(key)), maphash.String(c.seeds[1], string(key))}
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

// report ends the collection.
func (c *collector) report(asOf time.Time) *Report {
	r := newReport(c.definition, slices.DeleteFunc(c.enrollments, func(e rules.Enrollment) bool { return e.At == membership.Never }), asOf)
	r.Unreadable = c.unreadable
	return r
}
