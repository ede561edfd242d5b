package sizing

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// Describe says in one clause whom a keeper of a rule set keeps, for how long and why.
func Describe(k *rules.Keeper, set *rules.RuleSet) string {
	whom := "every anonymous visitor"
	if k.Who != "" {
		whom = "anonymous visitors " + k.Who
	}
	return fmt.Sprintf("%s keeps %s %s, because %s", k.Key, whom, describeStay(k, set), k.Why)
}

func describeStay(k *rules.Keeper, set *rules.RuleSet) string {
	switch {
	case k.Until != "":
		return "until " + k.Until
	case k.For > 0:
		return "for up to " + k.For.String()
	case set.ForgetAnonymous() > 0:
		return "for " + set.ForgetAnonymous().String()
	default:
		return "as long as known users"
	}
}

// Stay returns for how long a keeper of a rule set keeps a visitor at most, up to the [Horizon].
func Stay(k *rules.Keeper, set *rules.RuleSet) audience.Millis {
	switch {
	case k.For > 0:
		return min(k.For, Horizon)
	case k.Until == "" && set.ForgetAnonymous() > 0:
		return min(set.ForgetAnonymous(), Horizon)
	default:
		return Horizon
	}
}

// Covers reports whether one of the keepers, of k's definition, keeps the same visitors at least as long as k.
func Covers(keepers []rules.Keeper, k *rules.Keeper, set *rules.RuleSet) bool {
	return slices.ContainsFunc(keepers, func(other rules.Keeper) bool {
		sameVisitors := other.Who == "" || other.Who == k.Who
		return other.Key == k.Key && sameVisitors && Stay(&other, set) >= Stay(k, set)
	})
}

// Distinct returns the keepers without those that another one [Covers].
func Distinct(keepers []rules.Keeper, set *rules.RuleSet) (distinct []rules.Keeper) {
	for _, k := range keepers {
		if Covers(distinct, &k, set) {
			continue
		}
		distinct = slices.DeleteFunc(distinct, func(earlier rules.Keeper) bool { return Covers([]rules.Keeper{k}, &earlier, set) })
		distinct = append(distinct, k)
	}
	return distinct
}
