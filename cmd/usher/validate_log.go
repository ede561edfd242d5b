package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/eventlog"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// trial runs definitions over a recorded log to find what no recorded event
// could satisfy, and audiences that change too often.
type trial struct {
	set         *rules.RuleSet
	visits      session.Config
	run         *dryrun.Run // over the log, or the partition of one, at hand
	sightings   *rules.Sightings
	transitions map[membership.AudienceKey]int
	events      int
	bad         int
}

func newTrial(d *documents, set *rules.RuleSet, visits session.Config) *trial {
	t := &trial{set: set, visits: visits, sightings: rules.NewSightings(d.definitions), transitions: make(map[membership.AudienceKey]int)}
	t.run = dryrun.New(t.set, t.visits, t.count)
	return t
}

func (t *trial) count(p *membership.Published) { t.transitions[p.Audience]++ }

// read takes every line of the log; lines that cannot be used are counted.
func (t *trial) read(source *eventlog.Reader) error {
	lines := source.Lines()
	for {
		line, err := lines.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		var m dryrun.Message
		if err == nil {
			m, err = dryrun.ReadLine(line, t.set.Placeholders())
			m.Seq = uint64(lines.Number()) //nolint:gosec // counted from 1
		}
		if err == nil {
			err = t.take(m)
		}
		var unusable *membership.Rejection
		switch {
		case errors.As(err, &unusable):
			t.bad++
		case err != nil:
			return fmt.Errorf("%s: %w", source.Name, err)
		}
	}
}

// readRecorded takes what a live installation has recorded since an instant,
// Unix milliseconds.
func (t *trial) readRecorded(ctx context.Context, r *recorded.Installation, from int64) error {
	for p := range r.Settings.Partitions {
		t.run = dryrun.NewPart(t.set, t.visits, r.Part(p, func(membership.Position, []byte) {}), t.count) // the log has what was given
		err := r.LogFrom(ctx, p, from, func(m *recorded.Message) error {
			err := t.take(m.Message)
			var unusable *membership.Rejection
			if errors.As(err, &unusable) {
				t.bad++
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) take(m dryrun.Message) error {
	if err := t.run.Apply(m); err != nil {
		return err
	}
	return t.sight(m)
}

func (t *trial) sight(m dryrun.Message) error {
	if m.Kind == rules.EventInput {
		t.events++
	}
	return sight(t.sightings, t.set, m, t.run.Now(), nil)
}

// sight tells sightings of a message that was applied at now. Routed says why a key
// does not belong where the message is; nil: all do.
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

// findings returns what the log shows; budget bounds an audience's
// transitions per event.
func (t *trial) findings(d *documents, budget float64) audience.Diagnostics {
	found := t.sightings.Findings()
	for _, definition := range d.definitions {
		n := t.transitions[definition.Audience]
		if rate := float64(n) / float64(max(t.events, 1)); rate > budget {
			found = append(found, audience.Diagnostic{
				Place: definition.Place,
				Message: fmt.Sprintf("audience %q would have %.3g transitions per event (%d over %s): the budget is %g",
					definition.Audience, rate, n, count(t.events, "event"), budget),
				Remedy: "reduce flapping with linger:, cooldown: or a wider window, or raise --budget",
			})
		}
	}
	return found
}

// tryOut returns the findings of a recorded log.
func (d *documents) tryOut(ctx context.Context, con *console, flags *validateFlags) (audience.Diagnostics, error) {
	var t *trial
	var err error
	if flags.log != "" {
		t, err = d.tryFile(con, flags)
	} else {
		t, err = d.tryRecorded(ctx, flags)
	}
	if err != nil {
		return nil, err
	}
	con.say("checked against %s, %s rejected; %s", count(t.events, "event"), count(t.bad, "line"), count(t.transitionsOf(d), "transition"))
	if t.events == 0 {
		return nil, nil // of nothing there is nothing to say
	}
	return t.findings(d, flags.budget), nil
}

func (t *trial) transitionsOf(d *documents) int {
	n := 0
	for _, key := range d.keys() {
		n += t.transitions[key]
	}
	return n
}

func (d *documents) tryFile(con *console, flags *validateFlags) (*trial, error) {
	set, err := d.compile()
	if err != nil {
		return nil, err
	}
	source, err := openSource(con, flags.log)
	if err != nil {
		return nil, &usageError{err: err}
	}
	defer source.Close()
	t := newTrial(d, set, flags.visits())
	return t, t.read(source)
}

func (d *documents) tryRecorded(ctx context.Context, flags *validateFlags) (*trial, error) {
	r, done, err := flags.recorded(ctx)
	if err != nil {
		return nil, flags.explain(err)
	}
	defer done()
	h, err := r.History(ctx, d.definitions)
	if err != nil {
		return nil, d.pointed(err)
	}
	set, err := h.At(ctx, h.Newest)
	if err != nil {
		return nil, err
	}
	t := newTrial(d, set, recorded.SessionConfig(&r.Settings))
	return t, t.readRecorded(ctx, r, time.Now().Add(-flags.from).UnixMilli())
}
