package feed

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api/ofrep"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
)

// recheckEvery is how often outdated NATS files are checked again. The server logs each check.
const recheckEvery = 10 * time.Second

var errOutdated = fmt.Errorf("%w: OpenFeature needs this release's NATS configuration files; `usher doctor` lists the missing lines", errors.ErrUnsupported)

// ServeFlags serves OFREP with the public values of one visitor.
func (f *Feed) ServeFlags(w http.ResponseWriter, r *http.Request, site Site) {
	w.Header().Add("Access-Control-Expose-Headers", "ETag")
	ofrep.Serve(w, r, func(ctx context.Context, target ofrep.Target) (*ofrep.Flags, error) {
		v, err := identify(site.Secret, target)
		if err != nil {
			return nil, err
		}
		return f.readFlags(ctx, v)
	})
}

// identify applies the rules of the stream: a user needs a signed token, and an anonymous
// visitor an ID that cannot be guessed.
func identify(secret string, target ofrep.Target) (visitor, error) {
	if target.Token == "" {
		if len(target.Key) < anonymousMin {
			return visitor{}, fmt.Errorf("%w: without usherToken, targetingKey must be an anonymous ID of at least %d characters", ofrep.ErrContext, anonymousMin)
		}
		return visitor{key: target.Key, anonymous: true}, nil
	}
	v, err := verify(secret, target.Token)
	switch {
	case err != nil:
		return visitor{}, fmt.Errorf("%w: %w", ofrep.ErrForbidden, err)
	case v.key != target.Key:
		return visitor{}, fmt.Errorf("%w: usherToken is not for this targetingKey", ofrep.ErrForbidden)
	default:
		return v, nil
	}
}

func (f *Feed) readFlags(ctx context.Context, v visitor) (*ofrep.Flags, error) {
	if err := f.files.check(f.closing, f.cfg.Conn); err != nil {
		return nil, err
	}
	var attempts retries
	for {
		flags, err := f.queryFlags(ctx, v)
		pause, again := attempts.next(err)
		if !again || retry.Sleep(ctx, pause) != nil {
			return flags, err
		}
	}
}

// queryFlags makes one attempt. It has a slot only for that long, so a partition that moves delays no other.
func (f *Feed) queryFlags(ctx context.Context, v visitor) (*ofrep.Flags, error) {
	ctx, cancel := context.WithTimeout(ctx, queryMax)
	defer cancel()
	select {
	case f.evaluating <- struct{}{}:
		defer func() { <-f.evaluating }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	var rollouts []usher.AudienceKey
	return readAs(v, func(key usher.UserKey) (*ofrep.Flags, bool, error) {
		data, err := query(ctx, f.cfg.Conn, subject.RequestPublicFlags, key)
		if err != nil {
			return nil, false, err
		}
		flags, err := f.flagDecoder.Decode(data)
		if err != nil {
			return nil, false, err
		}
		if key == v.key {
			rollouts = flags.Rollouts
		}
		flags.Rollouts = rollouts // a concealed ID keeps its own: nothing else in an empty history depends on the key
		return flags, flags.Profile.Identified, nil
	})
}

// filesCheck remembers whether the NATS servers permit public queries.
type filesCheck struct {
	mu      sync.Mutex
	checked time.Time
	err     error
}

func (c *filesCheck) check(ctx context.Context, nc *nats.Conn) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	pause := pollMin
	if errors.Is(c.err, errOutdated) {
		pause = recheckEvery
	}
	retryIsDue := c.err != nil && time.Since(c.checked) >= pause
	if c.checked.IsZero() || retryIsDue {
		c.err = natsconf.Check(ctx, nc)
		if errors.Is(c.err, natsconf.ErrOutdated) {
			c.err = errOutdated
		}
		c.checked = time.Now()
	}
	return c.err
}
