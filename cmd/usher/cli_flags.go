package main

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	forgetAnonymousUsage = "idle time after which an anonymous visitor expires, or off"
	forgetBlankUsage     = "if nothing that an anonymous visitor did matters to a rule, expire them"
	// forgetBlankOffline is the retention of blank visitors in an installation with the default --retention.
	forgetBlankOffline = audience.Millis((bus.KeepDefault + 48*time.Hour) / time.Millisecond)
)

// retentionValue is the value of --forget-anonymous.
type retentionValue struct {
	duration time.Duration // 0 if not given, negative for off
}

func (v *retentionValue) Type() string { return "duration" }

func (v *retentionValue) String() string {
	switch {
	case v.duration < 0:
		return "off"
	case v.duration == 0:
		return ""
	}
	return v.duration.String()
}

// Set refuses 0, which could mean never or at once.
func (v *retentionValue) Set(text string) error {
	if text == "off" {
		v.duration = -time.Second
		return nil
	}
	var d daysValue
	if err := d.Set(text); err != nil || time.Duration(d) < time.Millisecond {
		return errors.New("expected a positive duration, such as 720h or 30d, or off")
	}
	v.duration = time.Duration(d)
	return nil
}

// switchValue is a boolean that may also be written as on or off.
type switchValue bool

// switchVar is [pflag.FlagSet.BoolVar] for a [switchValue].
func switchVar(f *pflag.FlagSet, p *bool, name, usage string) {
	f.VarPF((*switchValue)(p), name, "", usage).NoOptDefVal = "true"
}

func (v *switchValue) Type() string     { return "bool" }
func (v *switchValue) IsBoolFlag() bool { return true }
func (v *switchValue) String() string   { return strconv.FormatBool(bool(*v)) }

func (v *switchValue) Set(text string) error {
	on, err := strconv.ParseBool(text)
	if err != nil && text != "on" && text != "off" {
		return errors.New("expected true, false, on or off")
	}
	*v = switchValue(on || text == "on")
	return nil
}

// daysValue is a duration that may also be written in days, as in a definition.
type daysValue time.Duration

// daysVar is [pflag.FlagSet.DurationVar] for a [daysValue].
func daysVar(f *pflag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	f.Var((*daysValue)(p), name, usage)
}

func (v *daysValue) Type() string { return "duration" }

func (v *daysValue) String() string {
	if *v == 0 {
		return "0" // for which the help shows no default
	}
	return time.Duration(*v).String()
}

func (v *daysValue) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil {
		millis, err := audience.ParseDuration(text)
		if err != nil {
			return errors.New("expected a duration, such as 90m, 72h or 30d")
		}
		d = time.Duration(millis) * time.Millisecond
	}
	*v = daysValue(d)
	return nil
}

// sessionFlags hold the session and identity settings for offline runs. A live installation stores its own.
type sessionFlags struct {
	idle       time.Duration
	noActivity []string
	linkCalls  bool

	forgetAnonymous retentionValue
	forgetBlank     bool
}

const (
	idleUsage       = "inactivity that ends a session"
	linkCallsUsage  = "merge identities on every call that has both a userId and an anonymousId, not only on identify and alias"
	noActivityUsage = "`NAME` or pattern (\"Tab *\") of an event that does not keep a session open; repeatable"
)

func (v *sessionFlags) addSessionFlags(f *pflag.FlagSet, when string) {
	f.DurationVar(&v.idle, "idle", 30*time.Minute, when+idleUsage)
	f.StringArrayVar(&v.noActivity, "no-activity", nil, when+noActivityUsage)
	f.BoolVar(&v.linkCalls, "link-calls", false, when+linkCallsUsage)
	f.Var(&v.forgetAnonymous, "forget-anonymous", when+forgetAnonymousUsage+" (default: off)")
	switchVar(f, &v.forgetBlank, "forget-blank", when+forgetBlankUsage+" after "+forgetBlankOffline.String())
}

func (v *sessionFlags) sessionConfig() session.Config {
	return session.Config{Idle: audience.Millis(v.idle.Milliseconds()), NoActivity: v.noActivity, LinkCalls: v.linkCalls}
}

// configure returns the rule set with the settings that a revision has in a live installation.
func (v *sessionFlags) configure(set *rules.RuleSet) *rules.RuleSet {
	if v.forgetBlank {
		set = set.WithForgetBlank(forgetBlankOffline)
	}
	return set.WithForgetAnonymous(audience.Millis(max(v.forgetAnonymous.duration.Milliseconds(), 0)))
}

// sizeValue is a number of bytes. Its units are powers of 1,024, as in a NATS server's configuration.
type sizeValue int64

func (v *sizeValue) Type() string { return "size" }

func (v *sizeValue) String() string {
	if *v == 0 {
		return "0" // for which the help shows no default
	}
	return fmt.Sprintf("%dMB", *v>>20)
}

func (v *sizeValue) Set(text string) error {
	m := regexp.MustCompile(`^(\d{1,6}) ?([MGT])I?B$`).FindStringSubmatch(strings.ToUpper(text))
	if len(m) == 0 || strings.Trim(m[1], "0") == "" {
		return errors.New("expected a whole number of MB, GB or TB, such as 10GB")
	}
	n, err := strconv.ParseInt(m[1], 10, 64)
	*v = sizeValue(n << (20 + 10*strings.Index("MGT", m[2])))
	return err
}
