package webhook

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/usher-audiences/usher"
)

// answerMax is how long a receiver may take to answer.
const answerMax = 15 * time.Second

// Config says who is told of what.
type Config struct {
	Name     string // by which the installation knows how far it has come
	URL      string
	Secret   string            // of the signature; may be missing with Segment
	Audience usher.AudienceKey // default all
	// Segment sends track calls, "Audience Entered" and "Audience Exited", in
	// place of the transition as Usher has it.
	Segment bool
	// Attempts is after how many a transition is parked. Default 12: some 20
	// minutes.
	Attempts int
	// Private allows receivers at addresses of this machine and of private
	// networks.
	Private bool
	Logger  *slog.Logger
}

// Hook tells one receiver.
type Hook struct {
	cfg    Config
	signer *standardwebhooks.Webhook // nil without a secret
	client *http.Client
}

// New checks what is asked for.
func New(cfg Config) (*Hook, error) {
	if cfg.Attempts == 0 {
		cfg.Attempts = 12
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	h := &Hook{cfg: cfg, client: &http.Client{
		Timeout: answerMax, Transport: transport(cfg.Private),
		// One that goes elsewhere has to be told so: what is signed is for one.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	u, err := url.Parse(cfg.URL)
	switch {
	case err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http":
		return nil, fmt.Errorf("webhook %s: the URL must start with https:// or http://", cfg.Name)
	case cfg.Attempts < 0:
		return nil, fmt.Errorf("webhook %s: invalid number of attempts: %d", cfg.Name, cfg.Attempts)
	case cfg.Secret == "" && cfg.Segment:
		return h, nil
	}
	if h.signer, err = standardwebhooks.NewWebhook(cfg.Secret); err != nil {
		return nil, fmt.Errorf("webhook %s: the secret must be whsec_ followed by base64, such as from `openssl rand -base64 32`: %w", cfg.Name, err)
	}
	return h, nil
}

// Run tells the receiver of each transition from where it left off, until ctx
// ends.
func (h *Hook) Run(ctx context.Context, client *usher.Client) error {
	return client.Consume(ctx, h.cfg.Name, h.cfg.Audience, func(ctx context.Context, t usher.Transition) error {
		err := h.send(ctx, &t)
		if err != nil && ctx.Err() == nil {
			h.cfg.Logger.Warn("webhook delivery failed", "webhook", h.cfg.Name, "id", t.ID(), "err", err)
		}
		return err
	}, usher.WithAttempts(h.cfg.Attempts))
}

// Again sends what was parked once more, and returns how much is done.
func (h *Hook) Again(ctx context.Context, client *usher.Client) (int, error) {
	return client.ConsumeParked(ctx, h.cfg.Name, h.cfg.Audience, func(ctx context.Context, p usher.Parked) error {
		return h.send(ctx, &p.Transition)
	})
}

// send succeeds if the receiver answers with 2xx.
func (h *Hook) send(ctx context.Context, t *usher.Transition) error {
	body, err := h.body(t)
	if err != nil {
		return errors.Join(usher.ErrPark, err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, h.cfg.URL, bytes.NewReader(body))
	if err != nil {
		return errors.Join(usher.ErrPark, err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "usher")
	if err := h.sign(r.Header, t.ID(), body); err != nil {
		return errors.Join(usher.ErrPark, err)
	}
	answer, err := h.client.Do(r)
	if err != nil {
		var failed *url.Error // it has the URL, perhaps with a password
		if errors.As(err, &failed) {
			err = failed.Err
		}
		return err
	}
	const readMax = 64 << 10 // so that the connection can be used again
	_, _ = io.CopyN(io.Discard, answer.Body, readMax)
	_ = answer.Body.Close()
	switch {
	case answer.StatusCode/100 == 2:
		return nil
	case answer.StatusCode == http.StatusGone:
		return fmt.Errorf("%w: the destination responded 410 Gone", usher.ErrPark)
	default:
		return fmt.Errorf("the destination responded %s", answer.Status)
	}
}

func (h *Hook) sign(header http.Header, id string, body []byte) error {
	if h.signer == nil {
		return nil
	}
	now := time.Now()
	signature, err := h.signer.Sign(id, now, body)
	header.Set(standardwebhooks.HeaderWebhookID, id)
	header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
	header.Set(standardwebhooks.HeaderWebhookSignature, signature)
	return err
}

// segmentCall is a transition as a call of the Segment spec.
type segmentCall struct {
	Type        string         `json:"type"`
	Event       string         `json:"event"`
	UserID      string         `json:"userId,omitempty"`
	AnonymousID string         `json:"anonymousId,omitempty"`
	MessageID   string         `json:"messageId"`
	Timestamp   time.Time      `json:"timestamp"`
	Properties  map[string]any `json:"properties"`
}

func (h *Hook) body(t *usher.Transition) ([]byte, error) {
	if !h.cfg.Segment {
		return json.Marshal(t)
	}
	entered := t.Type == usher.Entered
	call := segmentCall{
		Type: "track", Event: "Audience Exited", UserID: t.UserID, AnonymousID: t.AnonymousID, MessageID: t.ID(), Timestamp: t.At,
		Properties: map[string]any{"audience_key": t.Audience, string(t.Audience): entered},
	}
	if entered {
		call.Event = "Audience Entered"
	}
	return json.Marshal(call)
}
