package why

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// replaysMax bounds the results that [Replays] keeps.
	replaysMax = 1024
	// replayRetry is how long a replay that has failed is not tried again.
	replayRetry = time.Minute
)

// Replays keeps the results of a node's replays, because an open page repeats its request every few seconds. It
// keeps no id and no trait, so an erasure need not reach it. The zero value is ready for concurrent use.
type Replays struct {
	mu      sync.Mutex
	results map[replayID]replayed
}

// replayID is a hash of all that decides a replay's result.
type replayID [sha256.Size]byte

type replayed struct {
	x       *membership.Explanation // nil after a failure
	retryAt time.Time               // after a failure
}

func (r *Replays) get(id replayID) (x *membership.Explanation, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	result := r.results[id]
	return result.x, result.x != nil || time.Now().Before(result.retryAt)
}

func (r *Replays) put(id replayID, result replayed) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.results == nil || len(r.results) >= replaysMax {
		r.results = make(map[replayID]replayed)
	}
	r.results[id] = result
}

// replay returns the membership, the gates and the rule's result at an instant, or nil if they are not known.
func (r *Reader) replay(ctx context.Context, known *actors.Inspection, now *membership.Explanation, at int64) *membership.Explanation {
	seq := known.Seq
	if known.LastMessage > at { // further messages cannot change that instant
		seq = 0
	}
	id := replayID(sha256.Sum256(fmt.Appendf(nil, "%q %q %d %d %d %d", known.Key, now.Audience, now.Revision, at, seq, known.Erased)))
	if x, ok := r.Replays.get(id); ok {
		return x
	}
	x, err := r.Explain(ctx, past.Question{Key: known.Key, Audience: now.Audience, At: at})
	if err != nil {
		if !errors.Is(ctx.Err(), context.Canceled) {
			r.Replays.put(id, replayed{retryAt: time.Now().Add(replayRetry)})
		}
		return nil
	}
	x = &membership.Explanation{Version: x.Version, Member: x.Member, When: membership.Explained{True: x.When.True}, Gates: x.Gates, Unknown: x.Unknown}
	r.Replays.put(id, replayed{x: x})
	return x
}
