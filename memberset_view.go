package usher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/wire/notice"
)

const (
	// viewAgeMax bounds how long an erased user stays in a [MemberSet] whose notice was lost.
	viewAgeMax = time.Hour
	// differencesMax bounds the users whom a comparison with the nodes looks up one by one.
	differencesMax = 10_000
	// viewCheckInterval is how often a view checks for the faults that its reader does not report.
	viewCheckInterval = 10 * time.Second
)

// memberView is one load of a [MemberSet], and the subscriptions that keep it up to date.
type memberView struct {
	client  *Client
	members *memberTable
	fault   atomic.Pointer[error] // the result of [MemberSet.Err]

	statuses  chan nats.Status // changes of the connection since before the load
	notices   *nats.Subscription
	reader    *backlog.Reader
	cancel    context.CancelFunc // ends following; nil before it begins
	ended     chan error         // has room for the error that ends following
	following sync.WaitGroup
}

// loadView returns a view that has all current members. ctx bounds only the load.
func (c *Client) loadView(ctx context.Context, audience AudienceKey) (*memberView, error) {
	v := &memberView{client: c, members: newMemberTable(), statuses: c.nc.StatusChanged(), ended: make(chan error, 1)}
	if err := v.load(ctx, audience); err != nil {
		v.stop()
		return nil, err
	}
	ctx, v.cancel = context.WithCancel(context.WithoutCancel(ctx))
	v.following.Go(func() { v.ended <- classify(v.reader.Follow(ctx, v.apply)) })
	return v, nil
}

func (v *memberView) load(ctx context.Context, audience AudienceKey) error {
	err := v.subscribe(ctx) // first, so that no erasure falls between the two
	if err != nil {
		return err
	}
	v.reader, err = v.client.openReader(ctx, subject.Transitions(string(audience)), audience)
	if err != nil {
		return classify(err)
	}
	v.reader.BridgeChanges = true
	return classify(v.reader.Load(ctx, backlog.KeepKeys, v.apply))
}

// subscribe subscribes to the notices of erasures.
func (v *memberView) subscribe(ctx context.Context) (err error) {
	nc := v.client.nc
	before := nc.LastError()
	v.notices, err = nc.Subscribe(notice.SubjectErased, func(m *nats.Msg) {
		var erased notice.Erased
		if json.Unmarshal(m.Data, &erased) == nil { // otherwise it counts as lost
			v.members.erase(erased.Sequences)
		}
	})
	if err != nil {
		return classify(err)
	}
	if err := roundTrip(withDefaultTimeout(ctx), nc); err != nil {
		return classify(err)
	}
	// A refusal arrives before the flush's response.
	denial := natslink.Denial(nc, notice.SubjectErased)
	if denial != nil && denial != before { //nolint:errorlint // compares identity
		return fmt.Errorf("%w: use a subscriber's credentials, and the current files of deploy/nats", denial)
	}
	return nil
}

// apply takes the reader's next message. An unreadable one is a fault, but does not end the reading.
func (v *memberView) apply(m *backlog.Message) error {
	switch t, err := v.decode(m); {
	case err != nil:
		v.fault.CompareAndSwap(nil, new(err))
	case t.Cause == CauseChanged: // the membership continues between such an exit and its entry
		v.members.apply(m.Seq, t.Key, Entered)
	default:
		v.members.apply(m.Seq, t.Key, t.Type)
	}
	return nil
}

// decode returns at least the type and the key of a transition.
func (v *memberView) decode(m *backlog.Message) (Transition, error) {
	if !m.Bare {
		return v.client.decode(m.Subject, m.Data, m.Header)
	}
	_, token, _ := subject.ParseTransition(m.Subject) // otherwise the token is invalid
	key, err := subject.Decode(token)
	if err != nil {
		return Transition{}, fmt.Errorf("%s: %w: %w", m.Subject, ErrUnreadable, err)
	}
	return Transition{Type: Entered, Key: UserKey(strings.Clone(key))}, nil // the clone frees the subject
}

// awaitReload returns the reason why the view may have missed something, or nil when ctx ends. It also returns nil
// at a tick of old, unless the nodes confirm the view.
func (v *memberView) awaitReload(ctx context.Context, audience AudienceKey, old <-chan time.Time) error {
	checks := time.Tick(viewCheckInterval)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-old:
			if !v.agreesWithNodes(ctx, audience) && len(v.statuses) == 0 { // a change of status is reported below
				return nil
			}
		case <-v.statuses:
			return nats.ErrDisconnected
		case err := <-v.ended:
			return err
		case <-checks:
			if err := v.check(ctx); err != nil {
				return err
			}
		}
	}
}

// agreesWithNodes reports whether the nodes list the view's members. They have the keys in memory, while a load reads
// every file with an entry.
//
// The list only decides whether to load. It cannot replace a load, because it has no sequences, and may lag behind the
// stream. If Ann enters after her page was listed, she differs at first, so each difference is looked up again.
func (v *memberView) agreesWithNodes(ctx context.Context, audience AudienceKey) bool {
	if v.fault.Load() != nil {
		return false
	}
	ctx, stop := v.client.whileConnected(ctx) // look-ups would retry, while [MemberSet.Err] must report the outage
	defer stop()
	v.members.dropErased()
	listed := make(map[UserKey]struct{}, v.members.size())
	for after := UserKey(""); ; {
		page, err := v.client.MembersAfter(ctx, audience, after, math.MaxInt32)
		if err != nil {
			return false
		}
		for _, m := range page.Members {
			listed[m.Key] = struct{}{}
		}
		after = page.Next
		if after == "" {
			break
		}
	}
	differences := v.members.differences(listed)
	return len(differences) <= differencesMax && !slices.ContainsFunc(differences, func(key UserKey) bool {
		member, err := v.client.IsMember(ctx, audience, key)
		return err != nil || member != v.members.has(key)
	})
}

// check detects dropped notices, and a restore, after which the reader would resume at a sequence of the old stream.
func (v *memberView) check(ctx context.Context) error {
	if dropped, _ := v.notices.Dropped(); dropped != 0 { // -1 if the server has ended the subscription
		return errors.New("notices of erasures were dropped")
	}
	stream, err := v.client.js.Stream(withDefaultTimeout(ctx), subject.StreamTransitions)
	if err != nil {
		return classify(err)
	}
	if !stream.CachedInfo().Created.Equal(v.reader.Stream().Created) {
		return errors.New("the stream of transitions was replaced")
	}
	return nil
}

func (v *memberView) markStale(cause error) {
	v.fault.Store(new(fmt.Errorf("%w: %w", ErrStale, cause)))
}

// stop releases a view, which may be partly loaded.
func (v *memberView) stop() {
	v.client.nc.RemoveStatusListener(v.statuses)
	if v.notices != nil {
		_ = v.notices.Unsubscribe() // fails only if the connection is closed
	}
	if v.cancel != nil {
		v.cancel()
	}
	v.following.Wait()
	if v.reader != nil {
		v.reader.Close()
	}
}
