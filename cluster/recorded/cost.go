package recorded

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Cost is the cost of one audience beyond that of its dependencies, measured on the latest events. The real
// cost is lower if other audiences share its conditions.
type Cost struct {
	Audience    membership.AudienceKey `json:"audience"`
	Events      int                    `json:"events"`      // the number of events evaluated
	People      int                    `json:"people"`      // the number of users who sent them
	Nanoseconds float64                `json:"nanoseconds"` // per event, on one processor
	Bytes       float64                `json:"bytes"`       // stored per user
	Changes     float64                `json:"changes"`     // entries and exits per 1,000 events
	// Unloaded is set if the audience was measured without rows that it needs. A pointer keeps Cost comparable.
	Unloaded *[]Unloaded `json:"unloaded,omitempty"`
}

const (
	// costEventsMax bounds the measured events, and costRounds is the number of measurements. The fastest
	// counts, because other work shares the processors.
	costEventsMax = 4000
	costRounds    = 5
)

// Cost measures an active audience, or draft if that is not nil. The error wraps [actors.ErrAudience] if
// there is no such audience.
func (r *Installation) Cost(ctx context.Context, key membership.AudienceKey, draft *audience.Definition) (*Cost, error) {
	defs, err := r.defined(ctx)
	if err != nil {
		return nil, err
	}
	if draft != nil {
		key, defs[draft.Audience] = draft.Audience, draft
	}
	if defs[key] == nil || defs[key].IsDeclaration() {
		return nil, fmt.Errorf("%w: %q", actors.ErrAudience, key)
	}
	wanted := closure(defs[key], defs, nil)
	with, err := r.compileBound(ctx, 1, wanted)
	if err != nil {
		return nil, err
	}
	without, err := r.compileBound(ctx, 1, wanted[1:])
	if err != nil {
		return nil, err
	}
	tried, err := r.latest(ctx)
	if err != nil {
		return nil, err
	}
	config := SessionConfig(&r.Settings)
	c := &Cost{Audience: key}
	if unloaded := UnloadedOf(with, key); unloaded != nil {
		c.Unloaded = &unloaded
	}
	full, bare := measureCost(with, config, tried, key), measureCost(without, config, tried, key)
	if slices.ContainsFunc(with.ModelReads(key), func(read model.Read) bool { return read.ID != "" }) {
		full.took += timeDecoding(with, tried) // an event looks its row up when it is decoded
		bare.took += timeDecoding(without, tried)
	}
	c.Events, c.People = full.events, full.users
	if c.Events > 0 {
		c.Nanoseconds = max(0, float64(full.took-bare.took)/float64(c.Events))
		c.Bytes = max(0, float64(full.size-bare.size)/float64(max(1, c.People)))
		c.Changes = 2000 * float64(full.changes) / float64(c.Events)
	}
	return c, nil
}

// latest returns the latest events and trait updates, with an equal limit for each partition.
func (r *Installation) latest(ctx context.Context) ([]dryrun.Message, error) {
	var all []dryrun.Message
	share := uint64(max(1, costEventsMax/r.Settings.Partitions))
	for p := range r.Settings.Partitions {
		log, err := r.conn.StreamState(ctx, subject.LogStream(p))
		if err != nil {
			return nil, err
		}
		part := bus.Range{
			Filters: []string{subject.Log(p, subject.KindEvents), subject.Log(p, subject.KindTraits)},
			After:   log.Last - min(log.Last, share),
		}
		err = r.source(p, part).Read(ctx, 0, func(m *replay.Message) error {
			all = append(all, m.Message)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(all, func(a, b dryrun.Message) int { return cmp.Compare(a.At, b.At) })
	for i := range all {
		all[i].Seq = uint64(i) + 1
	}
	return all, nil
}

// costTrial is the measurement of one rule set on some messages.
type costTrial struct {
	events, users, changes, size int
	took                         time.Duration
}

func measureCost(set *rules.RuleSet, config session.Config, messages []dryrun.Message, key membership.AudienceKey) costTrial {
	decoded := make([]dryrun.Decoded, len(messages))
	for i := range messages {
		decoded[i].Decode(set, messages[i])
	}
	var out costTrial
	for round := range costRounds {
		t, known := costTrial{}, false // only the second half counts: at first every user is new, which inflates the entries
		run := dryrun.New(set, config, func(p *membership.Published) {
			if known && p.Audience == key {
				t.changes++
			}
		})
		began := time.Now()
		for i := range decoded {
			known = i >= len(decoded)/2
			if run.Take(&decoded[i]) == nil { // rejected messages are not counted
				t.events++
			}
		}
		t.took = time.Since(began)
		if round > 0 {
			t.took = min(t.took, out.took)
		}
		t.users = run.Keys()
		run.Sessions(func(s *session.Session) { t.size += len(s.Encode(nil)) })
		out = t
	}
	return out
}

// timeDecoding returns how long the fastest of some rounds takes to decode the messages.
func timeDecoding(set *rules.RuleSet, messages []dryrun.Message) time.Duration {
	fastest := time.Duration(math.MaxInt64)
	var decoded dryrun.Decoded
	for range costRounds {
		began := time.Now()
		for i := range messages {
			decoded.Decode(set, messages[i])
		}
		fastest = min(fastest, time.Since(began))
	}
	return fastest
}
