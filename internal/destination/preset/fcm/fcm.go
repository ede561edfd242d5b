// Package fcm is the preset for Firebase Cloud Messaging's HTTP v1 API.
package fcm

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	// payloadMax bounds the keys and values of data and notification.
	payloadMax = 4096
	// devicesMax bounds the requests for one transition.
	devicesMax = 50
	// lifetimeMax is the longest that FCM keeps a message.
	lifetimeMax = 28 * 24 * time.Hour
	// path is completed with the project of the service account.
	path = "/v1/projects/PROJECT/messages:send"
)

// New returns the format of a destination with `to: fcm`.
func New(cfg *preset.Config) (*outbound.Format, error) {
	fields := []string{"token", "fid", "notification", "data", "android", "apns", "webpush", "fcm_options"}
	for _, name := range slices.Sorted(maps.Keys(cfg.Map)) {
		if !slices.Contains(fields, name) {
			return nil, &preset.FieldError{Path: []string{"map", name}, Err: errors.New("unknown field: expected " + strings.Join(fields, ", "))}
		}
	}
	if cfg.Map["token"] == nil && cfg.Map["fid"] == nil {
		return nil, preset.Invalid("map", "fcm needs the device's token or fid, such as token: {formula: data.token}")
	}
	auth, names := new(authorizer), outbound.NewFieldNames(cfg.Map, fields...)
	return &outbound.Format{
		Limits: preset.Limits{Items: 1, Rate: 600_000 / 60, RetryWaitMin: 10 * time.Second},
		URL:    "https://fcm.googleapis.com", Path: path,
		SecretHeaders: []string{"Authorization"},
		Addresses:     []string{"map.token", "map.fid"}, Recipient: outbound.ByAddress,
		Encode:    func(m *outbound.Message) ([]byte, error) { return encode(m, cfg.MaxAge) },
		Authorize: auth.configure,
		Classify: func(response *outbound.Response, _ []preset.Item, result *preset.Result) {
			classify(response, names, result)
			if response.Status == http.StatusUnauthorized && result.Outcome == preset.Blocked {
				auth.dropToken()
			}
		},
	}, nil
}

// encode makes a part for each device, and returns the first.
func encode(m *outbound.Message, maxAge time.Duration) ([]byte, error) {
	message := mapping.Merge(map[string]any{"data": map[string]any{
		"usher_id": m.ID, "usher_audience": string(m.Audience), "usher_type": string(m.Type),
		"usher_cause": string(m.Cause), "usher_position": m.Position.String(),
	}}, m.Mapped)
	devices, err := takeDevices(message)
	if err != nil {
		return nil, err
	}
	if maxAge > 0 {
		setLifetime(message, cmp.Or(m.Until, m.At.Add(maxAge)))
	}
	size := 0
	for _, field := range []string{"data", "notification"} {
		if message[field] == nil {
			continue
		}
		n, err := stringify(field, message[field])
		if err != nil {
			return nil, err
		}
		size += n
	}
	if size > payloadMax {
		return nil, fmt.Errorf("data and notification have %d bytes: FCM's limit is %d", size, payloadMax)
	}
	for _, d := range devices {
		message[d.field] = d.address
		body, err := outbound.JSON(map[string]any{"message": message})
		if err != nil {
			return nil, err
		}
		delete(message, d.field)
		m.Parts = append(m.Parts, preset.Part{Address: d.address, Body: body})
	}
	return m.Parts[0].Body, nil
}

// device is the target of one request: a token or a fid.
type device struct{ field, address string }

