package main

import (
	"path"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// helpWidth is the width of a terminal.
const helpWidth = 80

// flagGroup is a section of a command's help. A flag belongs to the first group that names it.
type flagGroup struct {
	title string
	names string // or patterns, separated by spaces
}

func serveFlagGroups() []flagGroup {
	return []flagGroup{
		{"Flags", "nats listen data audiences http gateway retention help"},
		{"Definitions", "prune keep-campaigns"},
		{"Sessions and identity", "session-timeout no-activity change-no-activity link-calls"},
		{"Expiry", "forget-*"},
		{"Storage and memory", "sync max-storage local-copy sessions-max index-memory recreate"},
		{"Cluster", "name installation partitions replicas lease wait drain-timeout"},
		{"NATS credentials and TLS", "token user password creds tls-* *-password open"},
		{"Gateway", "gateway-*"},
		{"Console access and single sign-on", "require-auth oidc-issuer oidc-c* oidc-*"},
		{"Destinations and syncs", "secrets-key-file destination-* sync-*"},
		{"Logs, traces and profiles", "verbose log-format otlp-* pprof"},
		{"Older spellings", "keep idle"},
		{"Other flags", "*"},
	}
}

// serveUsage prints the flags that a first start needs, and then the others by topic.
func serveUsage(cmd *cobra.Command) error {
	cmd.Printf("Usage:\n  %s\n\nExamples:\n%s\n", cmd.UseLine(), cmd.Example)
	shown := make(map[string]bool)
	for _, group := range serveFlagGroups() {
		section := new(pflag.FlagSet) // it keeps their order
		for pattern := range strings.FieldsSeq(group.names) {
			cmd.Flags().VisitAll(func(f *pflag.Flag) {
				matches, _ := path.Match(pattern, f.Name) // the patterns are valid
				if matches && !shown[f.Name] {
					shown[f.Name] = true
					section.AddFlag(f)
				}
			})
		}
		if section.HasAvailableFlags() {
			cmd.Printf("\n%s:\n%s", group.title, section.FlagUsagesWrapped(helpWidth))
		}
	}
	cmd.Println("\nTo connect other commands to the node, see \"usher help connection\".")
	return nil
}
