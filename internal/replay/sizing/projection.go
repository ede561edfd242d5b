package sizing

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Config describes the installation of a [Projection].
type Config struct {
	Rules   *rules.RuleSet // with the retentions
	Session session.Config
	Keep    time.Duration // the retention of the logs
	Now     time.Time
	// ExitRetention returns how long an audience's record stays after a visitor's exit.
	ExitRetention func(membership.AudienceKey) audience.Millis
}

// Projection estimates the steady state of the last day's traffic from a sample of the stored snapshots.
//
// Every visitor who was first seen in that day still has a snapshot, so the sample shows how many arrive, and
// following them shows how long each stays. Known users, entities and regular visitors count at their present
// number: a bulk load would look like their daily growth.
type Projection struct {
	// Sampled counts the snapshots, Unread those that could not be decoded, and New those of new visitors.
	Sampled, Unread, New int
	// PerDay is the number of new visitors, and Earliest is when the first of any sampled visitors was seen.
	PerDay   float64
	Earliest int64
	// Snapshots and Records are the subjects of the steady state.
	Snapshots, Records float64

	cfg      Config
	follower *Follower
	causes   map[causeID]*Cause
}

// Cause is a reason for many subjects.
type Cause struct {
	// Keeper keeps the snapshots. If it is nil, the subjects are the membership records of Audience or, without
	// one, the snapshots of ids that were merged into a user.
	Keeper   *rules.Keeper
	Audience membership.AudienceKey
	// PerDay is how many of the new visitors it concerns, and Subjects what they leave. Causes can overlap.
	PerDay, Subjects float64
}

type causeID struct {
	keeper   *rules.Keeper
	audience membership.AudienceKey
}

// NewProjection returns a projection without snapshots.
func NewProjection(cfg Config) *Projection {
	short := ShortRetention(cfg.Rules, cfg.Keep)
	return &Projection{
		Earliest: membership.Never, cfg: cfg, causes: make(map[causeID]*Cause),
		follower: NewFollower(cfg.Session, short, cfg.Rules.Keepers(short, cfg.Session.Idle)),
	}
}

// Add counts a sampled snapshot, which stands for weight of them.
func (p *Projection) Add(key membership.UserKey, data []byte, weight float64) {
	p.Sampled++
	if err := p.add(key, data, weight); err != nil {
		p.Unread++
		p.Snapshots += weight
	}
}

func (p *Projection) add(key membership.UserKey, data []byte, weight float64) error {
	stored, err := partition.DecodeSnapshot(data)
	if err != nil {
		return err
	}
	user, err := session.DecodeUnaffected(key, stored.State, p.cfg.Rules, p.cfg.Session)
	if err != nil {
		return err
	}
	seen := arrival(user)
	if seen == 0 {
		p.Snapshots += weight
		for _, r := range stored.Registers {
			if r.Sequence != 0 {
				p.Records += weight
			}
		}
		return nil
	}
	p.Earliest = min(p.Earliest, seen)
	if seen <= p.cfg.Now.UnixMilli()-int64(Day) {
		return nil
	}
	merged := user.SignedInAs() != ""
	future, err := p.follower.Follow(user, stored.Registers)
	if err != nil {
		return err
	}
	p.addVisitor(&future, seen, merged, weight)
	return nil
}

// arrival returns when a visitor was first seen or, since a merge takes their sessions, first merged. It is 0 for
// the keys that count at their present number.
func arrival(user *session.Session) int64 {
	if !IsVisitor(user) {
		return 0
	}
	if links, _ := user.Links(); len(links) > 0 {
		return links[0].At
	}
	return min(user.FirstSeen(), user.LastRenewal()) // a sender's clock can be ahead
}

func (p *Projection) addVisitor(future *Future, seen int64, merged bool, weight float64) {
	p.New++
	p.PerDay += weight
	snapshots := Subjects(weight, audience.Millis(future.Expires-seen))
	p.Snapshots += snapshots
	if merged {
		p.blame(causeID{}, weight, snapshots)
	} else {
		for _, k := range future.KeptBy {
			own := Subjects(weight, Stay(k, p.cfg.Rules)) // another keeper may hold the visitor for longer
			p.blame(causeID{keeper: k}, weight, min(own, snapshots))
		}
	}
	for _, r := range future.Records {
		stay := Horizon
		if r.Exit != membership.Never {
			stay = max(audience.Millis(r.Exit-seen), 0) + p.cfg.ExitRetention(r.Audience)
		}
		records := Subjects(weight, stay)
		p.Records += records
		p.blame(causeID{audience: r.Audience}, weight, records)
	}
}

func (p *Projection) blame(id causeID, perDay, subjects float64) {
	c := p.causes[id]
	if c == nil {
		c = &Cause{Keeper: id.keeper, Audience: id.audience}
		p.causes[id] = c
	}
	c.PerDay += perDay
	c.Subjects += subjects
}

// causeShareMin is the share of all subjects from which a cause is worth naming.
const causeShareMin = 0.1

// Causes returns the causes of many subjects, the largest first. It has at most one keeper of each definition.
func (p *Projection) Causes() (causes []Cause) {
	order := func(a, b *Cause) int {
		return cmp.Or(cmp.Compare(b.Subjects, a.Subjects), cmp.Compare(a.sortKey(), b.sortKey()))
	}
	for _, c := range slices.SortedFunc(maps.Values(p.causes), order) {
		named := func(other Cause) bool {
			return c.Keeper != nil && other.Keeper != nil && other.Keeper.Key == c.Keeper.Key
		}
		if c.Subjects >= causeShareMin*(p.Snapshots+p.Records) && !slices.ContainsFunc(causes, named) {
			causes = append(causes, *c)
		}
	}
	return causes
}

func (c *Cause) sortKey() string {
	if c.Keeper != nil {
		return string(c.Keeper.Key) + " " + c.Keeper.Why
	}
	return string(c.Audience)
}
