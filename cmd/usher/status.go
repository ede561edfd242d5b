package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/report/models"
)

func newStatus(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of nodes and partitions",
		Long: `Show the nodes and, for each partition, its owner, state, lag, cached users and
active revision, with the progress of any backfill or upgrade. Counters start
when a node joins, and exclude nodes that have left or do not respond.`,
		Example: `  usher status
  usher status --json | jq .total.lag`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object")
	return natsCommand(cmd, func(ctx context.Context, nc *nats.Conn, _ []string) error {
		s, err := node.Status(ctx, nc)
		if err != nil {
			return err
		}
		s.Destinations = destination.WithWebhookNames(ctx, nc, s.Destinations)
		consumers := listConsumers(ctx, term, nc, s.DurableConsumers)
		loaded := listModels(ctx, term, nc, s.Syncs)
		if term.asJSON {
			return term.object(struct {
				*node.ClusterStatus
				Consumers []destination.Consumer `json:"consumers,omitempty"`
				Models    []models.Status        `json:"models,omitempty"`
			}{s, consumers, loaded})
		}
		printCluster(term, s)
		printDestinationStatus(term, s.Destinations)
		printConsumerStatus(term, consumers)
		printSyncStatus(term, s.Syncs)
		printModels(term, loaded)
		return nil
	})
}

func printCluster(term *terminal, s *node.ClusterStatus) {
	state := "ready"
	if !s.Ready {
		state = "not ready"
	}
	term.print("%s: %s, %s, usher %s", count(len(s.Members), "node"), state, count(len(s.Partitions), "partition"), s.Version)
	if notice := levelNotice(s); notice != "" {
		term.print("%s", notice)
	}
	t := s.Total
	cached := count(t.Sessions, "user")
	if t.Copies > 0 {
		cached = fmt.Sprintf("%d users and entities", t.Sessions)
	}
	term.print("since the nodes joined: %s read, %s, %d rejected, %s dropped; now %s in memory, lag %d",
		count(t.Messages, "message"), count(t.Transitions, "transition"), t.Rejected, count(t.Duplicates, "duplicate"), cached, t.Lag)
	if t.Copies+t.Uncopied > 0 {
		term.print("copies of events for entities: %d received, %d not made for lack of an id", t.Copies, t.Uncopied)
	}
	if l := s.Latency; l != nil {
		term.print("event-to-transition latency over the last %v: p50 %s ms, p99 %s ms", time.Duration(l.Over)*time.Second, twoDigits(l.P50), twoDigits(l.P99))
	}
	if l := s.Lateness; l != nil {
		term.print("deadline-to-transition latency: p50 %s ms, p99 %s ms", twoDigits(l.P50), twoDigits(l.P99))
	}
	if t.ErasedEvents+t.ErasedTraits > 0 {
		term.print("dropped for erased users: %s, %s", count(t.ErasedEvents, "event"), count(t.ErasedTraits, "trait update"))
	}
	if len(s.RejectedBy) > 0 {
		term.print("rejected: %s (stored in the stream REJECTED; usher doctor shows the latest)", formatRejections(s.RejectedBy))
	}
	if h := s.LastHandOver; h != nil {
		term.print("last ownership change: partition %d to %s %s (%s)", h.Partition, h.To, instant(h.At), h.Cause)
	}
	for _, kind := range slices.Sorted(maps.Keys(s.Alarms)) {
		term.print("ALARM %s: %d (see docs/reference/alerts.md#%[1]s and the nodes' logs)", kind, s.Alarms[kind])
	}
	if s.LiveRevision > 0 {
		term.print("%s", formatRevisions(s))
	}
	if s.Change != nil {
		term.print("%s", formatChange(s.Change))
	}
	printStuck(term, s)
	printNodesAndPartitions(term, s)
}

