package jsclient

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// pacedBatch bounds the messages of a background scan that live events can queue behind on the connection.
	pacedBatch = 250
	// pacedPauseMax keeps the pause after a slow batch far below the consumer's timeouts.
	pacedPauseMax = 100 * time.Millisecond
)

type backgroundKey struct{}

// InBackground returns a context whose scans leave processors to live events.
func InBackground(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

// Yield makes background scans pause as long as they may after each batch, until resume is called.
func (c *Client) Yield() (resume func()) {
	c.yielding.Add(1)
	return func() { c.yielding.Add(-1) }
}

// paced adds a pause after each batch of a background scan. It is long enough for a batch of each other such scan,
// and half a batch more, up to pacedPauseMax. It is that long during a [Client.Yield].
func (c *Client) paced(each func(*nats.Msg, Metadata) error) func(*nats.Msg, Metadata) error {
	began := time.Now()
	return func(m *nats.Msg, meta Metadata) error {
		if meta.delivery%pacedBatch == 0 {
			took, others := time.Since(began), c.pacedScans.Load()-1
			pause := took*time.Duration(others) + took/2
			if pause > pacedPauseMax || c.yielding.Load() > 0 {
				pause = pacedPauseMax
			}
			time.Sleep(pause)
			began = time.Now()
		}
		return each(m, meta)
	}
}
