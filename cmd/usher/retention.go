package main

import (
	"errors"
	"time"

	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/rules/audience"
)

const forgetAnonymousUsage = "idle time after which an anonymous visitor expires, or off"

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
