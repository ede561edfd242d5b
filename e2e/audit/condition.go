package audit

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// truth evaluates a condition at now, from the user's whole history.
func (k *keyAudit) truth(c audience.Condition) bool {
	if per := audience.PerOf(c); per != nil {
		return len(k.groups(c)) >= per.Groups
	}
	switch c := c.(type) {
	case *audience.Group:
		return k.group(c)
	case *audience.Not:
		return !k.truth(c.Of)
	case *audience.AtLeast:
		return k.countTrue(c.Of) >= c.N
	case *audience.Count:
		n := len(k.counted(c, &c.Match, c.Within, c.Since))
		return holds(float64(n), &audience.Comparison{Operators: c.Count}, k.now)
	case *audience.Aggregate:
		v := aggregate(c, k.counted(c, &c.Match, c.Within, c.Since))
		return holds(v, &audience.Comparison{Operators: c.Operators, IgnoreCase: c.IgnoreCase}, k.now)
	case *audience.Sequence:
		return k.sequence(c)
	case *audience.Trait:
		return holds(k.trait(c.Path), k.zoned(&c.Comparison), k.now)
	case *audience.Changed:
		return k.changed(c)
	case *audience.SessionProperty:
		open := k.openSession(k.now)
		return open != nil && holds(k.property(open, c.Path, k.now), &c.Comparison, k.now)
	case *audience.ContextProperty:
		return len(k.events) > 0 && holds(k.latestContext(c), k.zoned(&c.Comparison), k.now)
	case *audience.AttributeRef:
		return holds(k.attribute(c.Path), k.zoned(&c.Comparison), k.comparedAt(c))
	case *audience.Formula:
		return holds(k.yield(&c.Value, readsAll), &audience.Comparison{Operators: []audience.Operator{{Op: audience.OpEq, Operand: true}}}, k.now)
	case *audience.ModelRows:
		return len(k.matchingCurrentRows(c, readsAll)) > 0
	case *audience.Membership:
		return k.audiences[c.Audience].isMember() != c.NotMember
	case *audience.Held:
		return k.held(c)
	case *audience.TimeOfDay:
		return timeOfDay(c, k.now, k.location(c.TimeZone()))
	case *audience.Bucket:
		return inBucket(c, k.key)
	case *audience.User:
		return k.isUser() == c.Known
	}
	panic(fmt.Sprintf("audit: unknown condition %T", c))
}

// isUser reports whether a message has named the key as its userId.
func (k *keyAudit) isUser() bool { return k.userID == string(k.key) }

// testsUser reports whether any audience has a user condition.
func (r *ruleSet) testsUser() bool {
	for _, c := range r.distinct {
		if _, is := c.(*audience.User); is {
			return true
		}
	}
	return false
}

// countTrue evaluates every member, without short-circuiting, because held counts from the evaluation that
// first found its condition true.
func (k *keyAudit) countTrue(cs []audience.Condition) int {
	n := 0
	for _, c := range cs {
		if k.truth(c) {
			n++
		}
	}
	return n
}

func (k *keyAudit) group(g *audience.Group) bool {
	n := k.countTrue(g.Of)
	switch g.Kind {
	case audience.All:
		return n == len(g.Of)
	case audience.Any:
		return n > 0
	default:
		return n == 0
	}
}

// holding is the state of a held condition whose inner condition is true.
type holding struct {
	since  int64
	met    bool // the latest result
	marked bool // see lifecycle
}

// held tracks since when its condition is true, from evaluation to evaluation.
func (k *keyAudit) held(c *audience.Held) bool {
	id, inner := k.rules.identity[c], k.truth(c.Of)
	h, was := k.holdings[id]
	if inner != was {
		h.since, h.marked = k.now, k.readsScheduled(c.Of)
	}
	met := inner && k.now-h.since >= int64(c.For)
	if met != h.met && h.marked {
		k.scheduled[id] = true
	}
	if inner {
		k.holdings[id] = holding{since: h.since, met: met, marked: h.marked && !met}
	} else {
		delete(k.holdings, id)
	}
	return met
}

// latestContext returns a value from the latest event's context. It is missing if the event arrived when no
// definition read that path, and no backfill has read it since.
func (k *keyAudit) latestContext(c *audience.ContextProperty) any {
	latest := k.events[len(k.events)-1]
	path := k.rules.contextKey(c)
	if latest.revision >= k.rules.read[path] {
		return latest.field("context." + c.Path)
	}
	if replayed := k.replayed[path]; replayed != nil && replayed.compare(latest) == 0 {
		return replayed.field("context." + c.Path)
	}
	return missing
}

func timeOfDay(c *audience.TimeOfDay, now int64, where *time.Location) bool {
	t := time.UnixMilli(now).In(where)
	day := strings.ToLower(t.Weekday().String()[:3])
	if len(c.Weekdays) > 0 && !slices.Contains(c.Weekdays, day) {
		return false
	}
	return holds(float64(t.Hour()), &audience.Comparison{Operators: c.Hour}, now)
}

// inBucket hashes salt, a slash and the key as sent by 64-bit FNV-1a.
func inBucket(c *audience.Bucket, key membership.UserKey) bool {
	hash := uint64(14695981039346656037)
	for _, b := range []byte(c.Salt + "/" + string(key)) {
		hash = (hash ^ uint64(b)) * 1099511628211
	}
	return hash%10_000 < uint64(math.Round(c.Percent*100))
}
