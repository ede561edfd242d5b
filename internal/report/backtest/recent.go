package backtest

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// recentWindow is how far back [CheckRecent] looks for values that cannot be compared.
	recentWindow = 6 * time.Hour
	// recentTimeout bounds its reading, because a user is waiting.
	recentTimeout = 2 * time.Second
	// recentEnough is the number of events after which it stops early, if it has nothing to report.
	recentEnough = 10_000
	// storedMax bounds the stored users whose traits it reads.
	storedMax = 50_000
)

// CheckRecent reports values of recent events that cannot be compared or are misread, and conditions that no event or
// stored trait satisfies. It states such an absence only if it has read the whole log in its time. It returns how many
// events it read. It downloads no rows, so it checks only the id of a path that reads a model. It also checks the
// zones of the sending hours of any channels.
func CheckRecent(ctx context.Context, conn *bus.Conn, definitions []*audience.Definition, now time.Time,
	sending ...*audience.TimeOfDay,
) (found audience.Diagnostics, events int, err error) {
	c, err := newLogCheck(ctx, conn, definitions)
	if err != nil {
		return nil, 0, err
	}
	c.sightings = c.set.Sightings(withHours(definitions, sending))
	found, err = c.run(ctx, now)
	return found, c.events, err
}

// withHours adds a definition for each channel's hours, because the linter takes only definitions.
func withHours(definitions []*audience.Definition, sending []*audience.TimeOfDay) []*audience.Definition {
	all := slices.Clone(definitions)
	for _, hours := range sending {
		all = append(all, &audience.Definition{When: &audience.Group{Kind: audience.All}, EnterDuring: hours})
	}
	return all
}

// RecentMisreadings is [CheckRecent] for [rules.Sightings.Misreadings] alone. It also reads the models' newest rows,
// which a node already has.
func RecentMisreadings(ctx context.Context, conn *bus.Conn, definitions []*audience.Definition, now time.Time) (audience.Diagnostics, error) {
	c, err := newLogCheck(ctx, conn, definitions)
	if err != nil {
		return nil, err
	}
	if err := c.bindRows(ctx); err != nil {
		return nil, err
	}
	c.sightings = c.set.SecondReading(definitions)
	return c.run(ctx, now)
}

// bindRows gives the rule set the rows of all models, because it lacks the audiences that read them.
func (c *logCheck) bindRows(ctx context.Context) error {
	if len(c.set.Models()) == 0 {
		return nil
	}
	stored := c.log.Conn().Definitions()
	newest, err := stored.Manifest(ctx)
	if err != nil {
		return err
	}
	c.set, err = stored.Bind(ctx, &newest, c.set.WithRows(nil))
	return err
}

// newLogCheck returns a check that still needs its linter.
func newLogCheck(ctx context.Context, conn *bus.Conn, definitions []*audience.Definition) (*logCheck, error) {
	r, err := recorded.Of(ctx, conn)
	if err != nil {
		return nil, err
	}
	set, err := r.Entities(ctx, definitions)
	if err != nil {
		return nil, err
	}
	return &logCheck{log: r, set: set}, nil
}

// run reads the recent messages and the stored traits. If those are few, or leave a condition unsatisfied, it reads
// older messages too.
func (c *logCheck) run(ctx context.Context, now time.Time) (audience.Diagnostics, error) {
	c.sightings.LinkCalls(c.log.Settings.LinkCalls)
	windowStart := now.Add(-recentWindow).UnixMilli()
	complete, err := c.read(ctx, windowStart, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	if err := c.log.CheckStored(ctx, c.sightings, storedMax); err != nil {
		return nil, err
	}
	var found audience.Diagnostics
	recent := c.events
	if recent > 0 {
		found = c.besidesMisreadings()
	}
	absences := slices.ContainsFunc(found, isAbsence)
	if complete && (absences || recent < recentEnough) {
		if complete, err = c.read(ctx, 0, windowStart); err != nil {
			return nil, err
		}
	}
	if absences {
		stillAbsent := slices.DeleteFunc(c.sightings.Findings(), func(d audience.Diagnostic) bool { return !isAbsence(d) })
		found = append(slices.DeleteFunc(found, isAbsence), stillAbsent...)
	}
	if c.events == 0 && c.hasTraits {
		found = aboutTraits(c.besidesMisreadings())
	}
	if !complete {
		found = withoutAbsences(found)
	}
	return append(found, c.sightings.Misreadings()...).Sorted(), nil
}

func (c *logCheck) besidesMisreadings() audience.Diagnostics {
	misread := c.sightings.Misreadings()
	return slices.DeleteFunc(c.sightings.Findings(), func(d audience.Diagnostic) bool {
		return slices.ContainsFunc(misread, func(m audience.Diagnostic) bool { return m.Place == d.Place && m.Message == d.Message })
	})
}

// logCheck shows the logs to a linter.
type logCheck struct {
	log       *recorded.Installation
	set       *rules.RuleSet
	sightings *rules.Sightings
	events    int
	hasTraits bool // it has read a trait update
}

var errPeriodEnded = errors.New("the period has ended")

// read adds the messages of a period in Unix milliseconds, one partition after another. It reports whether it has read
// them all: it stops after recentTimeout, and once many events have left nothing to report.
func (c *logCheck) read(ctx context.Context, from, until int64) (complete bool, err error) {
	deadline := time.Now().Add(recentTimeout)
	for p := range c.log.Settings.Partitions {
		routed := c.log.Part(p, nil).Routed
		stopped := false
		err := c.log.LogFrom(ctx, p, from, func(m *recorded.Message) error {
			if m.At >= until {
				return errPeriodEnded
			}
			isEvent := sight(c.sightings, c.set, m.Message, m.At, routed) == nil && m.Kind == rules.EventInput // skip invalid messages
			if isEvent {
				c.events++
			}
			c.hasTraits = c.hasTraits || m.Kind == rules.TraitsInput
			satisfied := isEvent && c.events%recentEnough == 0 && len(c.sightings.Findings()) == 0
			if satisfied || time.Now().After(deadline) {
				stopped = true
				return recorded.ErrEnough
			}
			return nil
		})
		switch {
		case stopped:
			return false, nil
		case err != nil && !errors.Is(err, errPeriodEnded):
			return false, err
		}
	}
	return true, nil
}

// missingEvent begins the finding about a name that no event has.
const missingEvent = "the log has no "

// isAbsence reports whether a finding says that nothing recorded satisfies a condition.
func isAbsence(d audience.Diagnostic) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(d.Message, prefix) }
	return slices.ContainsFunc([]string{missingEvent, "no recorded ", "none of "}, hasPrefix)
}

// withoutAbsences drops the findings that a part of the log cannot prove. A likely misspelling stays, as a note.
func withoutAbsences(found audience.Diagnostics) (kept audience.Diagnostics) {
	for _, d := range found {
		switch {
		case !isAbsence(d):
			kept = append(kept, d)
		case d.Nearest != "":
			d.Note, d.Message = true, "a sample of the log has a similar name, but not this one"
			kept = append(kept, d)
		}
	}
	return kept
}
