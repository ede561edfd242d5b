package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/pause"
)

// destinationStatus returns a stored destination's status, or an empty one if there is none. For channel/NAME,
// it has only the pending transitions and waiting messages of the channel's campaigns.
func destinationStatus(ctx context.Context, svc *destination.Service, name string) (*destination.Status, error) {
	all, err := svc.Statuses(ctx)
	if i := slices.IndexFunc(all, func(s destination.Status) bool { return s.Name == name && s.Kind == destination.KindStored }); i >= 0 {
		return &all[i], nil
	}
	sum := &destination.Status{Name: name}
	for i := range all {
		if control.KindChannel+"/"+all[i].Channel == name && all[i].Channel != "" {
			sum.Mode, sum.Pending = preset.Trigger, sum.Pending+all[i].Pending
			sum.Waiting += all[i].Waiting
			sum.WaitingUnknown = sum.WaitingUnknown || all[i].WaitingUnknown
		}
	}
	return sum, err
}

// confirmAtTerminal prints a warning and, if the terminal is interactive, asks for confirmation.
func confirmAtTerminal(ctx context.Context, term *terminal, warning string) error {
	if term.yes || !term.interactive() {
		term.say("warning: %s", warning)
		return nil
	}
	return term.confirm(ctx, warning+". Continue?", "nothing was changed")
}

// destinationChange is a command that changes one stored destination.
type destinationChange struct {
	verb, short, long string
	// warning, if set, returns a text that the user must confirm first, or the empty string.
	warning func(*destination.Status) string
	run     func(ctx context.Context, svc *control.Service, name string) error
}

func (c destinationChange) command(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use: c.verb + " NAME", Short: c.short, Long: c.long,
		Example: "  usher destinations " + c.verb + " reminder",
		Args:    cobra.ExactArgs(1),
	}
	if c.warning != nil {
		cmd.Flags().BoolVar(&term.yes, "yes", false, "do not ask at a terminal")
	}
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		if c.warning != nil {
			status, err := destinationStatus(ctx, destinationService(term, svc), args[0])
			if warning := c.warning(status); warning != "" {
				err = confirmAtTerminal(ctx, term, warning)
			}
			if err != nil {
				return err
			}
		}
		return c.run(ctx, svc, args[0])
	})
}

// switchFunc pauses, resumes or skips a destination or a channel.
type switchFunc func(*destination.Service, context.Context, control.Actor, string) error

// switching returns a function that changes a destination, or a channel that is named as channel/NAME, and then says the effect.
func switching(term *terminal, ofDestination, ofChannel switchFunc, effect string) func(context.Context, *control.Service, string) error {
	return func(ctx context.Context, svc *control.Service, name string) error {
		service, change := destinationService(term, svc), ofDestination
		target, isChannel := strings.CutPrefix(name, control.KindChannel+"/")
		if isChannel {
			change = ofChannel
		}
		if err := change(service, ctx, cliActor(), target); err != nil {
			return err
		}
		term.say("%s %s; the nodes follow within about a second", name, effect)
		all, _ := service.Statuses(ctx) // only for the notes
		for i := range all {
			s := &all[i]
			onChannel := isChannel && s.Channel == target
			affected := s.Name == name || onChannel
			if affected && s.MayHaveWaiting() {
				term.say("note: %s has %s", s.Name, s.WaitingText())
			}
			switch {
			case onChannel && s.Paused && !s.ChannelPaused:
				term.say("note: %s has a pause of its own, and stays paused", s.Name)
			case !isChannel && s.Name == name && s.ChannelPaused && !s.Paused:
				term.say("note: %s sends nothing while its channel is paused; %s continues", name, destination.ResumeChannelCommand(s.Channel))
			case !isChannel && s.Name == name && s.State == destination.StatePaused && !s.Paused && s.Problem != "":
				term.say("note: %s: %s", name, oneLine(s.Problem))
			}
		}
		return nil
	}
}

