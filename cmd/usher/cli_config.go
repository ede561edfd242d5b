package main

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/internal/ops/clusterdir"
)

// addConfigFlag adds --config to every command. The root's help describes it once.
func addConfigFlag(root *cobra.Command, term *terminal) {
	path := root.PersistentFlags().String("config", "", "folder or file with settings")
	root.PersistentFlags().Lookup("config").Hidden = true
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if !cmd.Flags().Changed("config") {
			*path, _ = term.env("USHER_CONFIG")
		} else if *path == "" { // probably an unset variable, and the default server would be the wrong one
			return usagef("--config is empty: expected a folder that has %s", clusterdir.SettingsFile)
		}
		if *path != "" {
			if err := flagsFromConfig(cmd, term, *path); err != nil {
				return err
			}
		}
		return flagsFromEnvironment(cmd, term)
	}
}

// flagsFromConfig sets the flags that were not given from a settings file. Its other variables, such as the
// secrets of destinations, are added to the command's environment.
func flagsFromConfig(cmd *cobra.Command, term *terminal, path string) error {
	settings, err := clusterdir.ReadSettings(path)
	if err != nil {
		return usagef("read the settings: %w", err)
	}
	warnOfUnknownSettings(cmd.Root(), term, settings)
	variables := settings.Values
	flags := make(map[string]string)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		name := environmentName(f.Name)
		value, ok := variables[name]
		if !ok {
			return
		}
		if isPath(f, value) {
			value = settings.Resolve(value)
		}
		flags[name] = value
		delete(variables, name)
	})
	fromFile := func(name string) (string, bool) {
		value, ok := flags[name]
		return value, ok
	}
	if err := flagsFrom(cmd, term, settings.Path, fromFile); err != nil {
		return err
	}
	environment := term.env
	term.env = func(name string) (string, bool) {
		if value, ok := variables[name]; ok {
			return value, true
		}
		return environment(name)
	}
	warnOfExpiry(term, flags["USHER_TLS_CERT"])
	return nil
}

// warnOfUnknownSettings finds mistyped names. One file serves many commands, so a flag of any command is known.
func warnOfUnknownSettings(root *cobra.Command, term *terminal, settings clusterdir.Settings) {
	known := map[string]bool{"USHER_SECRETS_KEY": true, apiTokenVariable: true, oidcSecretVariable: true}
	walkCommands(root, func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) { known[environmentName(f.Name)] = true })
	})
	for _, name := range slices.Sorted(maps.Keys(settings.Values)) {
		if strings.HasPrefix(strings.ToUpper(name), "USHER_") && !known[name] {
			term.say("warning: %s in %s is not the variable of any flag", name, settings.Path)
		}
	}
}

func walkCommands(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		walkCommands(sub, visit)
	}
}

// isPath reports whether a flag's value names a file or a directory.
func isPath(f *pflag.Flag, value string) bool {
	placeholder, _ := pflag.UnquoteUsage(f)
	return slices.Contains([]string{"FILE", "DIR"}, placeholder) && !slices.Contains([]string{"", "-", "off"}, value)
}

// expiryNotice is how long before a certificate expires every command warns of it.
const expiryNotice = 60 * 24 * time.Hour

func warnOfExpiry(term *terminal, certificate string) {
	expires, err := clusterdir.Expiry(certificate)
	if err != nil || time.Until(expires) > expiryNotice { // connecting reports an unreadable one
		return
	}
	term.say("warning: %s is valid only until %s; see `usher cluster renew --help`", certificate, expires.Format(time.DateOnly))
}
