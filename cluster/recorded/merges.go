package recorded

import (
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Merge is a stored claim that one id was merged into another. The id's session may have
// refused it, or dropped it since.
type Merge struct {
	From membership.UserKey
	At   int64  // when the call happened, Unix milliseconds
	Seq  uint64 // of the link in From's log; 0 if it comes from a snapshot
}

// Merges returns every identity merge that the logs or the snapshots hold, by the id merged
// into. A user's own state names only the latest ids, and none once the user is erased. It
// reads all snapshots, and calls progress after each partition.
func (r *Installation) Merges(ctx context.Context, progress func(done, of int)) (map[membership.UserKey][]Merge, error) {
	v, err := r.preview(ctx, nil, false)
	if err != nil {
		return nil, err
	}
	v.forecast = &Forecast{}
	into := make(map[membership.UserKey][]Merge)
	for p := range r.Settings.Partitions {
		// The log first: a link that it loses meanwhile is in a snapshot by then.
		if err = r.mergesInLog(ctx, p, into); err == nil {
			err = v.mergesInSnapshots(ctx, p, into)
		}
		if err != nil {
			return nil, fmt.Errorf("look for merged ids in partition %d: %w", p, err)
		}
		progress(p+1, r.Settings.Partitions)
	}
	return into, nil
}

func (r *Installation) mergesInLog(ctx context.Context, p int, into map[membership.UserKey][]Merge) error {
	part := extent{filters: []string{subject.Log(p, subject.KindTransfers)}}
	return r.read(ctx, subject.LogStream(p), part, func(m jetstream.Msg, meta *jetstream.MsgMetadata) error {
		t, unusable := partition.DecodeTransfer(m.Data())
		if unusable != nil {
			return nil //nolint:nilerr // the nodes reject it
		}
		if given, unusable := rules.DecodeHead(t.Payload); unusable == nil && given.Kind == rules.LinkTransfer {
			into[given.Link.User] = append(into[given.Link.User], Merge{From: given.To, At: given.Link.At, Seq: meta.Sequence.Stream})
		}
		return nil
	})
}

func (v *Preview) mergesInSnapshots(ctx context.Context, p int, into map[membership.UserKey][]Merge) error {
	return v.eachSession(ctx, p, func(s *session.Session) {
		links, _ := s.Links()
		for _, l := range links {
			into[l.User] = append(into[l.User], Merge{From: membership.UserKey(strings.Clone(string(s.Key()))), At: l.At})
		}
	})
}
