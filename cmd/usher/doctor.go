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

func newDoctor(term *terminal) *cobra.Command {
	var flags connFlags
	var all, byNode bool
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose the NATS servers and the installation",
		Long: `Check the NATS servers and the installation, and suggest a fix for each problem.
The command is read-only.

  reachability   connection, credentials and certificate of each --nats server
  version        supported and matching server versions
  network        broken routes between servers, and their ping settings
  jetstream      JetStream, its limits and max_payload
  storage        limits of servers, account and logs; an embedded server's disk
  clock          clock skew between the servers and this machine
  permissions    publish and subscribe permissions, account isolation
  installation   settings fixed at installation
  mapping        subject mapping from events.* and traits.* to the logs
  streams        presence and settings of all streams
  replicas       replica count, lag and leader distribution
  shards         size and leader balance of the snapshot shards
  consumers      abandoned durable consumers
  members        node health, partition ownership, versions and alarms
  rejected       rejected messages and their reasons
  identity       placeholder ids, heavily linked ids and missed merges
  memory         the subjects that traffic will leave, and what keeps them
  expiry         snapshot shards whose expired users are overdue for deletion
  erasures       when the old copies of erased data leave the disk
  destinations   lag, failures, skips and dead letters, also of webhooks
  syncs          stored syncs that fail, are stale or skip rows
  history        conditions whose history does not cover their window
  definitions    the warnings of the stored definitions and resources
  events         misspelled names, shared ids, repeated orders, mixed currencies
  auth           whether HTTP look-ups need a credential

Use operator credentials (deploy/nats/users.conf). Checking servers other than
the connected one requires the usher.servers import, as in deploy/nats/.

Severities are ok, note, warning and error. Any error makes the exit code 1.`,
		Example: `  usher doctor
  usher doctor --nats nats://n1:4222,nats://n2:4222,nats://n3:4222 --user operator --password "$PASSWORD"
  usher doctor --json | jq '.findings[] | select(.severity == "error")'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			findings, err := findingsOf(cmd.Context(), &flags, byNode)
			if err != nil {
				return flags.withRemedy(err)
			}
			return reportFindings(term, findings, all)
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object")
	cmd.Flags().BoolVar(&all, "all", false, "list every finding, with its details, instead of summarizing similar ones")
	cmd.Flags().BoolVar(&byNode, "by-node", false, "run the checks on a node, with its permissions")
	return cmd
}

// doctorReport is the --json form of the findings.
type doctorReport struct {
	Errors   int           `json:"errors"`
	Warnings int           `json:"warnings"`
	Findings []bus.Finding `json:"findings"`
}

func reportFindings(term *terminal, findings []bus.Finding, all bool) error {
	a := doctorReport{Findings: findings}
	for _, f := range a.Findings {
		switch f.Severity {
		case bus.Failure:
			a.Errors++
		case bus.Warning:
			a.Warnings++
		}
	}
	if term.asJSON {
		if err := term.object(a); err != nil {
			return err
		}
	} else {
		printDoctorFindings(term, a.Findings, all)
		term.print("")
		term.print("%s, %s", count(a.Errors, "error"), count(a.Warnings, "warning"))
	}
	if a.Errors > 0 {
		return fmt.Errorf("doctor found %s", count(a.Errors, "error"))
	}
	return nil
}

func findingsOf(ctx context.Context, flags *connFlags, byNode bool) ([]bus.Finding, error) {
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
	return doctor.Examine(ctx, cfg, resourceKinds()), ctx.Err()
}

// similarMax is how many findings that differ only in their subject are printed without --all.
const similarMax = 3

// doctorIndent is the start of the column FOUND.
const doctorIndent = "                       "

// printDoctorFindings prints a table. Without all, consecutive findings of one check that share a remedy have it once,
// below the last of them.
func printDoctorFindings(term *terminal, findings []bus.Finding, all bool) {
	term.print("%-8s %-13s %s", "SEVERITY", "CHECK", "FOUND")
	for len(findings) > 0 {
		f := &findings[0]
		lines, covered := findingLines(f, f.Detail), 1
		if !all {
			lines, covered = summarizeFindings(findings)
		}
		findings = findings[covered:]
		term.print("%-8s %-13s %s", f.Severity, f.Check, lines[0])
		for _, line := range lines[1:] {
			term.print("%s%s", doctorIndent, line)
		}
		shared := !all && len(findings) > 0 && findings[0].Check == f.Check && findings[0].Remedy == f.Remedy
		if f.Remedy != "" && !shared {
			term.lines(doctorIndent + "-> " + strings.ReplaceAll(strings.TrimSpace(f.Remedy), "\n", "\n"+doctorIndent+"   "))
		}
	}
}

// summarizeFindings returns the lines of the first finding, and how many findings they cover.
func summarizeFindings(findings []bus.Finding) (lines []string, covered int) {
	if notes := leadingNotes(findings); len(notes) > 1 {
		return adviceLines(notes), len(notes)
	}
	if similar := doctor.CountSimilar(findings, 0); similar > similarMax {
		return findingLines(&findings[0], fmt.Sprintf("and %d similar findings: --all lists them", similar-1)), similar
	}
	return findingLines(&findings[0], ""), 1
}

// leadingNotes returns the first findings, as long as they are notes of one check with one remedy.
func leadingNotes(findings []bus.Finding) (notes []advice) {
	for _, f := range findings {
		if f.Severity != bus.Note || f.Check != findings[0].Check || f.Remedy != findings[0].Remedy {
			break
		}
		notes = append(notes, advice{about: f.About, text: f.Found})
	}
	return notes
}

// findingLines returns a finding's text, and then each further line in parentheses.
func findingLines(f *bus.Finding, more string) []string {
	text := f.Found
	if f.About != "" {
		text = f.About + ": " + text
	}
	lines := []string{text}
	for line := range strings.Lines(more) {
		lines = append(lines, "("+strings.TrimSpace(line)+")")
	}
	return lines
}
