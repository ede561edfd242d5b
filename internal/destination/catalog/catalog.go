// Package catalog lists the presets, reads destinations from stored documents and
// the webhooks file, and opens their senders.
package catalog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/braze"
	"github.com/usher-audiences/usher/internal/destination/preset/fcm"
	"github.com/usher-audiences/usher/internal/destination/preset/klaviyo"
	"github.com/usher-audiences/usher/internal/destination/preset/segment"
	"github.com/usher-audiences/usher/internal/destination/preset/signed"
)

// Kind is the key that introduces a stored destination.
const Kind = "destination"

// plainHTTP is the default preset. It alone takes secret.
const plainHTTP = "http"

type entry struct {
	name   string
	bodies []string // the values of body
	format func(*preset.Config) (*outbound.Format, error)
	// On a channel, address is the default address field, and content lists the fields that a campaign may map.
	address string
	content []string
	// kinds has the address fields in which the vendor needs an e-mail address or a phone number.
	kinds map[string]preset.AddressKind
}

func presets() []entry {
	return []entry{
		{name: plainHTTP, bodies: []string{"usher", "segment"}, format: signed.New, address: "to"},
		{
			name: "segment", bodies: []string{"track", "identify"}, format: segment.New,
			address: "context.traits.email", content: []string{"event", "properties"},
			kinds: map[string]preset.AddressKind{"context.traits.email": preset.EmailAddress},
		},
		{
			name: "braze", bodies: []string{"attribute", "event"}, format: braze.New,
			address: "email", content: []string{"name", "properties"},
			kinds: map[string]preset.AddressKind{"email": preset.EmailAddress, "phone": preset.PhoneNumber},
		},
		{
			name: "klaviyo", format: klaviyo.New,
			address: "profile.email", content: []string{"metric", "properties", "value", "value_currency"},
			kinds: map[string]preset.AddressKind{"profile.email": preset.EmailAddress, klaviyo.PhoneField: preset.PhoneNumber},
		},
		{name: "fcm", format: fcm.New, address: "token", content: []string{"notification", "data", "android", "apns", "webpush", "fcm_options"}},
		{name: preset.Workers, format: groupFormat},
	}
}

// Names returns the values of a destination's `to`.
func Names() []string {
	var names []string
	for _, e := range presets() {
		names = append(names, e.name)
	}
	return names
}

// Encoder checks a configuration, and returns an encoder that builds its requests without secrets. An error
// is a [preset.FieldError].
func Encoder(cfg preset.Config) (*outbound.Encoder, error) {
	cfg.To = cmp.Or(cfg.To, plainHTTP)
	i := slices.Index(Names(), cfg.To)
	if i < 0 {
		return nil, preset.Invalid("to", "expected one of %s", strings.Join(Names(), ", "))
	}
	e := presets()[i]
	switch {
	case cfg.Body != "" && e.bodies == nil:
		return nil, preset.Invalid("body", "%s has only one format; remove this field", e.name)
	case cfg.Body != "" && !slices.Contains(e.bodies, cfg.Body):
		return nil, preset.Invalid("body", "%q: expected %s", cfg.Body, strings.Join(e.bodies, " or "))
	case e.name == plainHTTP && cfg.Credentials != "":
		return nil, preset.Invalid("credentials", "is for vendors: add `to`, or use secret or headers")
	case e.name != plainHTTP && len(cfg.Secrets) > 0:
		return nil, preset.Invalid("secret", "%s does not sign requests; use credentials", e.name)
	case e.name != plainHTTP && e.name != preset.Workers && cfg.Credentials == "":
		return nil, preset.Invalid("credentials", "is required for %s, such as credentials: ${%s_KEY}", e.name, strings.ToUpper(e.name))
	}
	format, err := e.format(&cfg)
	if err != nil {
		return nil, err
	}
	return outbound.NewEncoder(cfg, format)
}

// WantsForm reports whether a destination sends a form, at a level that has forms.
func WantsForm(cfg *preset.Config) bool { return hasFormHeader(cfg) && len(cfg.Map) > 0 }

// hasFormHeader reports whether an http destination's Content-Type is a form's, in literal text.
func hasFormHeader(cfg *preset.Config) bool {
	for name, value := range cfg.Headers {
		if text, ok := value.(string); ok && strings.EqualFold(name, "Content-Type") {
			media, _, _ := strings.Cut(text, ";")
			return cfg.To == plainHTTP && strings.EqualFold(strings.TrimSpace(media), "application/x-www-form-urlencoded")
		}
	}
	return false
}

// Sender is [Open] with the concrete type, which can also test a request.
func Sender(cfg preset.Config, policy outbound.Policy) (*outbound.Sender, error) {
	encoder, err := Encoder(cfg)
	if err != nil {
		return nil, err
	}
	return outbound.NewSender(encoder, policy)
}

// Open returns a destination's sender. It reads the secrets, and fails if the
// policy does not allow them for the destination's host.
func Open(cfg preset.Config, policy outbound.Policy) (preset.Sender, error) {
	sender, err := Sender(cfg, policy)
	if err != nil {
		return nil, err
	}
	return sender, nil
}
