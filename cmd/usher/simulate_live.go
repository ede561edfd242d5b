package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// simulateLive runs audiences over what a live installation has recorded, and
// prints what they did, or what they did differently, since --from.
func simulateLive(ctx context.Context, con *console, flags *simulateFlags) error {
	var documents *documents
	if flags.audiences != "" {
		var err error
		if documents, err = readDocuments(ctx, con, []string{flags.audiences}); err != nil {
			return err
		}
	}
	r, done, err := flags.recorded(ctx)
	if err != nil {
		return flags.explain(err)
	}
	defer done()
	var drafts []*audience.Definition
	if documents != nil {
		drafts = documents.definitions
	}
	h, err := r.History(ctx, drafts)
	if err != nil && documents != nil {
		return documents.pointed(err)
	}
	if err != nil {
		return err
	}
	now := time.Now()
	l := &liveSimulation{installation: r, history: h, from: now.Add(-flags.from).UnixMilli(), until: now.UnixMilli(), revisions: make(map[uint64]bool), given: make(map[recorded.Gift][]byte)}
	if documents != nil {
		l.audiences = documents.keys()
	}
	simulated, err := l.simulated(ctx)
	if err != nil {
		return err
	}
	con.say("%s of %s, %s rejected, %s of rules; log since %s", count(l.messages, "message"),
		count(l.keys, "user"), count(l.unusable, "message"), count(len(l.revisions), "change"), sinceWords(l.first))
	out, finish, err := openResult(con, flags.out)
	if err != nil {
		return err
	}
	if !flags.diff {
		writeTransitions(out, "", simulated)
		con.say("%s since %s", count(len(simulated), "transition"), membership.FormatTime(l.from))
		sayByAudience(con, simulated)
		return finish()
	}
	before := len(simulated)
	stored, simulated, err := l.stored(ctx, simulated)
	if err != nil {
		return err
	}
	if gone := before - len(simulated); gone > 0 {
		con.say("%s omitted: the live transitions of that time are no longer retained", count(gone, "simulated transition"))
	}
	d := differences(stored, simulated, l.whole)
	writeTransitions(out, "live", d.onlyLive)
	writeTransitions(out, "simulated", d.onlySimulated)
	if err := finish(); err != nil {
		return err
	}
	l.sayMoves(con)
	con.say("compared since %s by audience, key, type and time%s", membership.FormatTime(l.from), d.nWords(l))
	both := len(simulated) - len(d.onlySimulated)
	con.say("%s on both sides, %d only live, %d only simulated", count(both, "transition"), len(d.onlyLive), len(d.onlySimulated))
	if len(d.onlyLive)+len(d.onlySimulated) > 0 {
		return &difference{"the simulated transitions differ from the live ones"}
	}
	return nil
}

// sayByAudience says how many would have entered and left each audience.
func sayByAudience(con *console, ts []membership.Published) {
	type tally struct{ entered, exited int }
	by := make(map[membership.AudienceKey]*tally)
	for i := range ts {
		t := by[ts[i].Audience]
		if t == nil {
			t = &tally{}
			by[ts[i].Audience] = t
		}
		if ts[i].Kind == membership.Entered {
			t.entered++
		} else {
			t.exited++
		}
	}
	for _, key := range slices.Sorted(maps.Keys(by)) {
		con.say("  %-*s %d entered, %d exited", audienceWidth, key, by[key].entered, by[key].exited)
	}
}

func sinceWords(first int64) string {
	if first == 0 {
		return "now: it is empty"
	}
	return membership.FormatTime(first)
}

