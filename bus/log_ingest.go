package bus

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/ingest"
)

// ingestHeadersMax is the space reserved in a message for the server's headers.
const ingestHeadersMax = 4096

// Event is a producer's event: its user's key and its JSON.
type Event struct {
	Key     subject.Token
	Payload []byte
}

// Ingest stores events, and returns when the logs have acknowledged all of them. Each key's events keep their
// order unless one is retried. Unacknowledged events are retried until ctx ends; the error then wraps
// [ErrNotStored]. So an event may be stored twice, and is deduplicated by its messageId. For that to work,
// all calls together send at most 256 events of a key while one is unacknowledged. Under load, the events of
// all calls are sent in batches through a node.
//
// An event above the server's size limit is truncated, and a node then rejects it as too large.
func (c *Conn) Ingest(ctx context.Context, events []Event) error {
	largest := max(int(c.nc.MaxPayload())-ingestHeadersMax, 0)
	messages := make([]ingest.Message, len(events))
	for i, e := range events {
		messages[i] = ingest.Message{Kind: subject.KindEvents, Key: e.Key, Payload: e.Payload[:min(len(e.Payload), largest)]}
	}
	if failed, err := c.ingest.Store(ctx, messages...); failed > 0 {
		return fmt.Errorf("%d of %d events: %w: %w", failed, len(events), ErrNotStored, err)
	}
	return nil
}

// ingestTimeout adapts the timeout of events to the measured round trips.
type ingestTimeout struct{ adaptiveTimeout }

func (t *ingestTimeout) Current() time.Duration      { return t.current() }
func (t *ingestTimeout) Answered(took time.Duration) { t.observe(took) }
func (t *ingestTimeout) Missed(sent time.Time)       { t.missed(sent) }
