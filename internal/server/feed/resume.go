package feed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/wire/records"
)

// A stream starts and resumes from the last transition of each of its visitor's membership records (rule 41 of
// docs/internals/protocol.md). The visitor's actor knows those. So does TRANSITIONS, but it reads a whole file for an
// old one, and stores nothing meanwhile. The stream has joined the hub by then, so it gets every later transition.

const (
	// actorWaitMax bounds the wait for the actor, which refuses while a transition of the visitor is in flight.
	// The pause between two queries doubles from actorPauseMin to actorPauseMax.
	actorWaitMax  = 250 * time.Millisecond
	actorPauseMin = 2 * time.Millisecond
	actorPauseMax = 50 * time.Millisecond
	// turnWaitMax is the longest wait for a turn to search TRANSITIONS, before the actor is asked again.
	turnWaitMax = 5 * time.Second
	// firstAgeMax bounds the age of the transitions that a browser has missed if it has had none. Older ones may be
	// from before the visitor expired, which the actor no longer knew.
	firstAgeMax = 24 * time.Hour
)

// errUnanswered means that the actor has given no usable response, and that nothing was sent.
var errUnanswered = errors.New("the visitor's actor has not answered")

// resume sends the changes after an event ID. If it cannot tell them, as when the ID names no stored transition or
// other audiences were hidden then, it sends the memberships.
func (s *stream) resume(ctx context.Context, eventID string) error {
	if err := s.resumeFromActor(ctx, eventID); !errors.Is(err, errUnanswered) {
		return err
	}
	return s.resumeInTurn(ctx, eventID)
}

