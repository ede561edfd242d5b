package destination

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// discardMax is how many dead letters are fetched at a time.
const discardMax = 2000

// Discarded is the result of discarding dead letters.
type Discarded struct {
	Discarded int `json:"discarded" doc:"Dead letters that were removed without a request."`
	Left      int `json:"left" doc:"Dead letters that were not reached, or that a redrive holds. They remain."`
}

// Discard removes the dead letters that exist now, and sends nothing. When ctx ends it returns the counts so
// far.
func (e *Engine) Discard(ctx context.Context) (Discarded, error) {
	consumer, err := e.deadLetters(ctx)
	if err != nil {
		return Discarded{}, err
	}
	info := consumer.CachedInfo()
	result := Discarded{Left: int(info.NumPending) + info.NumAckPending}
	for result.Left > 0 && ctx.Err() == nil {
		batch, err := consumer.Fetch(min(result.Left, discardMax), jetstream.FetchMaxWait(2*time.Second))
		if err != nil {
			return result, fmt.Errorf("read the dead letters: %w", err)
		}
		var letters []outcome
		for m := range batch.Messages() {
			letters = append(letters, outcome{delivery: &delivery{reply: m.Reply()}})
		}
		if len(letters) == 0 {
			return result, batch.Error()
		}
		if err := e.acknowledgeOnce(context.WithoutCancel(ctx), letters); err != nil {
			return result, fmt.Errorf("discard the dead letters: %w", err)
		}
		result.Discarded, result.Left = result.Discarded+len(letters), result.Left-len(letters)
	}
	return result, nil
}
