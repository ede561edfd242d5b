package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/cluster/node"
)

// run is the whole command, for main and for tests.
func run(ctx context.Context, args []string, con *console) int {
	root := newRoot(con)
	root.SetArgs(args)
	root.SetIn(con.in)
	root.SetOut(con.out)
	root.SetErr(con.err)
	called, err := root.ExecuteContextC(ctx)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	report(con, called, err)
	return exitCode(err)
}

// report prints an error. An interruption is not reported.
func report(con *console, called *cobra.Command, err error) {
	var stopped *interruption
	var usage *usageError
	switch {
	case err == nil, errors.As(err, &stopped):
		return
	case errors.As(err, &usage):
		con.say("usher: %v", err)
		con.say("  run `%s --help` for usage", called.CommandPath())
	default:
		con.say("usher: %v", err)
	}
}

func newRoot(con *console) *cobra.Command {
	root := &cobra.Command{
		Use:   "usher",
		Short: "Real-time audiences over NATS",
		Long: `Usher computes real-time audiences. It reads events from NATS subjects and
publishes a transition whenever a user enters or exits an audience.

  usher demo                       run a demo shop, with no set-up
  usher serve                      run a node with an embedded NATS server
  usher apply audiences/           create or update audiences
  usher watch                      print transitions

Every flag has an environment variable: --sessions-max is USHER_SESSIONS_MAX.
The command line takes precedence.

Exit codes: 0 ok, 1 failed, 2 usage or invalid definition, 3 difference found,
130 interrupted.`,
		Version:       versionLine(node.ThisBuild()),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          noCommand,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return flagsFromEnvironment(cmd, con)
		},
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
	root.AddGroup(
		&cobra.Group{ID: groupRun, Title: "Run:"},
		&cobra.Group{ID: groupDefine, Title: "Define audiences:"},
		&cobra.Group{ID: groupData, Title: "Send and inspect data:"},
	)
	root.AddCommand(commands(con)...)
	root.SetHelpCommandGroupID(groupRun)
	return root
}

// The groups of the help text.
const (
	groupRun    = "run"
	groupDefine = "define"
	groupData   = "data"
)

func commands(con *console) []*cobra.Command {
	grouped := map[string][]*cobra.Command{
		groupRun: {
			newDemo(con), newServe(con), newGateway(con), newKeys(con), newPlaceholders(con), newAccounts(con), newTokens(con), newAuth(con), newAudit(con), newDestinations(con), newSyncs(con), newWebhooks(con), newStatus(con), newDoctor(con),
			newReconcile(con), newBackup(con), newRestore(con), newMigrate(con), newBench(con), newVersion(con),
		},
		groupDefine: {
			newApply(con), newGet(con), newVersions(con), newDelete(con), newValidate(con), newTest(con), newSimulate(con), newCost(con), newSchema(con),
		},
		groupData: {
			newWatch(con), newEvents(con), newPublish(con), newSync(con), newImport(con), newReplay(con),
			newMembers(con), newLift(con), newInspect(con), newTimeline(con), newExplain(con), newForget(con), newErasures(con),
		},
	}
	var all []*cobra.Command
	for _, group := range []string{groupRun, groupDefine, groupData} {
		for _, cmd := range grouped[group] {
			cmd.GroupID = group
			cmd.Args = asUsage(cmd.Args)
			addAliases(cmd.Flags())
			all = append(all, cmd)
		}
	}
	return all
}

// asUsage makes wrong arguments a usage error.
func asUsage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return &usageError{err: err}
		}
		return nil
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

// flagsFromEnvironment sets each flag that was not given from USHER_<FLAG>, unless one of its alternatives
// was given.
func flagsFromEnvironment(cmd *cobra.Command, con *console) error {
	given := make(map[string]bool)
	cmd.Flags().Visit(func(f *pflag.Flag) { given[f.Name] = true })
	var failed error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		name := environmentName(f.Name)
		value, ok := con.env(name)
		if given[f.Name] || !ok || failed != nil {
			return
		}
		for _, other := range f.Annotations[alternatives] {
			if given[other] {
				con.say("ignoring %s from the environment because --%s is set", name, other)
				return
			}
		}
		if err := cmd.Flags().Set(f.Name, value); err != nil {
			failed = usagef("%s=%q in the environment: %w", name, value, err)
		}
	})
	return failed
}

// alternatives is the annotation that lists the flags which replace a flag.
const alternatives = "usher_alternatives"

// markAlternatives records that two sets of flags replace each other, for flagsFromEnvironment.
func instead(flags *pflag.FlagSet, some, others []string) {
	for _, side := range [][2][]string{{some, others}, {others, some}} {
		for _, name := range side[0] {
			f := flags.Lookup(name)
			if f.Annotations == nil {
				f.Annotations = make(map[string][]string)
			}
			f.Annotations[alternatives] = append(f.Annotations[alternatives], side[1]...)
		}
	}
}

func environmentName(flag string) string {
	return "USHER_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}
