// Package braze is the preset for Braze's /users/track endpoint.
package braze

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	objectsMax = 75
	objectMax  = 100_000 // bytes: the limit of an event's properties
	requestMax = 2_000_000
	// processingMax allows for the few seconds that Braze may take to apply a request after it has responded.
	processingMax = 30 * time.Second
)

// New returns the format of a destination with `to: braze`. A mirror sets an
// attribute by default, which is safe to repeat. A trigger sends an event.
func New(cfg *preset.Config) (*outbound.Format, error) {
	if cfg.URL == "" {
		return nil, preset.Invalid("url", "is required: the REST endpoint of your Braze instance, such as https://rest.iad-01.braze.com")
	}
	array, build := "attributes", attribute
	eventByDefault := cfg.Body == "" && cfg.Mode == preset.Trigger
	if cfg.Body == "event" || eventByDefault {
		array, build = "events", event
	}
	prefix, suffix := `{"`+array+`":[`, `]}`
	names := outbound.NewFieldNames(cfg.Map, "external_id", "braze_id", "user_alias", "name", "time", "properties")
	limits := preset.Limits{Items: objectsMax, Bytes: requestMax - len(prefix+suffix), Rate: 1000}
	if array == "attributes" && cfg.Mode != preset.Trigger { // an event has its own time
		limits.Spacing = processingMax
	}
	return &outbound.Format{
		Limits: limits,
		Path:   "/users/track",
		Prefix: prefix, Suffix: suffix,
		SecretHeaders: []string{"Authorization"},
		Addresses:     []string{"map.email", "map.phone"}, Recipient: outbound.ByProfile,
		Encode: func(m *outbound.Message) ([]byte, error) {
			return encode(m, mapping.Merge(build(m), m.Mapped), array == "events")
		},
		Authorize: outbound.HeaderAuthorizer(func(key string) string { return "Bearer " + key }),
		Classify: func(response *outbound.Response, batch []preset.Item, result *preset.Result) {
			classify(response, batch, names, result)
		},
	}, nil
}

func attribute(m *outbound.Message) map[string]any {
	return map[string]any{string(m.Audience): m.Entered()}
}

func event(m *outbound.Message) map[string]any {
	return map[string]any{"name": m.EventName(), "time": m.Time(), "properties": m.Properties()}
}

// identify leaves an object with the one identifier that Braze allows. A known user's
// ID replaces an alias, unless the map sets external_id to null.
func identify(m *outbound.Message, object map[string]any) error {
	externalID, mapped := object["external_id"]
	aliasOnly := mapped && externalID == nil
	for _, field := range []string{"external_id", "braze_id"} {
		if outbound.IsBlank(object[field]) {
			delete(object, field)
		}
	}
	alias, _ := object["user_alias"].(map[string]any)
	delete(object, "user_alias")
	keyIsNotUserID := m.Scope == "" && string(m.Key) != m.UserID
	prefersAlias := aliasOnly || m.UserID == "" || keyIsNotUserID
	switch {
	case object["external_id"] != nil, object["braze_id"] != nil:
	case !outbound.IsBlank(alias["alias_name"]) && prefersAlias:
		object["user_alias"] = alias
		if object["_update_existing_only"] == nil {
			object["_update_existing_only"] = false // or Braze creates no profile for a new alias
		}
	case m.UserID != "":
		object["external_id"] = m.UserID
	case outbound.IsBlank(object["email"]) && outbound.IsBlank(object["phone"]):
		return fmt.Errorf("%w has no Braze identifier: set `users: known`, or map user_alias, email or phone", outbound.ErrAnonymous)
	}
	return nil
}

// identifyTester leaves a test's event with its address as the only identifier. Braze then finds or creates a profile
// that has the address, whereas the profile of an unknown ID would have none.
func identifyTester(object map[string]any, field string) {
	for _, other := range []string{"external_id", "braze_id", "user_alias", "email", "phone"} {
		if other != field {
			delete(object, other)
		}
	}
}

