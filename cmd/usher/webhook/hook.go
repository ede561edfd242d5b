// Package webhook delivers transitions to one HTTP receiver.
//
// Deprecated: use a stored destination or `usher webhooks`, which have more
// options. This package forwards to the same delivery engine.
package webhook

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// ErrPrivate is returned when a receiver is not on the public Internet.
var ErrPrivate = preset.ErrPrivate

// Config describes a webhook.
type Config struct {
	Name     string // of its durable consumer
	URL      string
	Secret   string            // signs the requests; optional with Segment
	Audience usher.AudienceKey // default: all
	Segment  bool              // send Segment track calls instead of transitions
	Attempts int               // before a transition becomes a dead letter. Default 12
	Private  bool              // allow loopback and private addresses
	Logger   *slog.Logger
}

// Hook delivers to one receiver.
type Hook struct{ cfg *destination.Config }

// New validates the configuration.
func New(cfg Config) (*Hook, error) {
	if cfg.Attempts < 0 {
		return nil, fmt.Errorf("webhook %s: invalid number of attempts: %d", cfg.Name, cfg.Attempts)
	}
	d := preset.Config{Name: cfg.Name, URL: cfg.URL, Secrets: []string{cfg.Secret}, Audience: cfg.Audience, Attempts: cfg.Attempts}
	if cfg.Segment {
		d.Body = "segment"
	}
	sender, err := catalog.Open(d, outbound.Policy{Trusted: true, AllowPrivate: cfg.Private})
	if err != nil {
		return nil, fmt.Errorf("webhook %s: %w", cfg.Name, err)
	}
	return &Hook{&destination.Config{Destination: d, Sender: sender, Logger: cfg.Logger}}, nil
}

// Run delivers from the stored position until ctx ends. After a restore it waits for
// `usher webhooks FILE --resume`, with a file that has the same name and audience.
func (h *Hook) Run(ctx context.Context, client *usher.Client) error {
	engine, err := destination.New(client.Conn(), *h.cfg)
	if err != nil {
		return err
	}
	return engine.Run(ctx)
}

// Again redrives the dead letters. It returns how many were sent, and a failure
// if there was one.
func (h *Hook) Again(ctx context.Context, client *usher.Client) (int, error) {
	engine, err := destination.New(client.Conn(), *h.cfg)
	if err != nil {
		return 0, err
	}
	result, err := engine.Redrive(ctx)
	if err == nil {
		err = result.Err
	}
	return result.Sent, err
}
