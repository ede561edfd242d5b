package backtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/internal/source/eventlog"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Trial runs definitions over recorded events, to find conditions that no event satisfies
// and audiences that change too often.
type Trial struct {
	Events int // read so far
	Bad    int // rejected lines or messages

	updates     int // of traits
	definitions []*audience.Definition
	set         *rules.RuleSet
	sessions    session.Config
	sightings   *rules.Sightings
	churn       map[membership.AudienceKey]churn
	incomplete  audience.Diagnostics
	recorded    audience.Diagnostics // the findings of ReadRecorded, with what their edits would lose
}

// NewTrial returns a trial of definitions that are part of set, and of the sending hours of any channels.
func NewTrial(definitions []*audience.Definition, set *rules.RuleSet, sessions session.Config, sending ...*audience.TimeOfDay) *Trial {
	sightings := set.Sightings(withHours(definitions, sending))
	sightings.LinkCalls(sessions.LinkCalls)
	return &Trial{definitions: definitions, set: set, sessions: sessions, sightings: sightings, churn: make(map[membership.AudienceKey]churn)}
}

func (t *Trial) count(p *membership.Published) {
	c := t.churn[p.Audience]
	c.add(p)
	t.churn[p.Audience] = c
}

// Read processes a whole event log, and passes its invalid lines to invalid. It fails if there are no others.
func (t *Trial) Read(source *eventlog.Reader, invalid func(*eventlog.BadLine) error) error {
	run := dryrun.New(t.set, t.sessions, t.count)
	lines := source.Lines()
	for {
		line, err := lines.Next()
		if errors.Is(err, io.EOF) {
			return source.CheckUsed(t.Events+t.updates, t.Bad)
		}
		var m dryrun.Message
		if err == nil {
			m, err = dryrun.ReadLine(line, t.set.Placeholders())
			m.Seq = uint64(lines.Number())
		}
		if err == nil {
			err = run.Apply(m)
		}
		if err == nil {
			err = t.sight(m, run.Now())
		}
		switch {
		case errors.As(err, new(*membership.Rejection)):
			t.Bad++
			if err := invalid(source.Rejected(lines.Place(), string(line), err)); err != nil {
				return err
			}
		case err != nil:
			return fmt.Errorf("%s: %w", source.Name, err)
		}
	}
}

// ReadRecorded processes an installation's logs from a time in Unix milliseconds.
func (t *Trial) ReadRecorded(ctx context.Context, r *recorded.Installation, from int64) error {
	t.sightings.LinkCalls(r.Settings.LinkCalls)
	re, err := r.Replay(ctx, t.set, from)
	if err != nil {
		return err
	}
	observer := replay.Observer{
		Transition: func(p *membership.Published) {
			if p.Position.At >= from {
				t.count(p)
			}
		},
		After: func(m *replay.Message, err error) error {
			if m.At < from {
				return nil
			}
			if err == nil {
				err = t.sight(m.Message, m.At)
			}
			if errors.As(err, new(*membership.Rejection)) {
				t.Bad++
				return nil
			}
			return err
		},
	}
	for p := range r.Settings.Partitions {
		if _, err := re.Play(ctx, p, observer); err != nil {
			return err
		}
	}
	for _, d := range t.definitions {
		for _, u := range re.Unknown(d.Audience, from) {
			t.incomplete = append(t.incomplete, audience.Diagnostic{Place: d.Place, Note: true, Message: Incomplete(d.Audience, u)})
		}
		for _, u := range recorded.UnloadedOf(t.set, d.Audience) {
			t.incomplete = append(t.incomplete, audience.Diagnostic{Place: d.Place, Note: true, Message: LacksRows(u)})
		}
	}
	if err := r.CheckStored(ctx, t.sightings, math.MaxInt); err != nil {
		return err
	}
	t.recorded = t.sightings.Findings()
	history.AddEditLosses(ctx, r.Conn(), t.definitions, t.recorded)
	return nil
}

// Incomplete describes a condition that makes an audience's result incomplete.
func Incomplete(key membership.AudienceKey, u recorded.Unknown) string {
	users := fmt.Sprintf("%d users", u.Users)
	if u.Users == 1 {
		users = "1 user"
	}
	return fmt.Sprintf("%s is incomplete: %s is unknown for %s, because %s", key, u.Condition, users, u.Reason)
}

// LacksRows says that an audience was evaluated without rows that it needs.
func LacksRows(u recorded.Unloaded) string { return fmt.Sprintf("%s is incomplete: %s", u.Audience, u) }

func (t *Trial) sight(m dryrun.Message, now int64) error {
	if m.Kind == rules.EventInput {
		t.Events++
	}
	if m.Kind == rules.TraitsInput {
		t.updates++
	}
	return sight(t.sightings, t.set, m, now, nil)
}

