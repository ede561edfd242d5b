package usher

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// freshFor is how long after its arrival a transition gets its first attempt
	// without a check that the stream still has it.
	freshFor = 100 * time.Millisecond
	// registerKept is how many transitions of one audience and user the stream keeps.
	registerKept = 64
	// getTransition is where the leader of the stream answers requests for single messages.
	getTransition = "$JS.API.STREAM.MSG.GET." + subject.StreamTransitions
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

// checkErased retries until the server answers. A client that is not permitted to read
// single messages skips the check.
func (c *consumption) checkErased(ctx context.Context, d *delivery) error {
	for wait := retryWaitMin; !c.unchecked.Load(); wait = min(2*wait, retryWaitMax) {
		erased, err := c.lookUp(ctx, d)
		switch {
		case err == nil && erased:
			return errErased
		case err == nil:
			return nil
		case lookUpDenied(c.client.nc.LastError()):
			c.unchecked.Store(true)
		case !c.rest(wait):
			return errEnding
		}
	}
	return nil
}

func lookUpDenied(err error) bool {
	return errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), getTransition)
}

// lookUp asks the stream. A missing transition was erased, unless enough later ones of
// its register have displaced it.
func (c *consumption) lookUp(ctx context.Context, d *delivery) (erased bool, err error) {
	if m, err := c.fromLeader(ctx, map[string]any{"seq": d.seq}); err != nil || m != nil {
		return false, err
	}
	c.mu.Lock()
	register := d.msg.Subject()
	c.mu.Unlock()
	m, err := c.fromLeader(ctx, map[string]any{"last_by_subj": register})
	if err != nil || m == nil {
		return err == nil, err
	}
	last, unreadable := c.client.decode(register, m, nil)
	return unreadable == nil && last.N < d.transition.N+registerKept, nil
}

// fromLeader returns the body of a stored transition, nil if there is none. A replica that
// lags behind would report a new one as missing.
func (c *consumption) fromLeader(ctx context.Context, query map[string]any) ([]byte, error) {
	body, err := json.Marshal(query)
	if err != nil {
		return nil, err
	}
	m, err := c.client.nc.RequestWithContext(bounded(ctx), getTransition, body)
	if err != nil {
		return nil, err
	}
	var answer struct {
		Error   *jetstream.APIError `json:"error"`
		Message struct {
			Data []byte `json:"data"`
		} `json:"message"`
	}
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		return nil, err
	}
	if answer.Error != nil && answer.Error.ErrorCode != jetstream.JSErrCodeMessageNotFound {
		return nil, answer.Error
	}
	return answer.Message.Data, nil
}
