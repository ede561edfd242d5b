// Package why says in one sentence whether a person got a campaign's message, and if not, why.
//
// A sentence states only what is stored: the outcome of the latest entry, the present state of the rule's
// conditions, and the person's retained events. Where those do not decide the cause, it says what is not known.
package why

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Subject is where the nodes take a [Request].
const Subject = subject.AdminPrefix + "why"

const (
	// campaignsMax bounds the campaigns of a report, and entitiesMax a person's entities for each.
	campaignsMax = 20
	entitiesMax  = 3
)

// Request asks about one key.
type Request struct {
	Key      membership.UserKey     `json:"key" doc:"A user id, an anonymous id, or an entity's key."`
	Audience membership.AudienceKey `json:"audience,omitempty" doc:"Only the campaigns of this audience."`
}

// Report is the response to a [Request].
type Report struct {
	Answers []Answer `json:"answers" nullable:"false" doc:"By destination. A campaign about orders or other entities has one for each of the person's three with the highest ids. The answers of a guest who has signed in are followed by the user's."`
	More    bool     `json:"more,omitempty" doc:"Only the first 20 campaigns are listed: name an audience."`
}

// Answer is what one campaign did for one key.
type Answer struct {
	Destination string                 `json:"destination"`
	Audience    membership.AudienceKey `json:"audience"`
	Key         membership.UserKey     `json:"key"`
	Code        Code                   `json:"code" enum:"sent,pending,skipped,failed,waiting,cancelled,not_started,too_late,condition,held_out,capped,before_launch,inactive,no_owner,signed_in,no_record,unknown"`
	Sentence    string                 `json:"sentence" doc:"For people, with times in UTC. Do not match it."`
	Parts       Sentence               `json:"parts" nullable:"false" doc:"The same sentence in pieces, for another time zone."`
	Detail      string                 `json:"detail,omitempty" doc:"The skip reason, the vendor's error, or the condition or limit that decides."`
}

// Code is the kind of an [Answer].
type Code string

// The codes. The first four are outcomes of an entry.
const (
	Sent         Code = "sent"
	Pending      Code = "pending"
	Skipped      Code = "skipped"
	Failed       Code = "failed"
	Waiting      Code = "waiting"
	Cancelled    Code = "cancelled"
	NotStarted   Code = "not_started"
	TooLate      Code = "too_late"
	Condition    Code = "condition"
	HeldOut      Code = "held_out"
	Capped       Code = "capped"
	BeforeLaunch Code = "before_launch"
	Inactive     Code = "inactive"
	NoOwner      Code = "no_owner"
	SignedIn     Code = "signed_in"
	NoRecord     Code = "no_record"
	Unknown      Code = "unknown"
)

// Reader gathers the facts of a report from a node.
type Reader struct {
	Destinations *destination.Service
	Logs         *journal.Journal
	Inspect      func(context.Context, membership.UserKey) (*actors.Inspection, error)
	Explain      func(context.Context, past.Question) (*membership.Explanation, error)
	// Definitions returns the audiences, attributes and models of a revision, and Newest the last stored revision.
	Definitions func(ctx context.Context, revision uint64) ([]audience.Versioned, error)
	Newest      func(context.Context) (uint64, error)
	// Level returns the installation's level.
	Level   func(context.Context) (level.Level, error)
	Replays *Replays
}

// campaign is a stored trigger of one audience.
type campaign struct {
	destination.Status
	scope string
}

// Read returns an answer for each campaign that can concern a key.
func (r *Reader) Read(ctx context.Context, q *Request) (*Report, error) {
	known, err := r.Inspect(ctx, q.Key)
	if err != nil {
		return nil, err
	}
	campaigns, err := r.campaigns(ctx, q.Audience, known.Entity)
	if err != nil {
		return nil, err
	}
	report := &Report{Answers: []Answer{}, More: len(campaigns) > campaignsMax}
	campaigns = campaigns[:min(len(campaigns), campaignsMax)]
	if len(campaigns) == 0 {
		return report, nil
	}
	g := &gatherer{Reader: r, people: make(map[membership.UserKey]*person)}
	if g.level, err = r.Level(ctx); err != nil {
		return nil, err
	}
	for _, key := range []membership.UserKey{q.Key, known.SignedInAs} {
		for i := 0; key != "" && i < len(campaigns); i++ {
			answers, err := g.answers(ctx, &campaigns[i], key)
			if err != nil {
				return nil, err
			}
			report.Answers = append(report.Answers, answers...)
		}
	}
	return report, nil
}

// campaigns lists those of an audience, or all. For an entity it lists only those of its scope.
func (r *Reader) campaigns(ctx context.Context, only membership.AudienceKey, entity string) (all []campaign, err error) {
	revision, err := r.Newest(ctx)
	if err != nil {
		return nil, err
	}
	definitions, err := r.Definitions(ctx, revision)
	if err != nil {
		return nil, err
	}
	if d := find(definitions, only); only != "" && (d == nil || !d.IsAudience()) {
		return nil, actors.ErrAudience
	}
	statuses, err := r.Destinations.Statuses(ctx)
	for i := range statuses {
		s := &statuses[i]
		d := find(definitions, s.Audience)
		if d == nil || s.Kind != destination.KindStored || s.Mode != preset.Trigger {
			continue
		}
		if (only == "" || only == s.Audience || only == d.Followed()) && (entity == "" || entity == d.Scope) {
			all = append(all, campaign{*s, d.Scope})
		}
	}
	return all, err
}

