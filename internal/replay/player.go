// Package replay is the loop that applies a recorded log, for backtests, impact previews and explanations. It owns
// the starting state, rule changes and identity merges. Its callers choose the users, and read their messages.
package replay

import (
	"cmp"
	"context"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Observer follows a replay of one partition. Every field is optional.
type Observer struct {
	// Member is called for each membership of the starting state, which has no transition.
	Member     func(*membership.Published)
	Transition func(*membership.Published)
	Give       dryrun.Give
	// Before precedes each message. [ErrEnough] ends the replay there.
	Before func(*dryrun.Run, *Message) error
	// After follows each message, except a rule change that the replay follows. It gets [dryrun.Run.Apply]'s error.
	After func(*Message, error) error
}

// Shared is what the players of one replay learn from each other. It is not safe for concurrent use.
//
// A logged identity merge carries only the state of the conditions that were active. So a replay of drafts first
// plays the merged ids alone, and the histories that they send replace the logged ones.
type Shared struct {
	// Baselines has the keys that are older than the replay, or have received the history of one.
	Baselines map[membership.UserKey]*rules.Baseline

	merges    map[membership.UserKey][]*rules.Transfer // the logged links and responses, by sender and by recipient
	histories map[historyID][]byte                     // nil without drafts
}

type historyID struct {
	origin Origin
	to     membership.UserKey
}

// NewShared starts a replay, either of drafts or of the definitions that were active.
func NewShared(drafts bool) *Shared {
	s := &Shared{Baselines: make(map[membership.UserKey]*rules.Baseline), merges: make(map[membership.UserKey][]*rules.Transfer)}
	if drafts {
		s.histories = make(map[historyID][]byte)
	}
	return s
}

// ReadMerges notes a source's identity merges for [Player.Seed], and returns their responses.
func (s *Shared) ReadMerges(ctx context.Context, set *rules.RuleSet, messages Source) (responses []*rules.Transfer, err error) {
	err = messages.Read(ctx, 0, func(m *Message) error {
		t := m.Transfer()
		if m.Response() != nil {
			if whole, err := set.DecodeTransfer(m.Body); err == nil && whole.MovesTraits() {
				t = whole
			}
			responses = append(responses, t)
			s.merges[t.From] = append(s.merges[t.From], t)
		} else if t == nil || t.Kind != rules.LinkTransfer {
			return nil
		}
		s.merges[t.To] = append(s.merges[t.To], t)
		return nil
	})
	return responses, err
}

// RuleSets returns the rule set of a revision.
type RuleSets func(ctx context.Context, revision uint64) (*rules.RuleSet, error)

// Replace activates the revision of a rules message, and backfills it from past.
func (at RuleSets) Replace(ctx context.Context, run *dryrun.Run, m dryrun.Message, past Source) error {
	set, err := at(ctx, m.Revision)
	if err != nil {
		return err
	}
	reach := func(at int64) rules.Reach { return partition.DecodeReach(m.Body, at) }
	return run.Replace(dryrun.Change{At: m.At, Seq: m.Seq, Rules: set, Reach: reach}, past.Below(ctx, m.Seq))
}

// Player applies the messages of one partition.
type Player struct {
	*Shared
	Observer
	Run      *dryrun.Run
	RuleSets RuleSets // nil ignores the log's rule changes
	Past     Source   // for their backfills

	config session.Config
	ev     *rules.Evaluator
}

// NewPlayer returns a player without users. It replaces part.Give.
func (s *Shared) NewPlayer(set *rules.RuleSet, config session.Config, part dryrun.Part, o Observer) *Player {
	pl := &Player{Observer: o, Shared: s, config: config, ev: rules.NewEvaluator()}
	part.Give = func(at membership.Position, payload []byte) {
		if t, err := rules.DecodeHead(payload); err == nil && t.Kind == rules.HistoryTransfer && s.histories != nil {
			s.histories[historyID{Origin{part.Number, at}, t.To}] = payload
		}
		if pl.Give != nil {
			pl.Give(at, payload)
		}
	}
	pl.Run = dryrun.NewPart(set, config, part, func(t *membership.Published) {
		if pl.Transition != nil {
			pl.Transition(t)
		}
	})
	return pl
}

// Older reports whether a user may have a message before a horizon. Their trail is complete from the sequence since.
func Older(since uint64, trail []uint64, h rules.Horizon) bool {
	incomplete := since > 0
	beginsEarlier := len(trail) > 0 && trail[0] < h.Seq
	return h.Seq > 1 && (incomplete || beginsEarlier)
}

// Seed starts a user who is [Older] than the horizon from the baseline of their stored state.
func (pl *Player) Seed(key membership.UserKey, b *rules.Baseline, h rules.Horizon) {
	b.Rewind(key, h, pl.merges[key])
	s := session.New(key, pl.Run.Rules(), pl.config)
	s.Seed(pl.ev, b, h)
	pl.Run.Restore(s)
	pl.Baselines[key] = b
	if pl.Member == nil {
		return
	}
	for _, entry := range s.Memberships() {
		pl.Member(&membership.Published{Transition: entry})
	}
}

// Play applies a source's messages.
func (pl *Player) Play(ctx context.Context, messages Source) error {
	var decoded dryrun.Decoded
	return messages.Read(ctx, 0, func(m *Message) error {
		if pl.Before != nil {
			if err := pl.Before(pl.Run, m); err != nil {
				return err
			}
		}
		if m.Revision > 0 && pl.RuleSets != nil {
			return pl.RuleSets.Replace(ctx, pl.Run, m.Message, pl.Past)
		}
		pl.replaceHistory(m)
		decoded.Decode(pl.Run.Rules(), m.Message)
		rejected := pl.Run.Take(&decoded)
		pl.observe(decoded.Key(), m)
		if pl.After != nil {
			return pl.After(m, rejected)
		}
		return nil
	})
}

// observe tells a key's baseline of a message that was applied.
func (pl *Player) observe(key membership.UserKey, m *Message) {
	b, s := pl.Baselines[key], pl.Run.Session(key)
	if b == nil || s == nil {
		return
	}
	s.Report(b)
	if b.Merged && m.Kind != rules.TransferInput {
		_, timestamp := rules.SenderOf(m.Body)
		b.ObserveMerged(timestamp)
	}
}

func (s *Shared) replaceHistory(m *Message) {
	t := m.Response()
	if t == nil || s.histories == nil {
		return
	}
	if payload, simulated := s.histories[historyID{m.Origin, t.To}]; simulated {
		m.Body = payload
	}
	if sender := s.Baselines[t.From]; sender != nil {
		s.Baselines[t.To] = cmp.Or(s.Baselines[t.To], &rules.Baseline{})
		s.Baselines[t.To].Inherit(sender)
	}
}
