package usher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/leader"
)

// lookupTimeout bounds every lookup, even if its context has a later deadline.
const lookupTimeout = 30 * time.Second

// Members returns the entry transition of each current member of an audience, sorted by key. An audience that
// does not exist has no members.
//
// Members reads the audience's membership records from the stream into memory, and fails after 30 s. For a
// large audience, use [Client.MembersAfter] or [WithMembers].
func (c *Client) Members(ctx context.Context, audience AudienceKey) ([]Transition, error) {
	if !validAudience(audience) {
		return nil, fmt.Errorf("members of %q: %w", audience, ErrAudience)
	}
	members, err := c.current(ctx, subject.Transitions(string(audience)))
	if err != nil {
		return nil, fmt.Errorf("members of %s: %w", audience, err)
	}
	slices.SortFunc(members, func(a, b Transition) int { return cmp.Compare(a.Key, b.Key) })
	return members, nil
}

// Memberships returns the entry transition of each audience of which a user is currently a member, sorted by
// audience. It is empty for an unknown user. Like [Client.Members], it reads the stream and fails after 30 s.
func (c *Client) Memberships(ctx context.Context, key UserKey) ([]Transition, error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return nil, fmt.Errorf("memberships: %w: %w", ErrNoKey, err)
	}
	memberships, err := c.current(ctx, subject.UserTransitions(token))
	if err != nil {
		return nil, fmt.Errorf("memberships of %s: %w", key, err)
	}
	slices.SortFunc(memberships, func(a, b Transition) int { return cmp.Compare(a.Audience, b.Audience) })
	return memberships, nil
}

// register identifies a membership record: the ordered transitions of one user and audience.
type register struct {
	audience AudienceKey
	key      UserKey
}

// current returns the last transition of each membership record that matches the pattern, if it is an entry.
func (c *Client) current(ctx context.Context, pattern string) ([]Transition, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	r, err := c.openRegisters(ctx, pattern)
	if err != nil {
		return nil, err
	}
	defer r.messages.stop()
	open := map[register]Transition{}
	for {
		if more, err := r.more(ctx); err != nil {
			return nil, err
		} else if !more {
			break
		}
		t, err := r.next(ctx)
		if err != nil {
			return nil, err
		}
		at := register{t.Audience, t.Key}
		if t.Type == Entered {
			open[at] = t
		} else {
			delete(open, at)
		}
	}
	members := make([]Transition, 0, len(open))
	for _, t := range open {
		members = append(members, t)
	}
	return members, nil
}

// registers reads the last transition of each membership record, and then all later transitions.
type registers struct {
	client   *Client
	pattern  string
	messages *messageReader
	// last is the stream's last sequence when reading began. Messages up to it form the initial state.
	last uint64
	// left is the consumer's pending count as of the latest message. At 0 the reader has caught up.
	left uint64
	// read is the stream sequence of the latest message read.
	read uint64
}

func (c *Client) openRegisters(ctx context.Context, pattern string) (*registers, error) {
	stream, err := c.js.Stream(bounded(ctx), subject.StreamTransitions)
	if err != nil {
		return nil, classify(err)
	}
	consumer, err := stream.OrderedConsumer(bounded(ctx), jetstream.OrderedConsumerConfig{
		FilterSubjects:    []string{pattern},
		DeliverPolicy:     jetstream.DeliverLastPerSubjectPolicy,
		InactiveThreshold: time.Minute,
	})
	if err != nil {
		return nil, classify(err)
	}
	messages, err := consumer.Messages()
	if err != nil {
		return nil, classify(err)
	}
	return &registers{
		client:   c,
		pattern:  pattern,
		messages: newMessageReader(messages),
		last:     stream.CachedInfo().State.LastSeq,
		left:     consumer.CachedInfo().NumPending,
		read:     consumer.CachedInfo().Delivered.Stream,
	}, nil
}

// more reports whether any of the initial state is still unread. A consumer on a lagging replica may wrongly
// report nothing pending, so more confirms that with the stream's leader.
func (r *registers) more(ctx context.Context) (bool, error) {
	if r.left > 0 || r.read >= r.last {
		return r.left > 0, nil
	}
	m, err := leader.Get(ctx, r.client.nc, subject.StreamTransitions, leader.Query{Seq: r.read + 1, Next: r.pattern})
	if err != nil {
		return false, classify(err)
	}
	return m != nil && m.Seq <= r.last, nil
}

// next returns the next message, decoded.
func (r *registers) next(ctx context.Context) (Transition, error) {
	m, err := r.messages.next(ctx)
	switch {
	case errors.Is(err, jetstream.ErrMsgIteratorClosed):
		return Transition{}, fmt.Errorf("%w: %w", ErrClosed, err)
	case err != nil:
		return Transition{}, classify(err)
	}
	meta, err := m.Metadata()
	if err != nil {
		return Transition{}, err
	}
	r.left, r.read = meta.NumPending, meta.Sequence.Stream
	t, err := r.client.decode(m.Subject(), m.Data(), m.Headers())
	if err != nil {
		return Transition{}, err
	}
	t.Current = meta.Sequence.Stream <= r.last
	return t, nil
}

// watchStream returns a watcher that delivers the current members, and then every transition.
func (c *Client) watchStream(ctx context.Context, audience AudienceKey) (*Watcher, error) {
	pattern := subject.TransitionsAll
	if audience != AllAudiences {
		pattern = subject.Transitions(string(audience))
	}
	r, err := c.openRegisters(ctx, pattern)
	if err != nil {
		return nil, err
	}
	// Until the reader has caught up, remember the members delivered. A recreated consumer also delivers
	// older messages, and an exit of one of these members must not be skipped.
	told := map[register]struct{}{}
	next := func(ctx context.Context) (Transition, error) {
		for {
			t, err := r.next(ctx)
			if err != nil {
				return Transition{}, err
			}
			if !t.Current {
				told = nil // caught up: no later transition is Current
				return t, nil
			}
			at := register{t.Audience, t.Key}
			if _, known := told[at]; t.Type == Entered || known {
				told[at] = struct{}{}
				return t, nil
			}
		}
	}
	return &Watcher{next: next, stop: r.messages.stop}, nil
}

// bounded applies attemptTimeout to a context without a deadline. It is for short calls: the timer is
// released when it fires, so there is no cancel function.
func bounded(ctx context.Context) context.Context {
	if _, ok := ctx.Deadline(); ok {
		return ctx
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	context.AfterFunc(ctx, cancel)
	return ctx
}