// takeDevices removes the targets from a message, and returns the distinct ones.
func takeDevices(message map[string]any) ([]device, error) {
	var devices []device
	for _, field := range []string{"fid", "token"} {
		values, isList := message[field].([]any)
		if !isList {
			values = []any{message[field]}
		}
		delete(message, field)
		for _, value := range values {
			address, ok := value.(string)
			switch {
			case outbound.IsBlank(value), slices.ContainsFunc(devices, func(d device) bool { return d.address == address }):
			case !ok:
				return nil, fmt.Errorf("map.%s: must be text or a list of text", field)
			case len(devices) == devicesMax:
				return nil, fmt.Errorf("map.%s: the limit is %d devices", field, devicesMax)
			default:
				devices = append(devices, device{field, address})
			}
		}
	}
	if len(devices) == 0 {
		return nil, fmt.Errorf("%w: no value for map.token or map.fid", preset.ErrNoAddress)
	}
	return devices, nil
}

// setLifetime tells each platform to drop the message at an instant, unless the map
// gives that platform a lifetime.
func setLifetime(message map[string]any, end time.Time) {
	now := time.Now()
	left := min(max(end.Sub(now), 0), lifetimeMax)
	seconds := strconv.Itoa(int(left.Seconds()))
	setDefault(message, seconds+"s", "android", "ttl")
	setDefault(message, seconds, "webpush", "headers", "TTL")
	setDefault(message, strconv.FormatInt(now.Add(left).Unix(), 10), "apns", "headers", "apns-expiration")
}

// setDefault sets the field at a path, unless it exists. Like header names, the last
// name matches in any case.
func setDefault(object map[string]any, value string, path ...string) {
	name := path[0]
	if len(path) > 1 {
		if object[name] == nil {
			object[name] = map[string]any{}
		}
		if inner, ok := object[name].(map[string]any); ok {
			setDefault(inner, value, path[1:]...)
		}
		return
	}
	for existing := range object {
		if strings.EqualFold(existing, name) {
			return
		}
	}
	object[name] = value
}

// stringify replaces the values of an object by text, which is all that FCM
// takes, and returns the size of its keys and values.
func stringify(field string, value any) (size int, err error) {
	object, ok := value.(map[string]any)
	if !ok {
		return 0, fmt.Errorf("map.%s: must be an object", field)
	}
	for key, value := range object {
		if key == "from" || key == "message_type" || strings.HasPrefix(key, "google.") || strings.HasPrefix(key, "gcm.") {
			return 0, fmt.Errorf("map.%s: FCM reserves the key %q", field, key)
		}
		if value == nil {
			delete(object, key)
			continue
		}
		text, ok := mapping.Text(value)
		if !ok {
			encoded, err := outbound.JSON(value)
			if err != nil {
				return 0, err
			}
			text = string(encoded)
		}
		object[key], size = text, size+len(key)+len(text)
	}
	return size, nil
}

// errorReply is the body of a failed request.
type errorReply struct {
	Error struct {
		Status  string `json:"status"`
		Details []struct {
			ErrorCode       string `json:"errorCode"`
			FieldViolations []struct {
				Field string `json:"field"`
			} `json:"fieldViolations"`
		} `json:"details"`
	} `json:"error"`
}

func classify(response *outbound.Response, names outbound.FieldNames, result *preset.Result) {
	outbound.BlockWrongEndpoint(response, nil, result)
	// FCM gives the same response for the project's quota and for one device's.
	result.PerAddress = result.Outcome == preset.Throttled
	if result.PerAddress && result.RetryAfter == 0 {
		result.RetryAfter = time.Minute // the quota's window
	}
	var reply errorReply
	if result.Outcome == preset.Delivered || json.Unmarshal(response.Body, &reply) != nil {
		return
	}
	var code, field string
	for _, detail := range reply.Error.Details {
		code = cmp.Or(code, detail.ErrorCode)
		for _, violation := range detail.FieldViolations {
			field = cmp.Or(field, names.Path(strings.TrimPrefix(violation.Field, "message.")))
		}
	}
	result.Err = outbound.Refusal(cmp.Or(code, reply.Error.Status), field)
	switch code {
	// These come with 404, 403 and 401, but concern one device or platform.
	case "UNREGISTERED", "SENDER_ID_MISMATCH", "THIRD_PARTY_AUTH_ERROR":
		result.Outcome, result.Unregistered = preset.Rejected, code == "UNREGISTERED"
	}
}
