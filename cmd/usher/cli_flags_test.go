package main

import (
	"testing"
	"time"

	"github.com/spf13/pflag"
)

func TestDurationsInDays(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"40d": 960 * time.Hour, "1d12h": 36 * time.Hour, "1.5h": 90 * time.Minute, "40": 0, "9999999d": 0,
	} {
		var got time.Duration
		f := pflag.NewFlagSet("", pflag.ContinueOnError)
		daysVar(f, &got, "keep", 0, "")
		if err := f.Set("keep", text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: %v, %v; want %v", text, got, err, want)
		}
	}
}
