package main

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// sessionFlags hold the session and identity settings for offline runs. A live installation stores its own.
type visitFlags struct {
	idle       time.Duration
	noActivity []string
	linkCalls  bool

	forgetAnonymous retentionValue
}

const (
	idleUsage       = "inactivity that ends a session"
	linkCallsUsage  = "merge identities on every call that has both a userId and an anonymousId, not only on identify and alias"
	noActivityUsage = "`NAME` or pattern (\"Tab *\") of an event that does not keep a session open; repeatable"
)

func (v *visitFlags) addVisitFlags(f *pflag.FlagSet, when string) {
	f.DurationVar(&v.idle, "idle", 30*time.Minute, when+idleUsage)
	f.StringArrayVar(&v.noActivity, "no-activity", nil, when+noActivityUsage)
	f.BoolVar(&v.linkCalls, "link-calls", false, when+linkCallsUsage)
	f.Var(&v.forgetAnonymous, "forget-anonymous", when+forgetAnonymousUsage+" (default: off)")
}

func (v *visitFlags) visits() session.Config {
	return session.Config{Idle: audience.Millis(v.idle.Milliseconds()), NoActivity: v.noActivity, LinkCalls: v.linkCalls}
}

// configure returns the rule set with the settings that a revision has in a live installation.
func (v *visitFlags) configure(set *rules.RuleSet) *rules.RuleSet {
	return set.WithForgetAnonymous(audience.Millis(max(v.forgetAnonymous.duration.Milliseconds(), 0)))
}
