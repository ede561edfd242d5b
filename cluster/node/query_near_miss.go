package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/membership"
)

// `usher explain` and the console ask why a user does not meet a condition. A near miss is an event of that user that
// almost counted. For example, the condition wants an order with the currency "EUR", and Ann's order has "eur". The
// key's owner explains the state, and the node that was asked adds the near misses from the log.

// requestNearMisses is usher.explain with near misses. Those quote events, so it has the permissions of
// usher.timeline, which subscribers lack.
const requestNearMisses = subject.AdminPrefix + "explain"

func (s *services) nearMissQuery() api.Query {
	return api.NewLenientQuery[past.Question, membership.Explanation](api.Spec{
		Subject: requestNearMisses, Scope: auth.Read,
		Summary:     "Explain a membership now, at a past time or after a hypothetical event",
		Description: "Subscribers get the same without near misses from `usher.explain`.",
	}, func(ctx context.Context, body []byte) (any, error) {
		x, err := s.ownersExplanation(ctx, body)
		if err != nil {
			return nil, err
		}
		var q past.Question
		_ = json.Unmarshal(body, &q) // the route has checked it
		s.addNearMisses(ctx, &q, x)
		return x, nil
	})
}

// ownersExplanation asks the key's owner. Unlike [call], it keeps every digit of a large observed integer.
func (s *services) ownersExplanation(ctx context.Context, body []byte) (*membership.Explanation, error) {
	response, err := s.routed(s.explainRoute())(ctx, body)
	encoded, forwarded := response.(json.RawMessage)
	if err != nil || !forwarded {
		return typed[membership.Explanation](response, err)
	}
	decoder := json.NewDecoder(bytes.NewReader(encoded))
	decoder.UseNumber()
	x := new(membership.Explanation)
	return x, decoder.Decode(x)
}

// addNearMisses completes an explanation from the log, or notes in it why it could not.
func (s *services) addNearMisses(ctx context.Context, q *past.Question, x *membership.Explanation) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err := s.compileDraft(ctx, q)
	if err == nil {
		err = s.past.AddNearMisses(ctx, q, x, func() ([]*journal.Event, error) { return s.latestEvents(ctx, q.Key) })
	}
	if err == nil {
		return
	}
	if x.UnknownFields == nil {
		x.UnknownFields = make(map[string]string)
	}
	x.UnknownFields["nearMiss"] = "the log could not be read: " + err.Error()
}

// latestEvents returns the events of a timeline's first page, with those of merged ids, the latest first. It follows
// the trails only, and never scans a log.
func (s *services) latestEvents(ctx context.Context, key membership.UserKey) ([]*journal.Event, error) {
	known, err := s.inspect(ctx, key)
	if err != nil {
		return nil, err
	}
	t, err := s.logs.Recent(ctx, key, trailOf(known), timelineMax)
	if err != nil {
		return nil, err
	}
	if err := s.addMergedEvents(ctx, t, known, timelineMax); err != nil {
		return nil, err
	}
	events := slices.Concat(t.Events, t.Linked)
	slices.SortStableFunc(events, func(a, b *journal.Event) int { return cmp.Compare(b.At, a.At) })
	return events, nil
}
