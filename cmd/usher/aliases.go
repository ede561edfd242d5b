package main

import (
	"slices"

	"github.com/spf13/pflag"
)

// addAliases gives some flags their conventional names. Both names set the same value,
// on the command line and from the environment.
func addAliases(flags *pflag.FlagSet) {
	for alias, name := range map[string]string{"retention": "keep", "session-timeout": "idle", "full": "again"} {
		original := flags.Lookup(name)
		if original == nil {
			continue
		}
		flags.AddFlag(&pflag.Flag{
			Name: alias, Usage: original.Usage, DefValue: original.DefValue, NoOptDefVal: original.NoOptDefVal,
			Value:       aliasValue{original.Value, flags, name},
			Annotations: map[string][]string{alternatives: append(slices.Clone(original.Annotations[alternatives]), name)},
		})
		original.Usage = "same as --" + alias
	}
}

// aliasValue sets another flag, and so marks that one as changed.
type aliasValue struct {
	pflag.Value
	flags *pflag.FlagSet
	name  string
}

func (v aliasValue) Set(text string) error {
	if err := v.Value.Set(text); err != nil {
		return err
	}
	return v.flags.Set(v.name, text)
}
