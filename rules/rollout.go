package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Rollouts returns the audiences whose members follow from their keys alone: they are active, their rule has only
// buckets, and no schedule, wait, limit, session or holdout decides an entry. definitions is a whole revision.
func Rollouts(definitions []*audience.Definition) (rollouts []*audience.Definition) {
	for _, d := range definitions {
		if d.When == nil || d.Status != audience.Active || !onlyBuckets(d.When) {
			continue
		}
		waits := d.HoldFor > 0 || d.Cooldown > 0 || d.Schedule != nil || d.EnterDuring != nil
		capped := slices.ContainsFunc(definitions, func(other *audience.Definition) bool { return other.Cap.Index(d.Audience) >= 0 })
		limited := capped || d.MaxEntries != nil
		if !waits && !limited && d.OnSessionEnd == audience.KeepOnSessionEnd && d.Holdout == nil {
			rollouts = append(rollouts, d)
		}
	}
	return rollouts
}

func onlyBuckets(c audience.Condition) bool {
	switch c.(type) {
	case *audience.Bucket, *audience.Group, *audience.AtLeast, *audience.Not:
		return !slices.ContainsFunc(c.Inner(), func(inner audience.Condition) bool { return !onlyBuckets(inner) })
	}
	return false
}

// InRollout returns the result for a key of the rule of one of the [Rollouts].
func InRollout(rule audience.Condition, key membership.UserKey) bool {
	matched := 0
	for _, inner := range rule.Inner() {
		if InRollout(inner, key) {
			matched++
		}
	}
	switch c := rule.(type) {
	case *audience.Bucket:
		return newBucketLeaf(c).has(key)
	case *audience.AtLeast:
		return matched >= c.N
	case *audience.Not:
		return matched == 0
	case *audience.Group:
		switch c.Kind {
		case audience.All:
			return matched == len(c.Of)
		case audience.Any:
			return matched > 0
		}
		return matched == 0
	}
	return false
}