func printNodesAndPartitions(term *terminal, s *node.ClusterStatus) {
	term.print("")
	width := nameWidth(s)
	term.print("%-*s %-9s %10s %8s %10s %9s %10s %7s  %s", width, "NODE", "STATE", "UP", "PARTS", "SESSIONS", "EVENTS/S", "CHANGES/S", "REJOINS", "VERSION")
	for i := range s.Members {
		m := &s.Members[i]
		if !m.Answers { // its own figures are unknown
			term.print("%-*s %-9s %10s %8d %10s %9s %10s %7s  %s", width, m.Name, m.State(), "-", m.Partitions, "-", "-", "-", "-", m.Version)
			continue
		}
		term.print("%-*s %-9s %10v %8d %10d %9.0f %10.0f %7d  %s", width, m.Name, m.State(), time.Duration(m.Uptime)*time.Second,
			m.Partitions, m.Sessions, m.Rates.Messages, m.Rates.Transitions, m.Rejoins, m.Version)
	}
	term.print("")
	term.print("%9s %-*s %-9s %9s %9s %9s %9s %12s", "PARTITION", width, "OWNER", "STATE", "REVISION", "READ", "LAG", "SESSIONS", "TRANSITIONS")
	for _, p := range s.Partitions {
		term.print("%9d %-*s %-9s %9d %9d %9d %9d %12d", p.Partition, width, p.Owner, p.State, p.Revision, p.Seq, p.Lag, p.Sessions, p.Transitions)
		if u := p.Upgrade; u != nil && u.Keys == 0 {
			term.print("%9s re-evaluating users after the upgrade: listing them", "")
		} else if u != nil {
			term.print("%9s re-evaluating users after the upgrade: %d of %s left", "", u.Left, count(u.Keys, "user"))
		}
		if p.Stopped > 0 {
			term.print("%9s the pauses and deletions of revision %d are active", "", p.Stopped)
		}
		if p.Change != nil {
			term.print("%9s %s", "", formatStage(p.Change))
		}
	}
}

// levelNotice says that the upgrade is not finalized, if the status shows that.
func levelNotice(s *node.ClusterStatus) string {
	switch {
	case s.Level != 0:
		return level.Level(s.Level).Notice()
	case s.MaxLevel == 0 && s.Evaluation == int(level.Base): // a node of 0.8.0 has responded
		return level.Base.Notice()
	default:
		return ""
	}
}

// formatRevisions names the newest revisions that are live and complete.
func formatRevisions(s *node.ClusterStatus) string {
	if s.CompleteRevision == s.LiveRevision {
		return fmt.Sprintf("revision %d is live for visitors and complete", s.LiveRevision)
	}
	return fmt.Sprintf("revision %d is live for visitors; revision %d is complete", s.LiveRevision, s.CompleteRevision)
}

// printStuck names the logs that reject writes, and the partitions whose identity merges wait for them.
func printStuck(term *terminal, s *node.ClusterStatus) {
	waiting := make(map[int][]string)
	for _, p := range s.Partitions {
		if p.Stalled {
			term.print("the log of partition %d rejects writes (full or unavailable): timed entries and exits are delayed; run `usher doctor`", p.Partition)
		}
		for _, to := range p.Stuck {
			waiting[to] = append(waiting[to], strconv.Itoa(p.Partition))
		}
	}
	for _, to := range slices.Sorted(maps.Keys(waiting)) {
		term.print("the log of partition %d rejects writes: identity merges from partition %s are waiting; run `usher doctor`",
			to, strings.Join(waiting[to], ", "))
	}
}

// formatRejections lists the counts of rejected messages by reason.
func formatRejections(by map[string]uint64) string {
	var words []string
	for _, reason := range slices.Sorted(maps.Keys(by)) {
		words = append(words, fmt.Sprintf("%d %s", by[reason], reason))
	}
	return strings.Join(words, ", ")
}

// nameWidth returns a column width that fits every node's name. A generated name starts with the host name,
// which may be long.
func nameWidth(s *node.ClusterStatus) int {
	width := 24
	for i := range s.Members {
		width = max(width, utf8.RuneCountInString(s.Members[i].Name))
	}
	for i := range s.Partitions {
		width = max(width, utf8.RuneCountInString(s.Partitions[i].Owner))
	}
	return width
}

