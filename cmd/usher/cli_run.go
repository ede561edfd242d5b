package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/cluster/node"
)

// run is the whole command, for main and for tests.
func run(ctx context.Context, args []string, term *terminal) int {
	root := newRoot(term)
	root.SetArgs(args)
	root.SetIn(term.in)
	root.SetOut(term.out)
	root.SetErr(term.err)
	called, err := root.ExecuteContextC(ctx)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	report(term, called, err)
	return exitCode(err)
}

// report prints an error. An interruption is not reported.
func report(term *terminal, called *cobra.Command, err error) {
	switch {
	case err == nil, errors.As(err, new(*interruption)):
		return
	case errors.As(err, new(*usageError)):
		term.say("usher: %v", err)
		term.say("  run `%s --help` for usage", called.CommandPath())
	default:
		term.say("usher: %v", err)
	}
}

func newRoot(term *terminal) *cobra.Command {
	root := &cobra.Command{
		Use:   "usher",
		Short: "Real-time audiences over NATS",
		Long: `Usher computes real-time audiences over NATS. <key> is a user's id.

  events.<key>                     publish a user's events here
  traits.<key>                     publish their traits, such as their plan
  audiences.<audience>.<key>       subscribe to transitions: entries and exits

  usher demo                       run a demo shop, with no set-up
  usher serve                      run a node with an embedded NATS server
  usher apply audiences/           create or update audiences
  usher watch                      print transitions

To message the members, apply a channel, which connects a vendor and says whom
it may reach, and a campaign: a destination that sends an audience's new
entries on that channel. 'usher destinations' tests and pauses campaigns.

Every flag has an environment variable: --sessions-max is USHER_SESSIONS_MAX.
--config FOLDER, or USHER_CONFIG, reads such variables from FOLDER/usher.env.
The command line takes precedence over that file, and both over the environment.

Exit codes: 0 ok, 1 failed, 2 usage or invalid definition, 3 difference found,
130 interrupted.`,
		Version:       versionLine(node.ThisBuild()),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          noCommand,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },

		CompletionOptions:          cobra.CompletionOptions{HiddenDefaultCmd: true},
		SuggestionsMinimumDistance: 2,
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if cmd == root { // an unknown command precedes the flag
			err = cmp.Or(noCommand(cmd, cmd.Flags().Args()), err)
		}
		return &usageError{err: err}
	})
	addConfigFlag(root, term)
	addCommands(root, term)
	root.SetHelpCommandGroupID(groupStart)
	addConnectionHelp(root)
	return root
}

const groupStart = "Get started"

// addCommands adds the commands in one group for each task, as the help lists them.
func addCommands(root *cobra.Command, term *terminal) {
	group := func(title string, constructors ...func(*terminal) *cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, construct := range constructors {
			cmd := construct(term)
			cmd.GroupID = title
			cmd.Args = asUsage(cmd.Args)
			addAliases(cmd.Flags())
			root.AddCommand(cmd)
		}
	}
	group(groupStart, newDemo, newServe, newVersion)
	group("Write and test definitions", newValidate, newTest, newSimulate, newSchema)
	group("Deploy definitions", newDiff, newApply, newGet, newVersions, newDelete)
	group("Bring data in", newGateway, newPublish, newForward, newReplay, newImport, newSync, newSyncs, newUpload, newPlaceholders)
	group("Use audiences", newMembers, newWatch, newLift, newDestinations, newSuppress)
	group("Look into users and events", newFind, newInspect, newTimeline, newExplain, newWhy, newEvents)
	group("Erase users", newForget, newErasures)
	group("Control access", newKeys, newTokens, newSecrets, newAccounts, newAuth, newAudit)
	group("Operate", newCluster, newStatus, newDoctor, newHealth, newCost, newBench, newBackup, newRestore, newFinalize, newReconcile)
	group("Older commands", newWebhooks, newMigrate)
}

// olderSpellings ends the root's help.
const olderSpellings = `
Older spellings, which still work:
  syncs           is now schedules
  versions        is now history
  erasures lift   is now erasures unblock
  --keep          is now --retention
  --idle          is now --session-timeout
  --again         is now --full`

// asUsage makes wrong arguments a usage error.
func asUsage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		if err == nil {
			return nil
		}
		if strings.Contains(err.Error(), "arg(s)") { // cobra's message does not say which arguments it wants
			return usagef("got %s, but expected: %s %s", count(len(args), "argument"), cmd.Parent().CommandPath(), cmd.Use)
		}
		return &usageError{err: err}
	}
}

// noCommand rejects an unknown command, and suggests the nearest one.
func noCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	err := fmt.Errorf("unknown command %q", args[0])
	if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
		err = fmt.Errorf("%w; did you mean %s?", err, strings.Join(near, " or "))
	}
	return &usageError{err: err}
}

func flagsFromEnvironment(cmd *cobra.Command, term *terminal) error {
	return flagsFrom(cmd, term, "the environment", term.env)
}

// flagsFrom sets each flag that is not yet set from USHER_<FLAG> in a source, unless one of its alternatives is set.
func flagsFrom(cmd *cobra.Command, term *terminal, source string, lookup func(string) (string, bool)) error {
	given := make(map[string]bool)
	cmd.Flags().Visit(func(f *pflag.Flag) { given[f.Name] = true })
	var failed error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		name := environmentName(f.Name)
		value, ok := lookup(name)
		if given[f.Name] || !ok || failed != nil {
			return
		}
		for _, other := range f.Annotations[alternatives] {
			if given[other] {
				term.say("ignoring %s from %s because --%s is set", name, source, other)
				return
			}
		}
		if err := cmd.Flags().Set(f.Name, value); err != nil {
			failed = usagef("%s=%q in %s: %w", name, value, source, err)
		}
		_ = cmd.Flags().SetAnnotation(f.Name, fromVariable, []string{source}) // the flag exists
	})
	return failed
}

// fromVariable is the annotation of a flag that a variable has set, and not the command line.
const fromVariable = "usher_from_variable"

// alternatives is the annotation that lists the flags which replace a flag.
const alternatives = "usher_alternatives"

// markAlternatives records that two sets of flags replace each other, for flagsFromEnvironment.
func markAlternatives(flags *pflag.FlagSet, some, others []string) {
	for _, side := range [][2][]string{{some, others}, {others, some}} {
		for _, name := range side[0] {
			all := slices.Concat(flags.Lookup(name).Annotations[alternatives], side[1])
			_ = flags.SetAnnotation(name, alternatives, all) // the flag exists
		}
	}
}

func environmentName(flag string) string {
	return "USHER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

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
