package bus

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/ingest"
)

// ingestRoom is kept free in a message for the server's own headers.
const ingestRoom = 4096

// Event is one event of a producer: whose it is, and its JSON.
type Event struct {
	Key     subject.Token
	Payload []byte
}

// Ingest stores events, in their order for each key unless one has to be sent
// again, and returns when the logs have acknowledged all of them. What is in
// doubt is sent again until ctx ends; the error then wraps [ErrNotStored]. So an
// event may be stored twice, and is told apart by its messageId. For that to work,
// all calls together send at most 256 events of a key while one is unacknowledged.
// Under load, the events of all calls are sent in batches through a node.
//
// Of an event that is larger than the server takes as much is stored as it does:
// a node rejects it as too large.
func (c *Conn) Ingest(ctx context.Context, events []Event) error {
	largest := max(int(c.nc.MaxPayload())-ingestRoom, 0)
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
type ingestTimeout struct{ patience }

func (t *ingestTimeout) Current() time.Duration      { return t.now() }
func (t *ingestTimeout) Answered(took time.Duration) { t.answered(took) }
func (t *ingestTimeout) Missed(sent time.Time)       { t.missed(sent) }
