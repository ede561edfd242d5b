package backtest

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules"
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
	whole     []bool
	revisions map[uint64]bool          // the revisions found in the logs; every partition has each
	given     map[recorded.Gift][]byte // the merge transfers that the simulated audiences produce

	is, would map[register]bool // final memberships, live and simulated
}

// NewLive returns a simulation that reports the transitions from one time until another,
// inclusive. Audiences must be sorted; nil selects all.
func NewLive(r *recorded.Installation, h *recorded.History, audiences []membership.AudienceKey, from, until time.Time) *Live {
	return &Live{
		installation: r, history: h, audiences: audiences, from: from.UnixMilli(), until: until.UnixMilli(),
		revisions: make(map[uint64]bool), given: make(map[recorded.Gift][]byte),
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
		before := maps.Clone(l.given)
		all, err := l.pass(ctx)
		if err != nil || l.audiences == nil || pass == passesMax || maps.EqualFunc(before, l.given, bytes.Equal) {
			return all, err
		}
	}
}

func (l *Live) pass(ctx context.Context) ([]membership.Published, error) {
	var all []membership.Published
	l.Messages, l.Rejected, l.Users = 0, 0, 0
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
		l.Users += run.Keys()
	}
	sortTransitions(all)
	return all, nil
}

// play runs one partition's log.
func (l *Live) play(ctx context.Context, p int, run *dryrun.Run) error {
	l.whole[p] = true
	firstSeq := uint64(0)
	return l.installation.Log(ctx, p, func(m *recorded.Message) error {
		if firstSeq == 0 {
			firstSeq = m.Seq
			l.whole[p] = m.Seq == 1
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
		if payload, ok := l.given[m.Given]; ok && m.Kind == rules.TransferInput && l.audiences != nil {
			m.Body = payload
		}
		if run.Apply(m.Message) != nil {
			l.Rejected++
		}
		return nil
	})
}

// note tracks the memberships of the selected audiences.
func (l *Live) note(members map[register]bool, t *membership.Published) {
	if _, known := slices.BinarySearch(l.audiences, t.Audience); known && !t.Shadow && t.Position.At <= l.until {
		members[registerOf(t)] = t.Kind == membership.Entered
	}
}

// Moves counts, for each selected audience, the users who would enter and exit. Call it
// after [Live.Compare].
func (l *Live) Moves() map[membership.AudienceKey]*recorded.Moves {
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
	return moves
}

func (l *Live) wanted(t *membership.Published) bool {
	_, known := slices.BinarySearch(l.audiences, t.Audience)
	return (known || l.audiences == nil) && l.from <= t.Position.At && t.Position.At <= l.until
}

// stored returns the live transitions. A membership record retains only its latest ones, so stored also
// returns simulated without those that are older.
func (l *Live) stored(ctx context.Context, simulated []membership.Published) (live, kept []membership.Published, err error) {
	first := make(map[register]int64) // time of the oldest retained transition, for truncated records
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