func encode(m *outbound.Message, object map[string]any, isEvent bool) ([]byte, error) {
	if m.Trial != nil { // a subscription state also changes the other profiles with that address
		delete(object, "email_subscribe")
		delete(object, "subscription_groups")
	}
	// A test's attributes stay with its own ID, because the address may be a customer's.
	if field := m.TesterField(); isEvent && (field == "email" || field == "phone") {
		identifyTester(object, field)
	} else if err := identify(m, object); err != nil {
		return nil, err
	}
	body, err := outbound.JSON(object)
	if err == nil && len(body) > objectMax {
		return nil, fmt.Errorf("the object has %d bytes: Braze's limit is %d", len(body), objectMax)
	}
	return body, err
}

func classify(response *outbound.Response, batch []preset.Item, names outbound.FieldNames, result *preset.Result) {
	outbound.BlockWrongEndpoint(response, batch, result)
	switch result.Outcome {
	case preset.Delivered:
		partialFailures(response.Body, len(batch), names, result)
	case preset.Rejected:
		var r reply
		if json.Unmarshal(response.Body, &r) != nil {
			return
		}
		result.Err = reason(r.Message, names)
		if len(r.Errors) > 0 {
			result.Err = cmp.Or(reason(readFailure(r.Errors[0]).Type, names), result.Err)
		}
	case preset.Throttled:
		result.RetryAfter = cmp.Or(result.RetryAfter, throttleWait(response.Header))
	}
}

// throttleWait reads the seconds to wait, or else the end of the window in Unix seconds. It returns 0 without either.
func throttleWait(header http.Header) time.Duration {
	if wait := preset.RetryAfter(header.Get("X-Ratelimit-Retry-After"), time.Now()); wait > 0 {
		return wait
	}
	reset, err := strconv.ParseInt(header.Get("X-Ratelimit-Reset"), 10, 64)
	if err != nil {
		return 0
	}
	return min(max(time.Until(time.Unix(reset, 0)), 0), preset.RetryAfterMax)
}

type reply struct {
	Message string            `json:"message"`
	Errors  []json.RawMessage `json:"errors"`
}

// failure is one of a reply's errors.
type failure struct {
	Type  string `json:"type"`
	Index *int   `json:"index"`
}

// readFailure returns the zero value for an error of another shape.
func readFailure(raw json.RawMessage) (f failure) {
	if json.Unmarshal(raw, &f) != nil {
		return failure{}
	}
	return f
}

// reason keeps a code, such as EMAIL_BAD_FORMAT. Of a sentence, which may quote
// personal data, it keeps only a field's name.
func reason(text string, names outbound.FieldNames) error {
	if strings.Contains(text, "_") && text == strings.ToUpper(text) {
		return outbound.Refusal(text, "")
	}
	return outbound.Refusal("", names.In(text))
}

// partialFailures reads the errors that Braze reports in a successful response.
func partialFailures(body []byte, items int, names outbound.FieldNames, result *preset.Result) {
	var r reply
	err := json.Unmarshal(body, &r)
	confirmed := r.Message == "success" || r.Message == "queued"
	if err != nil || !confirmed {
		result.Outcome, result.Err = preset.Retry, errors.New("the body is not Braze's confirmation")
		return
	}
	result.Failed = map[int]error{}
	for _, raw := range r.Errors {
		f := readFailure(raw)
		describe := func(text string) error {
			if why := reason(f.Type, names); why != nil {
				return fmt.Errorf("%s: %w", text, why)
			}
			return errors.New(text)
		}
		if f.Index != nil && *f.Index >= 0 && *f.Index < items {
			result.Failed[*f.Index] = describe("refused by Braze")
			continue
		}
		// Sending halves to find the item would repeat the accepted events.
		for i := range items {
			if result.Failed[i] == nil {
				result.Failed[i] = describe("possibly refused: Braze reported an error in the batch without naming the object")
			}
		}
	}
}
