//go:build languages

package pipeline

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	users      = 24
	eventEvery = 150 * time.Millisecond
	// takesMax is the duration of the steady load's slowest handler.
	takesMax = 5 * time.Second
)

// producer writes to the team's stream, and retries each event until it is stored.
type producer struct {
	ctx     context.Context
	js      jetstream.JetStream
	ledger  *ledger
	writing sync.WaitGroup
	// regions is how many subjects each user has, which the events take in turn.
	regions, turn atomic.Int64
	// publishing is locked for reading during each attempt.
	publishing sync.RWMutex
}

// start writes a steady load until stop is called.
func (p *producer) start(random *rand.Rand) (stop func()) {
	return sync.OnceFunc(retry.Every(eventEvery, func(time.Time) {
		p.write(fmt.Sprint("user", random.IntN(users)), drawJob(random))
	}))
}

// drawJob keeps about four handlers busy.
func drawJob(random *rand.Rand) job {
	switch percent := random.IntN(100); {
	case percent < 1:
		return job{failures: attempts}
	case percent < 4:
		return job{failures: 1}
	case percent < 18:
		return job{takes: between(random, 2*time.Second, takesMax)}
	case percent < 45:
		return job{takes: between(random, 0, time.Second)}
	}
	return job{}
}

func between(random *rand.Rand, least, most time.Duration) time.Duration {
	return (least + time.Duration(random.Int64N(int64(most-least)))).Round(time.Millisecond)
}

// write stores an event in the background.
func (p *producer) write(user string, j job) event {
	e := p.ledger.addEvent(user, j)
	p.writing.Go(func() {
		for p.publish(e) != nil && retry.Sleep(p.ctx, pollEvery) == nil {
			continue
		}
	})
	return e
}

func (p *producer) publish(e event) error {
	p.publishing.RLock()
	defer p.publishing.RUnlock()
	ctx, cancel := context.WithTimeout(p.ctx, requestTimeout)
	defer cancel()
	region := int(p.turn.Add(1) % p.regions.Load())
	body := fmt.Appendf(nil, `{"message_id": %q, "customer": %q}`, e.id, e.user)
	_, err := p.js.Publish(ctx, orderSubject(region, e.user), body, jetstream.WithMsgID(e.id))
	return err
}

func orderSubject(region int, user string) string {
	return fmt.Sprintf("orders.region%d.%s", region, user)
}
