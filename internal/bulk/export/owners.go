package export

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
)

// queriesMax bounds an export's concurrent queries, so that a node has room for look-ups.
const queriesMax = 16

// writeMembers writes a page of members, with the traits that their owners have now.
func (e *Export) writeMembers(ctx context.Context, w *writer, members []node.Member) error {
	rows := make([]*row, len(members))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(queriesMax)
	for i, m := range members {
		if len(e.request.Traits) == 0 {
			rows[i] = &row{key: m.Key, since: m.Since}
			continue
		}
		group.Go(func() (err error) {
			rows[i], err = e.askOwner(ctx, m)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, r := range rows {
		if r == nil {
			continue
		}
		if err := w.write(r); err != nil {
			return err
		}
	}
	return nil
}

// askOwner returns a member's row, or nil if the user has exited or been erased meanwhile.
func (e *Export) askOwner(ctx context.Context, m node.Member) (*row, error) {
	type state struct {
		Traits      json.RawMessage      `json:"traits"`
		Memberships []session.Membership `json:"memberships"`
	}
	s, err := node.Ask[state](ctx, e.conn.NATS(), subject.RequestSession, map[string]any{"key": m.Key}, queryTimeout)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(s.Memberships, func(in session.Membership) bool { return in.Audience == e.request.Audience && !in.Shadow }) {
		return nil, nil
	}
	r := &row{key: m.Key, since: m.Since}
	decoder := json.NewDecoder(bytes.NewReader(s.Traits))
	decoder.UseNumber() // long integers keep their digits
	if err := decoder.Decode(&r.traits); err != nil {
		return nil, fmt.Errorf("read the traits of %q: %w", m.Key, err)
	}
	return r, nil
}