// resumeInTurn is resume from TRANSITIONS. Few streams search that at a time, and the others go back to their actors
// now and then. Otherwise the searches of one failover could keep the nodes too busy to answer.
func (s *stream) resumeInTurn(ctx context.Context, eventID string) error {
	for attempt := 0; ; attempt++ {
		select {
		case s.feed.searching <- struct{}{}:
			err := s.resumeFromStream(ctx, eventID)
			<-s.feed.searching
			return err
		case <-time.After(retry.Backoff(attempt, actorWaitMax, turnWaitMax)):
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := s.resumeFromActor(ctx, eventID); !errors.Is(err, errUnanswered) {
			return err
		}
	}
}

func (s *stream) resumeFromActor(ctx context.Context, eventID string) error {
	select {
	case s.feed.reading <- struct{}{}:
		defer func() { <-s.feed.reading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	response, err := s.askActor(ctx)
	if err != nil || response.InDoubt {
		return errUnanswered
	}
	if err := s.readVisibility(); err != nil {
		return err
	}
	if response.Epoch != s.visible.Epoch {
		return errUnanswered
	}
	if s.visitor.anonymous && response.Identified {
		s.concealed = true
	}
	latest := make([]*transition, len(response.Records))
	for i, r := range response.Records {
		latest[i] = s.fromRecord(r)
	}
	return s.resumeFrom(ctx, latest, eventID)
}

func (s *stream) askActor(ctx context.Context) (*records.Response, error) {
	if err := s.feed.files.check(s.feed.closing, s.feed.cfg.Conn); err != nil {
		return nil, err
	}
	if err := s.feed.hub.followElections(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, actorWaitMax)
	defer cancel()
	for attempt := 0; ; attempt++ {
		data, err := query(ctx, s.feed.cfg.Conn, records.Subject, s.visitor.key)
		if err == nil {
			response := new(records.Response)
			return response, json.Unmarshal(data, response)
		}
		pause := retry.Backoff(attempt, actorPauseMin, actorPauseMax)
		if !errors.Is(err, errUnavailable) || retry.Sleep(ctx, pause) != nil {
			return nil, err
		}
	}
}

func (s *stream) resumeFromStream(ctx context.Context, eventID string) error {
	latest, err := s.search(ctx)
	if err != nil {
		return err
	}
	if err := s.readVisibility(); err != nil { // after the transitions, so that it covers them
		return err
	}
	if slices.ContainsFunc(latest, func(t *transition) bool { return t.others }) {
		s.concealed = true
	}
	latest = slices.DeleteFunc(latest, func(t *transition) bool { return s.visible.Hides(t.Audience) })
	return s.resumeFrom(ctx, latest, eventID)
}

// search returns the last transition of each of the visitor's records. The replica that lists them may lag, so it asks
// the leader for later ones.
func (s *stream) search(ctx context.Context) ([]*transition, error) {
	ctx, cancel := context.WithTimeout(ctx, readMax)
	defer cancel()
	filter := subject.UserTransitions(s.user)
	messages, err := jetstreamext.GetLastMsgsFor(ctx, s.feed.js, subject.StreamTransitions, []string{filter})
	if err != nil {
		return nil, err
	}
	latest := make(map[usher.AudienceKey]*transition)
	var last uint64
	for m, err := range messages {
		if errors.Is(err, jetstreamext.ErrNoMessages) {
			break // the visitor has no transitions
		}
		if err != nil {
			return nil, err
		}
		t, err := s.decode(change{sequence: m.Sequence, stored: m.Time, data: m.Data})
		if err != nil {
			return nil, err
		}
		latest[t.Audience] = t
		last = max(last, t.sequence)
	}
	for {
		t, err := s.read(ctx, leader.Query{Seq: last + 1, Next: filter})
		if t == nil {
			return slices.Collect(maps.Values(latest)), err
		}
		latest[t.Audience] = t
		last = t.sequence
	}
}

// resumeFrom is resume, given the last transition of each record that is not hidden.
func (s *stream) resumeFrom(ctx context.Context, latest []*transition, eventID string) error {
	if s.concealed {
		latest = nil
	}
	from, missed, err := s.missedSince(ctx, latest, eventID)
	if errors.Is(err, errUnknownEvent) {
		return s.sendMemberships(ctx, latest)
	}
	if err != nil {
		return err
	}
	s.sent = from
	for _, t := range inOrder(missed) {
		if err := s.sendTransition(t); err != nil {
			return err
		}
	}
	return nil
}

func inOrder(transitions []*transition) []*transition {
	slices.SortFunc(transitions, func(a, b *transition) int { return cmp.Compare(a.sequence, b.sequence) })
	return transitions
}

func (s *stream) sendMemberships(ctx context.Context, latest []*transition) error {
	memberships := []Change{}
	for _, t := range inOrder(latest) {
		if t.Type != usher.Entered {
			continue
		}
		if t.partial {
			stored, err := s.read(ctx, leader.Query{Seq: t.sequence})
			if err != nil {
				return err
			}
			if stored == nil || stored.ID != t.ID || stored.others {
				return errUnanswered
			}
			t = stored
		}
		memberships = append(memberships, t.Change)
	}
	s.sent = positionOf(latest)
	return s.send("memberships", memberships)
}

// errUnknownEvent means that the stored transitions do not lead from a browser's event ID to the present.
var errUnknownEvent = errors.New("unknown event ID")

// missedSince returns the position that an event ID names, and the transitions after it. It undoes those, and checks
// that this gives the ID. If the browser has missed nothing, it reads nothing.
func (s *stream) missedSince(ctx context.Context, latest []*transition, eventID string) (position, []*transition, error) {
	now := positionOf(latest)
	after, ok := s.sequenceOf(eventID)
	if !ok || after > now.sequence {
		return position{}, nil, errUnknownEvent
	}
	from := position{members: now.members}
	if after > 0 {
		named, err := s.find(ctx, latest, after)
		if err != nil {
			return position{}, nil, err
		}
		from.moveTo(named)
	}
	missed, err := s.readAfter(ctx, latest, after)
	for _, t := range missed {
		from.toggle(t)
	}
	if err == nil && s.eventID(from) != eventID {
		err = errUnknownEvent
	}
	return from, missed, err
}

// readAfter reads the records' transitions after a sequence. It follows their predecessors, so that the server
// searches no file.
func (s *stream) readAfter(ctx context.Context, latest []*transition, after uint64) (missed []*transition, err error) {
	for _, last := range latest {
		for sequence := last.sequence; sequence > after; {
			t, err := s.readVisible(ctx, sequence)
			if err != nil {
				return nil, err
			}
			linked := t.Audience == last.Audience && t.predecessor < sequence
			tooOld := after == 0 && time.Since(t.Stored) > firstAgeMax
			if !linked || tooOld {
				return nil, errUnknownEvent
			}
			missed = append(missed, t)
			sequence = t.predecessor
		}
	}
	return missed, nil
}

// find is readVisible, without a read for one of the latest transitions.
func (s *stream) find(ctx context.Context, latest []*transition, sequence uint64) (*transition, error) {
	if i := slices.IndexFunc(latest, func(t *transition) bool { return t.sequence == sequence }); i >= 0 {
		return latest[i], nil
	}
	return s.readVisible(ctx, sequence)
}

// readVisible returns the transition at a sequence, or errUnknownEvent unless the browser may have it.
func (s *stream) readVisible(ctx context.Context, sequence uint64) (*transition, error) {
	t, err := s.read(ctx, leader.Query{Seq: sequence})
	if err != nil {
		return nil, err
	}
	if t == nil || t.others || s.visible.Hides(t.Audience) {
		return nil, errUnknownEvent
	}
	return t, nil
}
