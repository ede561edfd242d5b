package main

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/rules/audience"
)

// checkAgainstLog runs the definitions on recorded events, and returns the findings.
func (d *documents) tryOut(ctx context.Context, con *console, flags *validateFlags) (audience.Diagnostics, error) {
	var t *backtest.Trial
	var err error
	if flags.log != "" {
		t, err = d.tryFile(con, flags)
	} else {
		t, err = d.tryRecorded(ctx, flags)
	}
	if err != nil {
		return nil, err
	}
	con.say("checked against %s, %s rejected; %s", count(t.Events, "event"), count(t.Bad, "line"), count(t.Transitions(d.keys()), "transition"))
	if t.Events == 0 {
		return nil, nil // without events, every finding would be spurious
	}
	return t.Findings(flags.budget), nil
}

func (d *documents) tryFile(con *console, flags *validateFlags) (*backtest.Trial, error) {
	set, err := d.compile()
	if err != nil {
		return nil, err
	}
	source, err := openSource(con, flags.log)
	if err != nil {
		return nil, &usageError{err: err}
	}
	defer source.Close()
	t := backtest.NewTrial(d.definitions, flags.configure(set), flags.visits())
	return t, t.Read(source)
}

func (d *documents) tryRecorded(ctx context.Context, flags *validateFlags) (*backtest.Trial, error) {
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
	t := backtest.NewTrial(d.definitions, set, recorded.SessionConfig(&r.Settings))
	return t, t.ReadRecorded(ctx, r, time.Now().Add(-flags.from).UnixMilli())
}
