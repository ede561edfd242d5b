package usher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/wire/notice"
)

const (
	// viewAgeMax bounds how long an erased user stays in a [MemberSet] whose notice was lost.
	viewAgeMax = time.Hour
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
	reader    *recordReader
	ended     chan error // has room for the error that ends follow
	following sync.WaitGroup
}

// loadView returns a view that has all current members. ctx bounds only the load.
func (c *Client) loadView(ctx context.Context, audience AudienceKey) (*memberView, error) {
	v := &memberView{client: c, members: newMemberTable(), statuses: c.nc.StatusChanged(), ended: make(chan error, 1)}
	if err := v.load(ctx, audience); err != nil {
		v.stop()
		return nil, err
	}
	v.following.Go(func() { v.ended <- v.follow(context.WithoutCancel(ctx)) })
	return v, nil
}

func (v *memberView) load(ctx context.Context, audience AudienceKey) error {
	err := v.subscribe(ctx) // first, so that no erasure falls between the two
	if err != nil {
		return err
	}
	v.reader, err = v.client.openRecordReader(ctx, subject.Transitions(string(audience)))
	if err != nil {
		return err
	}
	for t, err := range v.reader.initial(ctx) {
		if err := v.apply(t, err); err != nil {
			return err
		}
	}
	return nil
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

// follow applies transitions until the reader fails or is stopped.
func (v *memberView) follow(ctx context.Context) error {
	for {
		if err := v.apply(v.reader.next(ctx)); err != nil {
			return err
		}
	}
}

// apply takes the reader's latest result, and returns its error unless reading can continue.
func (v *memberView) apply(t Transition, err error) error {
	switch {
	case errors.Is(err, ErrUnreadable):
		v.fault.CompareAndSwap(nil, new(err))
	case err != nil:
		return err
	default:
		v.members.apply(v.reader.readSeq, t.Key, t.Type)
	}
	return nil
}

// awaitReload returns the reason why the view may have missed something, or nil when it is old or ctx ends.
func (v *memberView) awaitReload(ctx context.Context) error {
	old := time.After(viewAgeMax)
	checks := time.Tick(viewCheckInterval)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-old:
			return nil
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

// check detects dropped notices, and a restore, after which the reader would resume at a sequence of the old stream.
func (v *memberView) check(ctx context.Context) error {
	if dropped, _ := v.notices.Dropped(); dropped != 0 { // -1 if the server has ended the subscription
		return errors.New("notices of erasures were dropped")
	}
	stream, err := v.client.js.Stream(withDefaultTimeout(ctx), subject.StreamTransitions)
	if err != nil {
		return classify(err)
	}
	if !stream.CachedInfo().Created.Equal(v.reader.created) {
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
	if v.reader != nil {
		v.reader.messages.stop()
	}
	v.following.Wait()
}
