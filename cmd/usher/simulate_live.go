package main

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/rules/membership"
)

// simulateLive backtests audiences on a live installation's logs. It prints the transitions since --from or,
// with --diff, those that differ from the live ones.
func simulateLive(ctx context.Context, term *terminal, flags *simulateFlags) error {
	documents := &documents{new(control.Documents)}
	var keys []membership.AudienceKey // nil selects all
	if flags.audiences != "" {
		var err error
		if documents, err = readDocuments(ctx, term, []string{flags.audiences}); err != nil {
			return err
		}
		keys = documents.keys()
	}
	r, h, done, err := documents.openHistory(ctx, &flags.connFlags)
	if err != nil {
		return err
	}
	defer done()
	now := time.Now()
	from := now.Add(-flags.from)
	l := backtest.NewLive(r, h, keys, from, now)
	l.Checked = documents.parsed.Definitions
	simulated, err := l.Run(ctx)
	if err != nil {
		return err
	}
	term.say("%s of %s, %s rejected, %s of rules; log since %s", count(l.Messages, "message"),
		count(l.Users, "user"), count(l.Rejected, "message"), count(l.RuleChanges(), "change"), formatSince(l.First))
	if l.Loads() > 0 {
		term.say("with the rows of %s of models", count(l.Loads(), "load"))
	}
	sayStart(term, l)
	misread, err := l.Misreadings(ctx)
	if err != nil {
		return err
	}
	sayWarnings(term, documents.parsed.Sorted(misread))
	out, finish, err := openResult(term, flags.out)
	if err != nil {
		return err
	}
	if !flags.diff {
		writeTransitions(out, "", simulated)
		term.say("%s since %s", count(len(simulated), "transition"), membership.FormatTime(from.UnixMilli()))
		sayByAudience(term, l, simulated)
		return finish()
	}
	d, err := l.Compare(ctx, simulated)
	if err != nil {
		return err
	}
	if d.Omitted > 0 {
		term.say("%s omitted: the live transitions of that time are no longer retained", count(d.Omitted, "simulated transition"))
	}
	if d.Unknown > 0 {
		term.say("%s on one side only not counted: the result depends on data from before the log", count(d.Unknown, "transition"))
	}
	writeTransitions(out, "live", d.OnlyLive)
	writeTransitions(out, "simulated", d.OnlySimulated)
	if err := finish(); err != nil {
		return err
	}
	moves := l.Moves()
	for _, key := range keys {
		sayMoves(term, key, *moves[key])
	}
	sayComparison(term, &d, from)
	if len(d.OnlyLive)+len(d.OnlySimulated) == 0 {
		return nil
	}
	return explainMismatch(ctx, term, l)
}

// openHistory opens an installation's logs and definitions, with the documents as drafts. The caller must call done.
func (d *documents) openHistory(ctx context.Context, flags *connFlags) (r *recorded.Installation, h *recorded.History, done func(), err error) {
	conn, err := flags.bus(ctx)
	if err != nil {
		return nil, nil, nil, flags.withRemedy(err)
	}
	if r, err = recorded.Of(ctx, conn); err == nil {
		h, err = r.History(ctx, d.parsed.Definitions)
	}
	if err != nil {
		conn.Close()
		return nil, nil, nil, flags.withRemedy(d.parsed.Locate(err))
	}
	return r, h, conn.Close, nil
}

// explainMismatch names the live edits that can account for differences, and returns the command's error.
func explainMismatch(ctx context.Context, term *terminal, l *backtest.Live) error {
	edited, err := l.Edited(ctx)
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(edited)) {
		term.say("%s was added or changed at %s, but its draft counts as always active, so they can differ until then; a shorter --from compares the time since",
			key, membership.FormatTime(edited[key]))
	}
	return &mismatchError{"the simulated transitions differ from the live ones"}
}

// sayStart reports what a simulation knows of the time before the log, and what it does not.
func sayStart(term *terminal, l *backtest.Live) {
	for _, key := range l.Audiences() {
		if n := l.Initial[key]; n > 0 {
			term.say("%s starts with %s from before the log", key, count(n, "member"))
		}
		for _, u := range l.Unknown(key) {
			term.say("%s", backtest.Incomplete(key, u))
		}
		for _, u := range l.Unloaded(key) {
			term.say("%s", backtest.LacksRows(u))
		}
	}
}

func sayComparison(term *terminal, d *backtest.Diff, from time.Time) {
	byN := ", and by n"
	if d.Uncounted {
		byN = "; not by n where the log is incomplete"
	}
	term.say("compared since %s by audience, key, type and time%s", membership.FormatTime(from.UnixMilli()), byN)
	term.say("%s on both sides, %d only live, %d only simulated", count(d.Both, "transition"), len(d.OnlyLive), len(d.OnlySimulated))
}

// sayByAudience reports each audience's simulated entries and exits, and its members at the end.
func sayByAudience(term *terminal, l *backtest.Live, ts []membership.Published) {
	all, entered := make(map[membership.AudienceKey]int), make(map[membership.AudienceKey]int)
	for i := range ts {
		all[ts[i].Audience]++
		if ts[i].Kind == membership.Entered {
			entered[ts[i].Audience]++
		}
	}
	members := l.Members()
	keys := slices.Concat(l.Audiences(), slices.Collect(maps.Keys(all))) // an audience may have been deleted since
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if control.RefOf(key).Kind == control.KindAudience {
			term.say("  %-*s %d entered, %d exited, %s at the end", audienceWidth, key, entered[key], all[key]-entered[key], count(members[key], "member"))
		}
	}
}

func formatSince(first int64) string {
	if first == 0 {
		return "now: it is empty"
	}
	return membership.FormatTime(first)
}

// keys returns the audiences that the documents define, or list in a cap.
func (d *documents) keys() []membership.AudienceKey {
	keys := make([]membership.AudienceKey, 0, len(d.parsed.Definitions))
	for _, definition := range d.parsed.Definitions {
		if !definition.IsDeclaration() {
			keys = append(keys, definition.Audience)
		}
		for _, listed := range definition.Cap.Listed() {
			keys = append(keys, listed.Audience)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// writeTransitions writes one JSON object per line. If only is set, each starts with the field "only", which
// names the side of a comparison that has the transition.
func writeTransitions(out *bufio.Writer, only string, ts []membership.Published) {
	var line []byte
	for i := range ts {
		line = dryrun.AppendTransition(line[:0], &ts[i])
		if only != "" {
			fmt.Fprintf(out, `{"only":%q,%s`+"\n", only, line[1:])
			continue
		}
		_, _ = out.Write(append(line, '\n')) // Flush repeats an error
	}
}
