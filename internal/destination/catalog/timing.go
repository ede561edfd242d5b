package catalog

import (
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// deliveryOf implements [control.Kind.Delivery].
func deliveryOf(document, channel []byte) *schedule.Delivery {
	cfg, err := parseJoined(document, channel)
	if err != nil {
		return nil
	}
	encoder, _ := Encoder(cfg) // parsing has reported any error
	limits := encoder.Limits()
	delivery := &schedule.Delivery{
		Trigger: cfg.Mode == preset.Trigger,
		Rate:    limits.RequestRate(limits.Items) * float64(limits.Items),
		MaxAge:  cfg.MaxAge,
	}
	if cfg.Policy != nil {
		delivery.Hours = cfg.Policy.Hours
	}
	return delivery
}