// destinationChanges returns the commands pause, resume, skip, discard and retire-forwarder.
func destinationChanges(term *terminal) []*cobra.Command {
	return []*cobra.Command{
		destinationChange{
			verb: "pause", short: "Stop sending, and keep the transitions",
			long: `Stop a destination's requests, and keep its transitions. With channel/NAME, stop
all campaigns of that channel, including those launched later. Tests are still
sent. usher apply does not end a pause.`,
			run: switching(term, (*destination.Service).PauseAs, (*destination.Service).PauseChannelAs, "is paused"),
		}.command(term),
		destinationChange{
			verb: "resume", short: "Continue after a pause, a restore or status 410",
			long: `Continue a destination or, with channel/NAME, a channel. A campaign sends only
while neither it nor its channel is paused. It skips the entries that have
waited longer than its max_age, by default an hour.`,
			warning: func(s *destination.Status) string {
				if !s.Restored {
					return ""
				}
				return s.Name + " has " + s.Unsent() + ", and sends the entries of current members; " +
					"that repeats any that were sent since the backup, and their users may have left"
			},
			run: switching(term, (*destination.Service).ResumeAs, (*destination.Service).ResumeChannelAs, "is resumed"),
		}.command(term),
		destinationChange{
			verb: "skip", short: "Drop a trigger's entries up to now, and continue",
			long: `Resume a trigger without sending the entries up to now: those that are pending,
those that wait for their sending hours, and those of past deadlines that the
nodes have yet to notice, as after a restore. They count as skipped, with the
reason discarded. With channel/NAME, resume that channel without the entries of
any of its campaigns.`,
			warning: func(s *destination.Status) string {
				nothingUnsent := s.Pending == 0 && !s.MayHaveWaiting()
				if nothingUnsent || s.Mode != preset.Trigger {
					return ""
				}
				return "skipping " + s.Name + " drops " + s.Unsent()
			},
			run: switching(term, (*destination.Service).SkipAs, (*destination.Service).SkipChannelAs, "skips the entries up to now, and sends later ones"),
		}.command(term),
		destinationChange{
			verb: "discard", short: "Delete the dead letters without sending them",
			warning: func(s *destination.Status) string {
				if s.DeadLetters == 0 {
					return ""
				}
				return count(s.DeadLetters, "dead letter") + " of " + s.Name + " will never be sent"
			},
			run: func(ctx context.Context, svc *control.Service, name string) error {
				result, err := askNodeOnce[destination.Discarded](ctx, svc.Conn(), destination.SubjectDiscard, destination.Command{Name: name, By: cliActor().Name})
				if err != nil {
					return err
				}
				return sayDiscarded(term, name, result)
			},
		}.command(term),
		newRetireForwarder(term),
	}
}

func sayDiscarded(term *terminal, name string, result *destination.Discarded) error {
	term.print("%s: %s discarded", name, count(result.Discarded, "dead letter"))
	if result.Left > 0 {
		return fmt.Errorf("%s left: run the command again", count(result.Left, "dead letter"))
	}
	return nil
}

// reportPaused names the destinations that a restore has paused, and says how to continue. It returns them.
func reportPaused(ctx context.Context, term *terminal, conn *bus.Conn) []destination.Status {
	all, err := destination.NewService(conn, destination.ServiceConfig{}).Statuses(ctx)
	if err == nil && len(all) == 0 {
		return nil
	}
	term.say("the destinations are paused, because their users may have had the message, or left, since the backup")
	for i := range all {
		s := &all[i]
		line := fmt.Sprintf("  %-7s  %s: %d pending", cmp.Or(string(s.Mode), string(s.Kind)), s.Name, s.Pending)
		if s.MayHaveWaiting() {
			line += ", " + s.WaitingText()
		}
		term.say("%s", line)
	}
	term.say(`start the nodes and resend any lost events; then continue each, except in a drill (docs/backup.md):
  usher destinations resume NAME   send what is pending or waiting, even if it was sent since the backup;
                                   a mirror then adds users whose exit was not resent
  usher destinations skip NAME     for a trigger: drop the entries up to then, also the waiting ones, and send later ones
  usher webhooks FILE --resume     or --skip: the same for webhooks`)
	for i := range all {
		if s := &all[i]; s.MayHaveWaiting() {
			term.say("%s: %s", s.Name, s.RestoreChoice(conn.Now()))
		}
	}
	if evaluation, err := conn.Definitions().Evaluation(ctx); err == nil && evaluation < pause.SkipEvaluation {
		term.say("warning: a build before 0.3.0 cannot skip, and its webhooks ignore the pause: read docs/upgrade.md before you start one")
	}
	return all
}