func find(all []audience.Versioned, key membership.AudienceKey) *audience.Definition {
	if i := slices.IndexFunc(all, func(d audience.Versioned) bool { return d.Audience == key }); i >= 0 {
		return all[i].Definition
	}
	return nil
}

// gatherer reads each key once for a report.
type gatherer struct {
	*Reader
	level  level.Level
	people map[membership.UserKey]*person

	refusalFailed bool
}

// answers returns a campaign's answer for a key, or those for the entities that the key owns.
func (g *gatherer) answers(ctx context.Context, c *campaign, key membership.UserKey) (all []Answer, err error) {
	p, err := g.person(ctx, key)
	if err != nil {
		return nil, err
	}
	subjects := []*person{p}
	if c.scope != p.Entity {
		if subjects, err = g.owned(ctx, p, c.scope); err != nil {
			return nil, err
		}
	}
	for _, of := range subjects {
		v, err := g.judge(ctx, c, of)
		if err != nil {
			return nil, err
		}
		all = append(all, v.answer(c, of.Key))
	}
	if len(all) == 0 && c.Channel != "" && p.SignedInAs == "" {
		v := verdict{code: NoRecord, text: say("No {} is known to belong to this person", c.scope), detail: ownerDetail}
		all = append(all, v.answer(c, key))
	}
	return all, nil
}

// owned returns a person's entities of a scope with the highest ids. Others may own some of those that they claimed.
func (g *gatherer) owned(ctx context.Context, p *person, scope string) (found []*person, err error) {
	highestFirst := func(a, b membership.UserKey) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(b, a)) }
	for _, key := range slices.SortedFunc(slices.Values(p.Owned), highestFirst) {
		if !strings.HasPrefix(string(key), scope+":") || len(found) == entitiesMax {
			continue
		}
		entity, err := g.person(ctx, key)
		if err != nil {
			return nil, err
		}
		if owner := membership.UserKey(cmp.Or(entity.UserID, entity.AnonymousID)); p.holds(owner, max(entity.OwnedAt, 1)) {
			found = append(found, entity)
		}
	}
	return found, nil
}

// judge reads the explanation before the entries, so that an entry which it shows has had time to be stored.
func (g *gatherer) judge(ctx context.Context, c *campaign, p *person) (verdict, error) {
	now, err := g.Explain(ctx, past.Question{Key: p.Key, Audience: c.Audience, Ahead: true})
	if errors.Is(err, actors.ErrAudience) || errors.Is(err, actors.ErrScope) {
		return verdict{code: Inactive, text: say("The campaign's rule is not live yet")}, nil
	}
	if err != nil {
		return verdict{}, err
	}
	definitions, err := g.Definitions(ctx, now.Revision)
	if err != nil {
		return verdict{}, err
	}
	launched, entries, err := g.Destinations.Entries(ctx, c.Name, p.keys())
	if err != nil {
		return verdict{}, err
	}
	f := &facts{campaign: c, person: p, rule: find(definitions, c.Audience), now: now, launched: launched.UnixMilli()}
	f.all = make(map[membership.AudienceKey]*audience.Definition, len(definitions))
	for _, d := range definitions {
		f.all[d.Audience] = d.Definition
	}
	f.entries = slices.DeleteFunc(entries, func(d destination.Delivery) bool { return d.Key != p.Key && !p.holds(d.Key, d.At.UnixMilli()) })
	f.explainAt = func(at int64) *membership.Explanation {
		return g.replay(ctx, p.Inspection, now, at)
	}
	f.refusal = func() destination.Refusal { return g.refusal(ctx, c, p) }
	if err := g.addOriginal(ctx, f); err != nil {
		return verdict{}, err
	}
	return f.judge(), nil
}

// addOriginal adds the facts about the audience that a rule follows. If the definitions have changed meanwhile, it
// adds none, because the explanation would be of another rule.
func (g *gatherer) addOriginal(ctx context.Context, f *facts) error {
	rule := f.all[f.rule.Followed()]
	if rule == nil {
		return nil
	}
	now, err := g.Explain(ctx, past.Question{Key: f.Key, Audience: rule.Audience, Ahead: true})
	if err != nil || now.Revision != f.now.Revision {
		return err
	}
	original := *f
	original.rule, original.now = rule, now
	original.explainAt = func(at int64) *membership.Explanation { return g.replay(ctx, f.Inspection, now, at) }
	f.original = &original
	return g.addOriginal(ctx, f.original)
}

func (v verdict) answer(c *campaign, key membership.UserKey) Answer {
	text := say("{}.", v.text)
	return Answer{Destination: c.Name, Audience: c.Audience, Key: key, Code: v.code, Sentence: text.In(time.UTC), Parts: text, Detail: v.detail}
}
