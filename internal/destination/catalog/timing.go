package catalog

import (
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// MessageRate returns the most messages a second that a parsed destination sends, in full batches. 0 means no bound.
func MessageRate(cfg *preset.Config) float64 {
	encoder, _ := Encoder(*cfg) // parsing has reported any error
	limits := encoder.Limits()
	return limits.RequestRate(limits.Items) * float64(limits.Items)
}

// deliveryOf implements [control.Kind.Delivery].
func deliveryOf(document, channel []byte) *schedule.Delivery {
	cfg, err := parseJoined(document, channel)
	if err != nil {
		return nil
	}
	delivery := &schedule.Delivery{
		Trigger: cfg.Mode == preset.Trigger,
		Rate:    MessageRate(&cfg),
		MaxAge:  cfg.MaxAge,
	}
	if cfg.Policy != nil {
		delivery.Hours = cfg.Policy.Hours
	}
	return delivery
}

// campaignOf returns [control.Spec.Campaign] for a destination and its document.
func campaignOf(cfg *preset.Config, src []byte) *schedule.Campaign {
	if cfg.Channel == "" {
		return nil
	}
	c := &schedule.Campaign{Name: cfg.Name, Channel: cfg.Channel, Audience: cfg.Audience, Require: cfg.Require}
	if cfg.MaxAge == campaignMaxAge {
		c.DefaultMaxAge = campaignMaxAge
		c.StatesMaxAge = control.StatesMaxAge(escapeForYAML(src))
	}
	return c
}
