package node

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A client that looks up a merged id wants the person who has its history now. For example, the device a1 was merged
// into Ann, and Ann later into Bob. The state of a1 still names Ann, so the node follows the links, and names Bob in
// its response about a1. In the other direction, Bob's timeline includes the events that Ann and a1 had before the
// merges.

// resolveMerge sets the SignedInAs of a response about a merged id to the user who has that id's history now.
// The id's own state names only the first target, which may since have been merged again or erased. Other
// responses are returned unchanged.
func (s *services) resolveMerge(ctx context.Context, q ownerQuery, answer any) (any, error) {
	var name *membership.UserKey
	switch x := answer.(type) {
	case *actors.Inspection:
		name = &x.SignedInAs
	case *membership.Explanation:
		name = &x.SignedInAs
	case *membership.Profile:
		name = &x.SignedInAs
	case *MemberAnswer:
		name = &x.SignedInAs
	case json.RawMessage:
		return s.resolveMergeJSON(ctx, q, x)
	}
	if name == nil || *name == "" {
		return answer, nil
	}
	var err error
	*name, err = s.holder(ctx, q)
	return answer, err
}

// resolveMergeJSON is resolveMerge for another node's response. It leaves all other fields as they were
// encoded.
func (s *services) resolveMergeJSON(ctx context.Context, q ownerQuery, answer json.RawMessage) (any, error) {
	const name = "signedInAs"
	if !bytes.Contains(answer, []byte(`"`+name+`"`)) {
		return answer, nil
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(answer, &fields); err != nil {
		return nil, err
	}
	if fields[name] == nil {
		return answer, nil // the match was inside a trait
	}
	holder, err := s.holder(ctx, q)
	if err != nil {
		return nil, err
	}
	delete(fields, name)
	if holder != "" {
		if fields[name], err = json.Marshal(holder); err != nil {
			return nil, err
		}
	}
	changed, err := json.Marshal(fields)
	return json.RawMessage(changed), err
}

// holder computes [session.Holder] for a query's key and time, by asking the owners.
func (s *services) holder(ctx context.Context, q ownerQuery) (membership.UserKey, error) {
	return session.Holder(q.key, func(key membership.UserKey) ([]rules.Link, int64, error) {
		known, err := s.inspect(ctx, key)
		if err != nil {
			return nil, 0, err
		}
		later := func(l rules.Link) bool { return q.at > 0 && l.At > q.at }
		if known.Seq == 0 {
			known.Erased = membership.Never
		}
		return slices.DeleteFunc(known.Links, later), max(known.Erased, known.LinksSince), nil
	})
}

// inspect fetches a user's state from the partition's owner.
func (s *services) inspect(ctx context.Context, key membership.UserKey) (*actors.Inspection, error) {
	route := inspectRoute()
	attempt := func(ctx context.Context, q ownerQuery, body []byte) (any, error) {
		return s.attempt(ctx, route, q, body)
	}
	return call[actors.Inspection](ctx, route.handler(attempt), keyRequest{key})
}

// linkedMax bounds the merged ids in a timeline. The most recently merged are used.
const linkedMax = 8

// mergedIDs returns the ids that were merged into a key, oldest first. Linked lacks those that had no history, so it
// adds the user's latest device.
func mergedIDs(known *actors.Inspection) []membership.UserKey {
	device := membership.UserKey(known.AnonymousID)
	if known.Entity != "" || device == "" || device == known.Key || slices.Contains(known.Linked, device) {
		return known.Linked
	}
	return append(slices.Clip(known.Linked), device)
}

// addMergedEvents adds to a user's timeline the events of ids that were merged into the user, directly or
// through other ids, and their later unticked boxes. Ids whose owner does not respond are listed in t.Unanswered.
func (s *services) addMergedEvents(ctx context.Context, t *journal.Timeline, user *actors.Inspection, limit int) error {
	known := map[membership.UserKey]*actors.Inspection{user.Key: user}
	var others []*actors.Inspection
	for of := []*actors.Inspection{user}; len(of) > 0; of = of[1:] {
		for _, key := range slices.Backward(mergedIDs(of[0])) {
			if known[key] != nil || len(others)+len(t.Unanswered) == linkedMax {
				continue
			}
			other, err := s.inspect(ctx, key)
			if err != nil {
				t.Unanswered = append(t.Unanswered, key)
				continue
			}
			known[key] = other
			others = append(others, other)
			of = append(of, other)
		}
	}
	links := func(key membership.UserKey) ([]rules.Link, int64, error) {
		if in := known[key]; in != nil {
			return in.Links, max(in.Erased, in.LinksSince), nil
		}
		return nil, 0, nil // an unrelated user
	}
	ruleSet := sync.OnceValues(func() (*rules.RuleSet, error) {
		_, set, err := s.node.conn.Definitions().RuleSet(ctx, user.Revision)
		return set, err
	})
	var events []*journal.Event
	for _, other := range others {
		found, err := s.logs.Among(ctx, other.Key, trailOf(other), limit, func(ev *journal.Event) bool {
			holder, _ := session.HolderAt(other.Key, ev.Occurred, links) // links never fails
			ev.Ignored = declineNote(ev, other, ruleSet)
			signedOut := holder == other.Key && other.SignedInAs == user.Key
			return holder == user.Key || (signedOut && ev.Ignored != "")
		})
		if err != nil {
			return err
		}
		events = append(events, found...)
	}
	t.Link(events, limit)
	return nil
}