// twoDigits formats a number with two significant digits or, from 10 on, without a fraction.
func twoDigits(v float64) string {
	if v >= 10 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.2g", v)
}

func printDestinationStatus(term *terminal, all []destination.Status) {
	if len(all) == 0 {
		return
	}
	width := len("(all webhooks)")
	for i := range all {
		width = max(width, len(all[i].Name))
	}
	term.print("")
	term.print("%-*s %-7s %-9s %9s %9s %10s %9s %9s %12s", width,
		"DESTINATION", "KIND", "STATE", "PENDING", "LAG", "DELIVERED", "SKIPPED", "FAILURES", "DEAD LETTERS")
	for i := range all {
		s := &all[i]
		var pending, lag any = s.Pending, s.Lag()
		if s.NoConsumer {
			pending, lag = "unknown", "unknown"
		}
		state := string(s.State)
		if s.Hold != nil || (s.Awaits != nil && s.State == destination.StateRunning) {
			state = "holding"
		}
		term.print("%-*s %-7s %-9s %9v %9v %10d %9d %9d %12d", width, cmp.Or(s.Name, "(all webhooks)"),
			s.Kind, state, pending, lag, s.Delivered, s.SkippedTotal(), s.Failures, s.DeadLetters)
	}
	named := make(map[string]bool)
	for i := range all {
		printWorkers(term, &all[i])
		if s := &all[i]; s.Hold != nil {
			term.print("%s: %s; %s", s.Name, s.HoldText(), destination.HoldAdvice(s.Hold))
		}
		if s := &all[i]; s.Awaits != nil {
			term.print("%s: its entries wait, because %s; %s", s.Name, s.Awaits.Reason, s.Awaits.Advice)
		}
		if s := &all[i]; s.Deferred > 0 || s.MayHaveWaiting() {
			term.print("%s: %s, which PENDING omits; %d deferred so far", s.Name, s.WaitingText(), s.Deferred)
		}
		if s := &all[i]; s.ChannelPaused && !named[s.Channel] {
			named[s.Channel] = true
			term.print("channel %s is paused, with all its campaigns; %s continues", s.Channel, destination.ResumeChannelCommand(s.Channel))
		}
	}
}

// printWorkers prints a group's workers, if a node has counted them.
func printWorkers(term *terminal, s *destination.Status) {
	switch w := s.Workers; {
	case w == nil:
	case w.Waiting+w.Busy == 0:
		term.print("%s: no workers; nothing is delivered until one asks", s.Name)
	default:
		term.print("%s: %s waiting, %d busy", s.Name, count(w.Waiting, "worker"), w.Busy)
	}
}

// listConsumers returns the durable consumers that a node has counted, if the credentials may list them.
func listConsumers(ctx context.Context, term *terminal, nc *nats.Conn, counted int) []destination.Consumer {
	if counted == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a denied request gets no response
	defer cancel()
	all, err := destination.Consumers(ctx, nc)
	if err != nil {
		term.say("%s not shown, which takes an operator's credentials: %v", count(counted, "durable consumer"), err)
	}
	return all
}

func printConsumerStatus(term *terminal, all []destination.Consumer) {
	if len(all) == 0 {
		return
	}
	width := len("CONSUMER")
	for _, c := range all {
		width = max(width, utf8.RuneCountInString(oneLine(c.Name)))
	}
	term.print("")
	term.print("%-*s %9s %9s %12s", width, "CONSUMER", "PENDING", "LAG", "DEAD LETTERS")
	for _, c := range all {
		note := ""
		if c.Stuck {
			note = "  stuck; run `usher doctor`"
		}
		term.print("%-*s %9d %9v %12d%s", width, oneLine(c.Name), c.Pending, c.Lag(), c.DeadLetters, note)
	}
}
