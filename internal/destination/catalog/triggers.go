package catalog

import (
	"context"
	"slices"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

// TriggerAudiences returns the audiences on which the stored triggers depend, sorted: each trigger's own, its require,
// and its channel's exclude. A paused trigger counts, because it keeps its entries. A trigger of all audiences
// depends on each audience of users among the definitions.
func TriggerAudiences(ctx context.Context, s *control.Service, definitions []*audience.Definition) ([]usher.AudienceKey, error) {
	destinations, err := s.Resources(ctx, Kind)
	if err != nil || len(destinations) == 0 {
		return nil, err
	}
	channels, err := s.Resources(ctx, control.KindChannel)
	if err != nil {
		return nil, err
	}
	documents := make(map[string][]byte, len(channels))
	for i := range channels {
		documents[channels[i].Name] = channels[i].Spec
	}
	var keys []usher.AudienceKey
	for i := range destinations {
		cfg, err := parseJoined(destinations[i].Spec, documents[destinations[i].Channel])
		if err != nil || cfg.Mode != preset.Trigger { // an invalid destination sends nothing
			continue
		}
		keys = slices.Concat(keys, sources(&cfg, definitions), []usher.AudienceKey{cfg.Require, excluded(&cfg)})
	}
	keys = slices.DeleteFunc(keys, func(key usher.AudienceKey) bool { return key == "" })
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// parseJoined reads a stored destination, and joins a campaign with its channel's document.
func parseJoined(document, channel []byte) (preset.Config, error) {
	cfg, err := Parse(Kind, document)
	if err != nil || cfg.Channel == "" {
		return cfg, err
	}
	return OnChannel(cfg, channel)
}

// sources returns the audiences whose transitions a destination reads.
func sources(cfg *preset.Config, definitions []*audience.Definition) (keys []usher.AudienceKey) {
	if cfg.Audience != usher.AllAudiences {
		return []usher.AudienceKey{cfg.Audience}
	}
	for _, d := range definitions {
		if d.IsAudience() && d.Scope == "" {
			keys = append(keys, d.Audience)
		}
	}
	return keys
}

// excluded returns the audience that a destination's channel excludes, or "".
func excluded(cfg *preset.Config) usher.AudienceKey {
	if cfg.Policy == nil {
		return ""
	}
	return cfg.Policy.Exclude
}
