package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// explainFile explains by a file, up to an instant or its end. It is read twice:
// what a person did who signed in came under several ids, and is told of the last.
func explainFile(ctx context.Context, con *console, flags *explainFlags, name membership.AudienceKey, key membership.UserKey) (*membership.Explanation, error) {
	set, err := loadRuleSet(ctx, con, flags.audiences)
	if err != nil {
		return nil, err
	}
	var input []byte
	if flags.log == "-" {
		if input, err = io.ReadAll(con.in); err != nil {
			return nil, fmt.Errorf("standard input: %w", err)
		}
	}
	again := func() *console { return &console{in: bytes.NewReader(input), out: con.out, err: con.err} }
	config := flags.visits()
	var links [][2]membership.UserKey
	_, err = eachMessage(again(), flags, set, func(d *dryrun.Decoded, _ int) error {
		for _, other := range d.SignsIn(config) {
			links = append(links, [2]membership.UserKey{d.Key(), other})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	run, own := dryrun.New(set, config, func(*membership.Published) {}), related(key, links)
	events := make(map[uint64]membership.ExplainedEvent)
	end, err := eachMessage(again(), flags, set, func(d *dryrun.Decoded, number int) error {
		if !own[d.Key()] {
			return nil
		}
		if ev := d.Event(); ev != nil {
			events[uint64(number)] = membership.ExplainedEvent{Name: strings.Clone(ev.Name), MessageID: strings.Clone(ev.MessageID)} //nolint:gosec // counted from 1
		}
		return run.Take(d)
	})
	if err == nil {
		err = run.Advance(max(end, flags.instant))
	}
	if err != nil {
		return nil, err
	}
	x, ok := run.Explain(key, run.Now(), name)
	if !ok {
		return nil, &usageError{err: fmt.Errorf("AUDIENCE: %w: %q", actors.ErrAudience, name)}
	}
	err = x.EachEvent(func(ev *membership.ExplainedEvent) error {
		ev.Name, ev.MessageID = events[ev.Sequence].Name, events[ev.Sequence].MessageID
		return nil
	})
	return &x, err
}

// related returns a key and all that signed in as each other with it.
func related(key membership.UserKey, links [][2]membership.UserKey) map[membership.UserKey]bool {
	own := map[membership.UserKey]bool{key: true}
	for grown := true; grown; {
		grown = false
		for _, l := range links {
			if own[l[0]] != own[l[1]] {
				own[l[0]], own[l[1]], grown = true, true, true
			}
		}
	}
	return own
}

// eachMessage gives the messages of a recorded log up to the instant that is to be
// explained, with the numbers of their lines, and returns the last one's log time.
func eachMessage(con *console, flags *explainFlags, set *rules.RuleSet, each func(d *dryrun.Decoded, number int) error) (end int64, err error) {
	source, err := openSource(con, flags.log)
	if err != nil {
		return 0, &usageError{err: err}
	}
	defer source.Close()
	var d dryrun.Decoded
	for lines := source.Lines(); ; {
		line, err := lines.Next()
		var unusable *membership.Rejection
		switch {
		case errors.Is(err, io.EOF):
			return end, nil
		case errors.As(err, &unusable):
			d.Refuse(dryrun.FromTimestamp, err)
		case err != nil:
			return end, fmt.Errorf("%s: %w", source.Name, err)
		default:
			d.DecodeLine(set, string(line), lines.Number())
		}
		at := d.Pass(end)
		if flags.instant > 0 && at > flags.instant {
			return end, nil
		}
		end = at
		if err := each(&d, lines.Number()); err != nil && !errors.As(err, &unusable) {
			return end, fmt.Errorf("%s: %w", source.Name, err)
		}
	}
}
