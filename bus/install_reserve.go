package bus

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// A republished transition keeps the headers of its compare-and-set. A stream on audiences.> checks them against
// its own sequences, and silently drops every transition but a record's first. The server refuses streams with
// overlapping subjects, so STRAYS reserves a subject there.

// reservedAudiences overlaps every wildcard for an audience's users. No key is encoded as "%".
const reservedAudiences = "audiences.*.%"

const ownStreamRemedy = "replace its subjects below audiences. with the source " + subject.StreamTransitions +
	" (docs/reference/cluster.md#your-own-stream-of-transitions), then restart a node"

// reserveAudiences adds reservedAudiences to STRAYS. It only logs a failure, so that an installation that already
// has such a stream still starts.
func (c *Conn) reserveAudiences(ctx context.Context) {
	err := c.retryCreated(ctx, "reserve "+subject.AudiencesAll, func() error {
		stream, err := c.js.Stream(ctx, subject.StreamStrays)
		if err != nil {
			return err
		}
		config := stream.CachedInfo().Config
		if slices.Contains(config.Subjects, reservedAudiences) {
			return nil
		}
		config.Subjects = append(config.Subjects, reservedAudiences)
		_, err = c.js.UpdateStream(ctx, config)
		return err
	})
	if err != nil && ctx.Err() == nil {
		c.log.Warn("could not reserve audiences.>; a stream there loses transitions: run `usher doctor`", "err", err)
	}
}

// keepReservation returns the wanted subjects of a stream, with reservedAudiences if it has that already.
func keepReservation(have, want []string) []string {
	if slices.Contains(have, reservedAudiences) && !slices.Contains(want, reservedAudiences) {
		return append(slices.Clone(want), reservedAudiences)
	}
	return want
}

// audienceStreams reports the streams that capture republished transitions.
func (e *examination) audienceStreams(ctx context.Context) {
	names, err := withTimeout(ctx, e, func(ctx context.Context) ([]string, error) {
		return streamNames(ctx, e.js, jetstream.WithStreamListSubject(subject.Audiences("*")))
	})
	if err != nil {
		e.add(Note, checkStreams, subject.AudiencesAll, "not checked: "+err.Error(), "check again as an operator")
		return
	}
	for _, name := range names {
		if name != subject.StreamStrays {
			e.add(Failure, checkStreams, name,
				"this stream captures subjects below audiences., and silently loses exits and repeated entries",
				ownStreamRemedy)
		}
	}
}
