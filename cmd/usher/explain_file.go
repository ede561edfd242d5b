package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/internal/source/eventlog"
	"github.com/usher-audiences/usher/rules/membership"
)

// explainFile explains a membership from the event log of --log.
func explainFile(ctx context.Context, con *console, flags *explainFlags, name membership.AudienceKey, key membership.UserKey) (*membership.Explanation, error) {
	set, err := loadRuleSet(ctx, con, flags.audiences)
	if err != nil {
		return nil, err
	}
	var input []byte // the log is read twice
	if flags.log == "-" {
		if input, err = io.ReadAll(con.in); err != nil {
			return nil, fmt.Errorf("standard input: %w", err)
		}
	}
	open := func() (*eventlog.Reader, error) {
		log, err := openSource(&console{in: bytes.NewReader(input), out: con.out, err: con.err}, flags.log)
		if err != nil {
			return nil, &usageError{err: err}
		}
		return log, nil
	}
	x, err := backtest.Explain(&backtest.Question{Rules: flags.configure(set), Sessions: flags.visits(), Audience: name, Key: key, At: flags.instant, Open: open})
	if errors.Is(err, actors.ErrAudience) {
		return nil, usagef("AUDIENCE: %w", err)
	}
	return x, err
}
