package backtest

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Live simulates audiences over an installation's retained logs. It runs each log from its
// beginning, so that earlier events count, and changes the rules where the log did.
type Live struct {
	First    int64 // ingestion time of the first message; 0 if there is none
	Messages int
	Rejected int
	Users    int

	installation *recorded.Installation
	history      *recorded.History
	audiences    []membership.AudienceKey // nil selects all
	from, until  int64                    // Unix milliseconds, inclusive

	purged    bool // some partition's log is incomplete
	complete  []bool
	revisions map[uint64]bool          // the revisions found in the logs; every partition has each
	transfers map[recorded.Gift][]byte // the merge transfers that the simulated audiences produce
	copies    *copyLog

	liveMembers, simulatedMembers map[recordKey]bool // final memberships, live and simulated
}

// NewLive returns a simulation that reports the transitions from one time until another,
// inclusive. Audiences must be sorted; nil selects all.
func NewLive(r *recorded.Installation, h *recorded.History, audiences []membership.AudienceKey, from, until time.Time) *Live {
	return &Live{
		installation: r, history: h, audiences: audiences, from: from.UnixMilli(), until: until.UnixMilli(),
		revisions: make(map[uint64]bool), transfers: make(map[recorded.Gift][]byte), copies: newCopyLog(),
	}
}

// RuleChanges returns how many changes of the rules [Live.Run] found in the logs.
func (l *Live) RuleChanges() int { return len(l.revisions) }

// passesMax bounds the passes over the logs. An identity merge needs two, and each further merge in a chain
// needs one more.
const passesMax = 8

// Run returns the simulated transitions, ordered by position and key. A recorded identity
// merge carries only the state of the live audiences, and the simulated ones may need more,
// so Run repeats the logs until the merged states are stable.
func (l *Live) Run(ctx context.Context) ([]membership.Published, error) {
	for pass := 1; ; pass++ {
		before := maps.Clone(l.transfers)
		all, err := l.pass(ctx)
		if err != nil || l.audiences == nil || pass == passesMax {
			return all, err
		}
		if !l.copies.findMissing(len(l.complete)) && maps.EqualFunc(before, l.transfers, bytes.Equal) {
			return all, nil
		}
	}
}

func (l *Live) pass(ctx context.Context) ([]membership.Published, error) {
	var all []membership.Published
	l.Messages, l.Rejected, l.Users = 0, 0, 0
	l.complete = make([]bool, l.installation.Settings.Partitions)
	l.simulatedMembers = make(map[recordKey]bool)
	for p := range l.complete {
		run, err := l.history.Run(ctx, p, func(t *membership.Published) {
			l.note(l.simulatedMembers, t)
			if l.wanted(t) {
				all = append(all, t.Clone())
			}
		}, func(at membership.Position, payload []byte) { l.give(p, at, payload) })
		if err == nil {
			err = l.play(ctx, p, run)
		}
		if err == nil {
			err = run.Advance(l.until)
		}
		if err != nil {
			return nil, err
		}
		l.Users += run.Users()
	}
	sortTransitions(all)
	return all, nil
}

// give keeps a transfer that a simulated key of a partition sends.
func (l *Live) give(p int, at membership.Position, payload []byte) {
	if id, isCopy := idOfCopy(p, at, payload); isCopy {
		l.copies.sent[id] = dryrun.Message{Kind: rules.TransferInput, At: at.At, Body: payload}
	} else {
		l.transfers[recorded.Gift{Sender: p, At: at}] = payload
	}
}

// play runs one partition's log.
func (l *Live) play(ctx context.Context, p int, run *dryrun.Run) error {
	l.complete[p] = true
	firstSeq, missing := uint64(0), l.copies.missing[p]
	err := l.installation.Log(ctx, p, func(m *recorded.Message) error {
		missing = deliver(run, missing, m.At)
		if firstSeq == 0 {
			firstSeq = m.Seq
			l.complete[p] = m.Seq == 1
			l.purged = l.purged || m.Seq > 1
		}
		if l.First == 0 || m.At < l.First {
			l.First = m.At
		}
		if m.Revision > 0 {
			l.revisions[m.Revision] = true
			return l.history.Replace(ctx, run, p, m)
		}
		l.Messages++
		if m.Kind == rules.TransferInput && l.audiences != nil {
			if id, isCopy := idOfCopy(m.Given.Sender, m.Given.At, m.Body); isCopy {
				l.copies.logged[id] = true
			} else if payload, ok := l.transfers[m.Given]; ok {
				m.Body = payload
			}
		}
		if run.Apply(m.Message) != nil {
			l.Rejected++
		}
		return nil
	})
	deliver(run, missing, membership.Never)
	return err
}

// note tracks the memberships of the selected audiences.
func (l *Live) note(members map[recordKey]bool, t *membership.Published) {
	if _, known := slices.BinarySearch(l.audiences, t.Audience); known && !t.Shadow && t.Position.At <= l.until {
		members[recordOf(t)] = t.Kind == membership.Entered
	}
}

// Moves counts, for each selected audience, the users who would enter and exit. Call it
// after [Live.Compare].
func (l *Live) Moves() map[membership.AudienceKey]*recorded.Moves {
	moves := make(map[membership.AudienceKey]*recorded.Moves)
	for _, key := range l.audiences {
		moves[key] = &recorded.Moves{}
	}
	for r, in := range l.liveMembers { // counts only; the order does not matter
		if in {
			moves[r.audience].Members++
		}
		if in && !l.simulatedMembers[r] {
			moves[r.audience].Leave++
		}
	}
	for r, in := range l.simulatedMembers {
		if in && !l.liveMembers[r] {
			moves[r.audience].Enter++
		}
	}
	return moves
}

func (l *Live) wanted(t *membership.Published) bool {
	_, known := slices.BinarySearch(l.audiences, t.Audience)
	return (known || l.audiences == nil) && l.from <= t.Position.At && t.Position.At <= l.until
}

// stored returns the live transitions. A membership record retains only its latest ones, so stored also
// returns simulated without those that are older.
func (l *Live) stored(ctx context.Context, simulated []membership.Published) (live, kept []membership.Published, err error) {
	first := make(map[recordKey]int64) // time of the oldest retained transition, for truncated records
	seen := make(map[recordKey]bool)
	l.liveMembers = make(map[recordKey]bool)
	err = l.installation.Transitions(ctx, l.audiences, func(t *membership.Published) {
		l.note(l.liveMembers, t)
		if r := recordOf(t); !seen[r] {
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
		from, cut := first[recordOf(&t)]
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

// Preview counts, without a node, the users who would enter and exit if the definitions were
// applied now. It calls progress with the running total after each partition.
func Preview(ctx context.Context, conn *bus.Conn, definitions []*audience.Definition, prune bool, progress func(*recorded.Forecast)) (*recorded.Forecast, error) {
	installation, err := recorded.Of(ctx, conn)
	if err != nil {
		return nil, err
	}
	preview, err := installation.Preview(ctx, definitions, prune)
	if err != nil {
		return nil, err
	}
	all := &recorded.Forecast{}
	for p := range installation.Settings.Partitions {
		f, err := preview.Count(ctx, p)
		if err != nil {
			return nil, err
		}
		all.Add(f)
		progress(all)
	}
	return all, nil
}