// sight adds a message that was applied at now to the sightings. Routed, if not nil, rejects a key that does
// not belong in the message's partition.
func sight(s *rules.Sightings, set *rules.RuleSet, m dryrun.Message, now int64, routed func(membership.UserKey) error) error {
	if routed == nil {
		routed = func(membership.UserKey) error { return nil }
	}
	switch m.Kind {
	case rules.EventInput:
		ev, err := set.DecodeEvent(m.Body, m.Encoding)
		if err == nil {
			err = routed(ev.Key)
		}
		if err != nil {
			return err
		}
		s.Event(ev, now)
	case rules.TraitsInput:
		u, err := rules.DecodeTraits(m.Body, m.Encoding)
		if err == nil {
			err = routed(u.Key)
		}
		if err != nil {
			return err
		}
		s.Traits(u, now)
	}
	return nil
}

// Findings returns the warnings, and notes on incomplete results.
func (t *Trial) Findings(budget Budget) audience.Diagnostics {
	if t.Events+t.updates == 0 { // every finding would be spurious
		return nil
	}
	found := t.recorded
	if found == nil {
		found = t.sightings.Findings()
	}
	if t.Events == 0 {
		return aboutTraits(found)
	}
	found = slices.Concat(found, t.incomplete)
	ignored := audience.GroupTraitsIgnored(audience.Place{})
	if t.sightings.IgnoresGroupTraits() && len(t.definitions) > 0 && !slices.ContainsFunc(found, func(d audience.Diagnostic) bool { return d.Message == ignored.Message }) {
		ignored.File = t.definitions[0].Place.File
		found = append(found, ignored)
	}
	for _, definition := range t.definitions {
		c := t.churn[definition.Audience]
		found = append(found, c.overBudget(definition, t.Events, budget)...)
	}
	return found
}

// aboutTraits returns the findings that hold although no event has arrived yet.
func aboutTraits(found audience.Diagnostics) (kept audience.Diagnostics) {
	for _, d := range found {
		if !strings.HasPrefix(d.Message, missingEvent) {
			d.Lenient = true
			kept = append(kept, d)
		}
	}
	return kept
}

// WithoutRefuted removes the findings of the definitions alone that the log has shown to be needless.
func (t *Trial) WithoutRefuted(found audience.Diagnostics) audience.Diagnostics {
	return slices.DeleteFunc(found, func(d audience.Diagnostic) bool { return t.sightings.Refutes(&d) })
}

// Transitions returns how many transitions the given audiences had.
func (t *Trial) Transitions(audiences []membership.AudienceKey) int {
	n := 0
	for _, key := range audiences {
		c := t.churn[key]
		n += c.transitions()
	}
	return n
}

// Unread reports the values of the messages that the definition could not compare.
func Unread(set *rules.RuleSet, d *audience.Definition, messages []dryrun.Message) audience.Diagnostics {
	for _, m := range messages {
		set = cmp.Or(m.Load, set) // the last rows of a test
	}
	s := set.Sightings([]*audience.Definition{d})
	for _, m := range messages {
		_ = sight(s, set, m, m.At, nil) // each was applied before
	}
	return s.Unread()
}

// CheckBackfill reports definitions whose backfill reaches further back than the retained
// logs. A log that was never purged is complete.
func CheckBackfill(ctx context.Context, conn *bus.Conn, definitions []*audience.Definition, now time.Time) (audience.Diagnostics, error) {
	if !slices.ContainsFunc(definitions, func(def *audience.Definition) bool { return def.Backfill > 0 }) {
		return nil, nil
	}
	reach, err := logReach(ctx, conn, now)
	if err != nil {
		return nil, err
	}
	var found audience.Diagnostics
	for _, def := range definitions {
		if def.Backfill > reach {
			found = append(found, audience.Diagnostic{
				Place:   def.BackfillAt,
				Message: fmt.Sprintf("backfill requests %s, but the log only holds %s", def.Backfill, reach),
				Remedy:  "new conditions are backfilled from the retained log; `usher serve --retention` sets its length",
			})
		}
	}
	return found, nil
}

// logReach returns the shortest period that a purged log still covers, in whole seconds, or
// audience.DurationMax if no log was purged.
func logReach(ctx context.Context, conn *bus.Conn, now time.Time) (audience.Millis, error) {
	installation, err := conn.Installation(ctx)
	if err != nil {
		return 0, err
	}
	streams, err := jetstream.New(conn.NATS())
	if err != nil {
		return 0, err
	}
	reach := audience.DurationMax
	for p := range installation.Partitions {
		stream, err := streams.Stream(ctx, subject.LogStream(p))
		if err != nil {
			return 0, fmt.Errorf("look up %s: %w", subject.LogStream(p), err)
		}
		state := stream.CachedInfo().State
		if state.FirstSeq > 1 && state.Msgs > 0 {
			reach = min(reach, audience.Millis(now.Sub(state.FirstTime).Truncate(time.Second).Milliseconds()))
		}
	}
	return reach, nil
}
