package usher

import (
	"context"
	"errors"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/leader"
)

const (
	// freshFor is how long after its arrival a transition gets its first attempt
	// without a check that the stream still has it.
	freshFor = 100 * time.Millisecond
	// registerKept is how many transitions of one audience and user the stream keeps.
	registerKept = 64
)

// errErased reports that the user was erased while the transition waited in memory.
var errErased = errors.New("the user was erased")

// try makes attempt n at a transition, unless its user has been erased. The error is
// the callback's, [errErased] or [errEnding].
func (c *consumption) try(ctx context.Context, d *delivery, n int) error {
	if n > 1 || time.Since(d.came) >= freshFor {
		if err := c.checkErased(ctx, d); err != nil {
			return err
		}
	}
	return c.do(ctx, d.transition)
}

// checkErased returns errErased if the transition's user was erased. It retries until the server responds. A
// client that may not read single messages skips the check.
func (c *consumption) checkErased(ctx context.Context, d *delivery) error {
	for wait := retryWaitMin; !c.unchecked.Load(); wait = min(2*wait, retryWaitMax) {
		erased, err := c.lookUp(ctx, d)
		switch {
		case err == nil && erased:
			return errErased
		case err == nil:
			return nil
		case leader.Denied(c.client.nc, subject.StreamTransitions):
			c.unchecked.Store(true)
		case !c.rest(wait):
			return errEnding
		}
	}
	return nil
}

// lookUp reports whether an erasure removed the transition from the stream. A missing transition was erased,
// unless enough later ones of its membership record have displaced it.
func (c *consumption) lookUp(ctx context.Context, d *delivery) (erased bool, err error) {
	if m, err := leader.Get(bounded(ctx), c.client.nc, subject.StreamTransitions, leader.Query{Seq: d.seq}); err != nil || m != nil {
		return false, err
	}
	c.mu.Lock()
	register := d.msg.Subject()
	c.mu.Unlock()
	m, err := leader.Get(bounded(ctx), c.client.nc, subject.StreamTransitions, leader.Query{Last: register})
	if err != nil || m == nil {
		return err == nil, err
	}
	last, unreadable := c.client.decode(register, m.Data, nil)
	return unreadable == nil && last.N < d.transition.N+registerKept, nil
}
