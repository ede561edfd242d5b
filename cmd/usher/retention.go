package main

import (
	"errors"
	"time"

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
	d, err := time.ParseDuration(text)
	if days, invalid := audience.ParseDuration(text); err != nil && invalid == nil {
		d, err = time.Duration(days)*time.Millisecond, nil
	}
	if err != nil || d < time.Millisecond {
		return errors.New("expected a positive duration, such as 720h or 30d, or off")
	}
	v.duration = d
	return nil
}
