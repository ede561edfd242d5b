package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/report/sizes"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

type sizeHistoryRequest struct {
	Audience membership.AudienceKey `json:"audience"`
	Days     int                    `json:"days,omitempty" minimum:"1" maximum:"90" doc:"default 90"`
}

func (s *services) sizeHistoryQuery() api.Query {
	return api.NewQuery(api.Spec{
		Subject: subject.AdminPrefix + "size-history", Scope: auth.Read,
		Summary: "Get an audience's size, entries and exits over up to 90 days",
	}, s.sizeHistory)
}

func (s *services) sizeHistory(ctx context.Context, r *sizeHistoryRequest) (*sizes.History, error) {
	n := s.node
	revision, err := n.conn.Definitions().Newest(ctx)
	if err != nil {
		return nil, err
	}
	defined, err := n.Definitions(ctx, revision)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(defined, func(d audience.Versioned) bool { return d.Audience == r.Audience }) {
		return nil, fmt.Errorf("%w: %q", actors.ErrAudience, r.Audience)
	}
	return sizes.Read(ctx, n.conn, r.Audience, cmp.Or(r.Days, 90), n.conn.Now())
}

// recordSizes keeps the size history while this node owns partition 0, until ctx ends.
func (n *Node) recordSizes(ctx context.Context) {
	recorder := sizes.NewRecorder(n.conn, sizes.Config{
		Started: n.started, Logger: n.log,
		Responsible: func() bool { return n.owns(0) },
		Members: func(ctx context.Context) (map[membership.AudienceKey]int, error) {
			counts, err := n.services.counts(ctx, true)
			if err != nil {
				return nil, err
			}
			members := make(map[membership.AudienceKey]int, len(counts.Audiences))
			for key, c := range counts.Audiences {
				members[key] = c.Members
			}
			return members, nil
		},
	})
	recorder.Run(ctx)
}

// RecordedCounts is [Node.Counts] with entries and exits from the size history, which restarts
// and partition moves do not reset. It is the input of a [Trend]. With more audiences than the
// history records, the nodes' own counters remain.
func (n *Node) RecordedCounts(ctx context.Context) (*AllCounts, error) {
	counts, err := n.Counts(ctx)
	if err != nil || len(counts.Audiences) > tracksMax {
		return counts, err
	}
	totals, err := sizes.Totals(ctx, n.conn)
	if err != nil {
		return nil, err
	}
	for key, c := range counts.Audiences {
		t := totals[key]
		counts.Audiences[key] = actors.AudienceCounts{Members: c.Members, Entered: t.Entered, Exited: t.Exited, Timed: t.Timed}
	}
	return counts, nil
}
