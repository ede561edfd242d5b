package forward

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/leader"
)

// view is the consumer's state, and the stream's just after it.
type view struct {
	consumer *jetstream.ConsumerInfo // nil if there is none
	record   record
	stream   *jetstream.StreamInfo
}

// read returns the current view. The order matters: the stream has every message that the consumer has passed.
func (c *consumer) read(ctx context.Context) (*view, error) {
	v := new(view)
	found, err := c.js.Consumer(ctx, c.stream, c.name)
	if err == nil {
		v.consumer = found.CachedInfo()
		v.record = recordOf(&v.consumer.Config)
	} else if !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil, c.explain(err)
	}
	stream, err := c.js.Stream(ctx, c.stream)
	if err != nil {
		return nil, c.explain(err)
	}
	v.stream = stream.CachedInfo()
	if isLeaderless(v.stream.Cluster) || (v.consumer != nil && isLeaderless(v.consumer.Cluster)) {
		return nil, errLeaderless
	}
	return v, nil
}

// errLeaderless replaces a replica's response, which may be out of date.
var errLeaderless = errors.New("the stream or its consumer has no leader")

func isLeaderless(cluster *jetstream.ClusterInfo) bool {
	return cluster != nil && cluster.Leader == "" && cluster.RaftGroup != ""
}

// pinHolder returns the pin of the active forwarder, or "". The server gives out a pin only with a message.
func (v *view) pinHolder() string {
	for _, group := range v.consumer.PriorityGroups {
		if group.Group == pinGroup {
			return group.PinnedClientID
		}
	}
	return ""
}

// waiting returns the number of messages that the consumer has yet to deliver, or to have acknowledged.
func (v *view) waiting() uint64 { return v.consumer.NumPending + uint64(v.consumer.NumAckPending) }

func (v *view) end() position {
	return position{Seq: v.stream.State.LastSeq, Stored: v.stream.State.LastTime}
}

func (v *view) keepsByInterest() bool { return v.stream.Config.Retention == jetstream.InterestPolicy }

// isRenumbered reports whether the stream has restarted its sequences, or has lost its end, since it had a position.
func (v *view) isRenumbered(p position) bool {
	state := v.stream.State
	if state.LastSeq < p.Seq {
		return true
	}
	refilled := state.Msgs > 0 && state.FirstSeq <= p.Seq && state.FirstTime.After(p.Stored)
	isFresh := v.consumer == nil || v.consumer.AckFloor.Consumer == 0
	return refilled && isFresh
}

// deliversAll reports whether every sequence of the stream is a message for a consumer with these filters.
func (v *view) deliversAll(filters []string) bool {
	config := v.stream.Config
	if config.Mirror != nil && (config.Mirror.FilterSubject != "" || len(config.Mirror.SubjectTransforms) > 0) {
		return false // it keeps its origin's sequences
	}
	if len(filters) == 0 {
		return true
	}
	hasOtherSubjects := config.Mirror != nil || len(config.Sources) > 0 || config.SubjectTransform != nil
	return !hasOtherSubjects && coversAll(filters, config.Subjects)
}

// coversAll reports whether filters match every subject that some patterns match. An empty list matches all.
func coversAll(filters, patterns []string) bool {
	if len(patterns) == 0 {
		patterns = []string{">"}
	}
	isLeftOut := func(pattern string) bool {
		return !slices.ContainsFunc(filters, func(filter string) bool { return covers(filter, pattern) })
	}
	return len(filters) == 0 || !slices.ContainsFunc(patterns, isLeftOut)
}

// covers reports whether a filter matches every subject that a pattern matches.
func covers(filter, pattern string) bool {
	wanted, tokens := strings.Split(filter, "."), strings.Split(pattern, ".")
	for i, token := range tokens {
		switch {
		case i == len(wanted):
			return false
		case wanted[i] == ">":
			return true
		case token == ">", wanted[i] != "*" && wanted[i] != token:
			return false
		}
	}
	return len(wanted) == len(tokens)
}

// firstMessage returns the stream's first message from a sequence or an instant on, or nil.
func (c *consumer) firstMessage(ctx context.Context, from leader.Query) (*leader.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	from.Next = ">"
	return leader.Get(ctx, c.nc, c.stream, from)
}

// positionBefore returns the position before the first message from a sequence or an instant on.
func (c *consumer) positionBefore(ctx context.Context, v *view, from leader.Query) (position, error) {
	m, err := c.firstMessage(ctx, from)
	if err != nil || m == nil {
		return v.end(), err
	}
	return position{Seq: m.Seq - 1, Stored: m.Time}, nil
}
