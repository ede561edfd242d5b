package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/report/doctor"
)

func newDoctor(con *console) *cobra.Command {
	var flags access
	var output doctorOutput
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose the NATS servers and the installation",
		Long: `Check the NATS servers and the installation, and suggest a fix for each problem.
The command is read-only.

  reachability   connection and credentials of every server in --nats
  version        supported and matching server versions
  jetstream      JetStream, its limits and max_payload
  storage        free space of disks, the account and the logs
  clock          clock skew between the servers and this machine
  permissions    publish and subscribe permissions, account isolation
  installation   settings fixed at installation
  mapping        subject mapping from events.* and traits.* to the logs
  streams        presence and settings of all streams
  replicas       replica count, lag and leader distribution
  consumers      abandoned durable consumers
  members        node health, partition ownership, versions and alarms
  rejected       rejected messages and their reasons
  identity       placeholder ids, heavily linked ids and missed merges
  destinations   lag, failures, skips and dead letters, also of webhooks
  history        conditions whose history does not cover their window
  auth           whether HTTP look-ups need a credential

Use operator credentials (deploy/nats/users.conf). Checking servers other than
the connected one requires the usher.servers import, as in deploy/nats/.

Severities are ok, note, warning and error. Any error makes the exit code 1.`,
		Example: `  usher doctor
  usher doctor --nats nats://n1:4222,nats://n2:4222,nats://n3:4222 --user operator --password "$PASSWORD"
  usher doctor --json | jq '.findings[] | select(.severity == "error")'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.explain(examine(cmd.Context(), con, &flags, output))
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().BoolVar(&output.json, "json", false, "print a JSON object")
	cmd.Flags().BoolVar(&output.all, "all", false, "list every finding instead of summarizing similar ones")
	cmd.Flags().BoolVar(&output.byNode, "by-node", false, "run the checks on a node, with its permissions")
	return cmd
}

// doctorOutput says whose findings are printed, and how.
type doctorOutput struct{ json, all, byNode bool }

// doctorAnswer is what --json prints.
type doctorAnswer struct {
	Errors   int           `json:"errors"`
	Warnings int           `json:"warnings"`
	Findings []bus.Finding `json:"findings"`
}

func examine(ctx context.Context, con *console, flags *access, output doctorOutput) error {
	findings, err := findingsOf(ctx, flags, output.byNode)
	if err != nil {
		return err
	}
	a := doctorAnswer{Findings: findings}
	for _, f := range a.Findings {
		switch f.Severity {
		case bus.Failure:
			a.Errors++
		case bus.Warning:
			a.Warnings++
		}
	}
	if output.json {
		if err := con.object(a); err != nil {
			return err
		}
	} else {
		printExamination(con, a.Findings, output)
		con.print("")
		con.print("%s, %s", count(a.Errors, "error"), count(a.Warnings, "warning"))
	}
	if a.Errors > 0 {
		return fmt.Errorf("doctor found %s", count(a.Errors, "error"))
	}
	return nil
}

func findingsOf(ctx context.Context, flags *access, byNode bool) ([]bus.Finding, error) {
	if byNode {
		nc, err := flags.conn()
		if err != nil {
			return nil, err
		}
		defer nc.Close()
		found, err := node.Doctor(ctx, nc)
		if err != nil {
			return nil, err
		}
		return found.Findings, nil
	}
	cfg, err := flags.busConfig()
	if err != nil {
		return nil, err
	}
	return doctor.Examine(ctx, cfg), ctx.Err()
}

// alikeMax is how many findings that differ only in what they are about are
// printed, unless all are wanted.
const alikeMax = 3

func printExamination(con *console, findings []bus.Finding, output doctorOutput) {
	con.print("%-8s %-13s %s", "SEVERITY", "CHECK", "FOUND")
	for i := 0; i < len(findings); i++ {
		f := &findings[i]
		alike := doctor.CountSimilar(findings, i)
		if alike > alikeMax && !output.all {
			printOne(con, f, fmt.Sprintf("and %d similar findings: --all lists them", alike-1))
			i += alike - 1
			continue
		}
		printOne(con, f, "")
	}
}

func printOne(con *console, f *bus.Finding, more string) {
	const indent = "                       "
	text := f.Found
	if f.About != "" {
		text = f.About + ": " + text
	}
	con.print("%-8s %-13s %s", f.Severity, f.Check, text)
	if more != "" {
		con.print("%s(%s)", indent, more)
	}
	if f.Remedy != "" {
		con.lines(indent + "-> " + strings.ReplaceAll(strings.TrimSpace(f.Remedy), "\n", "\n"+indent+"   "))
	}
}
