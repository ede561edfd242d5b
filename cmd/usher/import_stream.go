package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/internal/base/shell"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source/forward"
)

const streamRemedy = "--nats and its credentials import into Usher, and the --source flags read the stream; see docs/reference/nats-api.md#earlier-messages"

// addStreamFlags adds the flags with which an import reads a stream as usher forward does.
func (f *importFlags) addStreamFlags(cmd *cobra.Command) {
	set, config := cmd.Flags(), &f.forward.config
	set.BoolVar(&f.stream, "from-stream", false, "SOURCE is a JetStream stream, which is read as by usher forward")
	set.StringArrayVar(&config.Subjects, "subject", nil, "with --from-stream, import only the subjects that match `FILTER`; repeatable")
	set.StringVar(&config.Consumer, "consumer", forward.DefaultConsumer, "with --from-stream, `NAME` of the forwarder's durable consumer")
	f.forward.addSourceFlags(set)
	for _, other := range []string{"table", "query", "items", "column-type", "format", "encoding", "sheet", "accept"} {
		cmd.MarkFlagsMutuallyExclusive("from-stream", other)
	}
}

// importStream imports the messages that a stream has now, and says how to forward the later ones.
func importStream(ctx context.Context, term *terminal, flags *importFlags, set *pflag.FlagSet, svc *control.Service) error {
	flags.forward.connFlags = flags.connFlags
	from, err := flags.forward.dialSource(streamRemedy)
	if err != nil {
		return err
	}
	defer from.Close()
	config := flags.forward.config
	config.Stream, config.Columns = flags.Source.From, flags.Columns
	history, err := forward.OpenHistory(ctx, from, svc.Conn().NATS(), config)
	if _, refused := errors.AsType[*forward.RefusedError](err); refused { // it has its own remedy
		return err
	}
	if err != nil {
		return &remedyError{err, streamRemedy}
	}
	flags.Events = history.Read
	if flags.liveSince == "" && !history.LiveSince.IsZero() {
		flags.LiveSince = history.LiveSince.Add(time.Millisecond).UnixMilli() // rounded up
	}
	if err := importEvents(ctx, term, flags, svc); err != nil {
		return err
	}
	switch {
	case history.Waiting > 0:
		term.say("left %s to the consumer %s, which forwards those and the later ones while a forwarder runs",
			count(history.Waiting, "waiting message"), config.Consumer)
	case history.Next == 0:
		term.say("the consumer %s forwards the later messages", config.Consumer)
	case !flags.DryRun:
		words := append([]string{"usher", "forward", shell.Quote(config.Stream)}, flagWords(set, append(columnFlagNames(), "subject", "consumer"))...)
		term.say("to continue with the next message, run this with the forwarder's credentials:\n  %s --start-sequence %d",
			strings.Join(words, " "), history.Next)
	}
	return nil
}