// keys returns the audiences that the documents define.
func (d *documents) keys() []membership.AudienceKey {
	keys := make([]membership.AudienceKey, len(d.definitions))
	for i, definition := range d.definitions {
		keys[i] = definition.Audience
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// liveSimulation runs each partition's log from its beginning, so that what
// was counted before from is counted, too. Rules change where they changed.
type liveSimulation struct {
	installation *recorded.Installation
	history      *recorded.History
	audiences    []membership.AudienceKey // none: all
	from, until  int64                    // Unix milliseconds; both instants belong to it

	first                    int64 // log time of the first message
	purged                   bool  // some partition's log does not go back to its beginning
	whole                    []bool
	messages, unusable, keys int
	revisions                map[uint64]bool          // that the logs change to; each is in every partition's
	given                    map[recorded.Gift][]byte // what keys gave others by the simulated audiences

	is, would map[register]bool // who is a member in the end, by the live audiences and by the simulated
}

// passesMax bounds how often the logs are run. Two are enough where people sign
// in, and one more for each key that what they did has come by before.
const passesMax = 8

// simulated returns the transitions in the order of position and key. What was
// given when somebody signed in is recorded with what the live audiences
// remember; others may remember more, so the logs are run again until all have
// been given what they would have been.
func (l *liveSimulation) simulated(ctx context.Context) ([]membership.Published, error) {
	for pass := 1; ; pass++ {
		before := maps.Clone(l.given)
		all, err := l.pass(ctx)
		if err != nil || l.audiences == nil || pass == passesMax || maps.EqualFunc(before, l.given, bytes.Equal) {
			return all, err
		}
	}
}

func (l *liveSimulation) pass(ctx context.Context) ([]membership.Published, error) {
	var all []membership.Published
	l.messages, l.unusable, l.keys = 0, 0, 0
	l.whole = make([]bool, l.installation.Settings.Partitions)
	l.would = make(map[register]bool)
	for p := range l.whole {
		run, err := l.history.Run(ctx, p, func(t *membership.Published) {
			l.note(l.would, t)
			if l.wanted(t) {
				all = append(all, t.Clone())
			}
		}, func(at membership.Position, payload []byte) { l.given[recorded.Gift{Sender: p, At: at}] = payload })
		if err == nil {
			err = l.play(ctx, p, run)
		}
		if err == nil {
			err = run.Advance(l.until)
		}
		if err != nil {
			return nil, err
		}
		l.keys += run.Keys()
	}
	sortTransitions(all)
	return all, nil
}

// play runs one partition's log.
func (l *liveSimulation) play(ctx context.Context, p int, run *dryrun.Run) error {
	l.whole[p] = true
	firstSeq := uint64(0)
	return l.installation.Log(ctx, p, func(m *recorded.Message) error {
		if firstSeq == 0 {
			firstSeq = m.Seq
			l.whole[p] = m.Seq == 1
			l.purged = l.purged || m.Seq > 1
		}
		if l.first == 0 || m.At < l.first {
			l.first = m.At
		}
		if m.Revision > 0 {
			l.revisions[m.Revision] = true
			return l.history.Replace(ctx, run, p, m)
		}
		l.messages++
		if payload, ok := l.given[m.Given]; ok && m.Kind == rules.TransferInput && l.audiences != nil {
			m.Body = payload
		}
		if run.Apply(m.Message) != nil {
			l.unusable++
		}
		return nil
	})
}

// note keeps who is in one of the audiences that were given.
func (l *liveSimulation) note(members map[register]bool, t *membership.Published) {
	if _, known := slices.BinarySearch(l.audiences, t.Audience); known && !t.Shadow && t.Position.At <= l.until {
		members[registerOf(t)] = t.Kind == membership.Entered
	}
}

// sayMoves tells of the audiences that were given who would be in them and is not, and the
// other way about, as apply does.
func (l *liveSimulation) sayMoves(con *console) {
	moves := make(map[membership.AudienceKey]*recorded.Moves)
	for _, key := range l.audiences {
		moves[key] = &recorded.Moves{}
	}
	for r, in := range l.is { // counts only; the order does not matter
		if in {
			moves[r.audience].Members++
		}
		if in && !l.would[r] {
			moves[r.audience].Leave++
		}
	}
	for r, in := range l.would {
		if in && !l.is[r] {
			moves[r.audience].Enter++
		}
	}
	for _, key := range l.audiences {
		sayMoves(con, key, *moves[key])
	}
}

func (l *liveSimulation) wanted(t *membership.Published) bool {
	_, known := slices.BinarySearch(l.audiences, t.Audience)
	return (known || l.audiences == nil) && l.from <= t.Position.At && t.Position.At <= l.until
}

// stored returns what the live audiences did, and takes out of simulated what
// is not kept of them any more: a register keeps its latest transitions only.
func (l *liveSimulation) stored(ctx context.Context, simulated []membership.Published) (live, kept []membership.Published, err error) {
	first := make(map[register]int64) // of registers whose beginning is not kept
	seen := make(map[register]bool)
	l.is = make(map[register]bool)
	err = l.installation.Transitions(ctx, l.audiences, func(t *membership.Published) {
		l.note(l.is, t)
		if r := registerOf(t); !seen[r] {
			seen[r] = true
			if t.N > 1 {
				first[r] = t.Position.At
			}
		}
		if l.wanted(t) {
			live = append(live, *t)
		}
	})
	sortTransitions(live)
	kept = slices.DeleteFunc(simulated, func(t membership.Published) bool {
		from, cut := first[registerOf(&t)]
		return cut && t.Position.At < from
	})
	return live, kept, err
}

func sortTransitions(ts []membership.Published) {
	slices.SortStableFunc(ts, func(a, b membership.Published) int {
		return cmp.Or(cmp.Compare(a.Position.At, b.Position.At), cmp.Compare(a.Position.Seq, b.Position.Seq),
			cmp.Compare(a.Key, b.Key), cmp.Compare(a.Position.Order, b.Position.Order))
	})
}

// writeTransitions writes one JSON object a line, with a first member only if
// one side has them alone.
func writeTransitions(out *bufio.Writer, only string, ts []membership.Published) {
	var line []byte
	for i := range ts {
		line = dryrun.AppendTransition(line[:0], &ts[i])
		if only != "" {
			fmt.Fprintf(out, `{"only":%q,%s`+"\n", only, line[1:])
			continue
		}
		_, _ = out.Write(append(line, '\n')) // the error stays with the writer until it is flushed
	}
}
