// Package klaviyo is the preset for Klaviyo's Create Event endpoint.
package klaviyo

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/address"
)

const (
	revision      = "2026-04-15"
	metricMax     = 127 // characters
	propertiesMax = 400
	textMax       = 100_000 // bytes of one string
	eventMax      = 5_000_000
)

// PhoneField is the place of a phone number in the map.
const PhoneField = "profile.phone_number"

// Country returns the country in a profile's map, or the formula that may give it.
func Country(profile any) any {
	for _, name := range []string{"location", "country"} {
		if fields, isObject := profile.(map[string]any); isObject {
			profile = fields[name]
		}
	}
	return profile
}

// New returns the format of a destination with `to: klaviyo`.
func New(cfg *preset.Config) (*outbound.Format, error) {
	fields := []string{"metric", "profile", "properties", "value", "value_currency", "backfill"}
	for _, name := range slices.Sorted(maps.Keys(cfg.Map)) {
		if !slices.Contains(fields, name) {
			return nil, &preset.FieldError{Path: []string{"map", name}, Err: errors.New("unknown field: expected " + strings.Join(fields, ", "))}
		}
	}
	names := outbound.NewFieldNames(cfg.Map, slices.Concat(fields, identifiers(), []string{"name", "time", "unique_id"})...)
	needsNumber := cfg.Policy != nil && cfg.Policy.Address.Field == PhoneField
	const mediaType = "application/vnd.api+json"
	return &outbound.Format{
		Limits: preset.Limits{Items: 1, Bytes: eventMax, Rate: 3500.0 / 60}, // the steady limit
		URL:    "https://a.klaviyo.com", Path: "/api/events",
		Header:        map[string]string{"Content-Type": mediaType, "Accept": mediaType, "Revision": revision},
		SecretHeaders: []string{"Authorization"},
		Addresses:     []string{"map.profile.email", "map.profile.phone_number"}, Recipient: outbound.ByAddressOrID,
		Encode:    func(m *outbound.Message) ([]byte, error) { return encode(m, needsNumber) },
		Authorize: outbound.HeaderAuthorizer(func(key string) string { return "Klaviyo-API-Key " + key }),
		Classify: func(response *outbound.Response, batch []preset.Item, result *preset.Result) {
			outbound.BlockWrongEndpoint(response, batch, result)
			if result.Outcome != preset.Delivered {
				result.Err = refusal(response.Body, names)
			}
		},
	}, nil
}

// identifiers are the fields of a profile by which Klaviyo finds it.
func identifiers() []string {
	return []string{"id", "external_id", "email", "phone_number", "anonymous_id", "_kx"}
}

// isHistory reports whether an operator's action, not the user's, led to a message.
// Klaviyo records such an event without starting flows.
func isHistory(m *outbound.Message) bool {
	return m.Initial || !m.Live
}

func encode(m *outbound.Message, needsNumber bool) ([]byte, error) {
	profile := map[string]any{}
	if m.UserID != "" {
		profile["external_id"] = m.UserID
	}
	event := mapping.Merge(map[string]any{
		"metric": m.EventName(), "profile": profile, "properties": m.Properties(), "time": m.Time(), "unique_id": m.ID,
	}, m.Mapped)
	if event["backfill"] == nil && isHistory(m) {
		event["backfill"] = true
	}
	_, isBoolean := event["backfill"].(bool)
	metric, _ := event["metric"].(string)
	profile, _ = event["profile"].(map[string]any)
	properties, ok := event["properties"].(map[string]any)
	if number := profile["phone_number"]; number != nil { // Klaviyo refuses the whole event unless it is E.164
		country, _ := Country(profile).(string)
		profile["phone_number"] = address.E164(address.Of(number), strings.ToUpper(country))
	}
	maps.DeleteFunc(profile, func(_ string, value any) bool { return value == nil || value == "" })
	if field := strings.TrimPrefix(m.TesterField(), "profile."); slices.Contains(identifiers(), field) {
		// Klaviyo would store the test's ID and values in the tester's profile.
		maps.DeleteFunc(profile, func(name string, _ any) bool { return name != field })
	}
	id := profile["id"]
	switch {
	case metric == "" || utf8.RuneCountInString(metric) > metricMax:
		return nil, fmt.Errorf("map.metric: must be text of 1 to %d characters", metricMax)
	case !ok || len(properties) > propertiesMax:
		return nil, fmt.Errorf("map.properties: must be an object with at most %d fields", propertiesMax)
	case event["backfill"] != nil && !isBoolean:
		return nil, errors.New("map.backfill: must be true or false")
	case hasLongText(event):
		return nil, fmt.Errorf("a text has more than %d bytes, which is Klaviyo's limit", textMax)
	case needsNumber && profile["phone_number"] == nil:
		return nil, fmt.Errorf("%w: map.%s is not a complete phone number", preset.ErrNoAddress, PhoneField)
	case !slices.ContainsFunc(identifiers(), func(name string) bool { return profile[name] != nil }):
		return nil, fmt.Errorf("%w has no Klaviyo identifier: set `users: known`, or map profile.email, profile.phone_number with its country code, or profile.anonymous_id", outbound.ErrAnonymous)
	}
	delete(profile, "id")
	person := resource("profile", profile)
	if id != nil {
		person["id"] = id
	}
	event["profile"] = map[string]any{"data": person}
	event["metric"] = map[string]any{"data": resource("metric", map[string]any{"name": metric})}
	return outbound.JSON(map[string]any{"data": resource("event", event)})
}

func hasLongText(value any) bool {
	switch value := value.(type) {
	case string:
		return len(value) > textMax
	case []any:
		return slices.ContainsFunc(value, hasLongText)
	case map[string]any:
		return slices.ContainsFunc(slices.Collect(maps.Values(value)), hasLongText)
	}
	return false
}

// refusal returns the code and field of a response's first error, or nil.
func refusal(body []byte, names outbound.FieldNames) error {
	var reply struct {
		Errors []struct {
			Code   string `json:"code"`
			Source struct {
				Pointer string `json:"pointer"`
			} `json:"source"`
		} `json:"errors"`
	}
	_ = json.Unmarshal(body, &reply) // any other body gives no reason
	if len(reply.Errors) == 0 {
		return nil
	}
	first := reply.Errors[0]
	return outbound.Refusal(first.Code, names.Path(strings.NewReplacer("/data/attributes", "", "/data/id", "/id").Replace(first.Source.Pointer)))
}

// resource returns a JSON:API resource object.
func resource(kind string, attributes map[string]any) map[string]any {
	return map[string]any{"type": kind, "attributes": attributes}
}
