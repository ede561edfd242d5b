// Package signed is the preset for any HTTP receiver. It sends one transition per
// request, signed according to Standard Webhooks.
package signed

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/segment"
)

// New returns the format of a destination with `to: http`.
func New(cfg *preset.Config) (*outbound.Format, error) {
	encode := func(fields map[string]any) ([]byte, error) { return outbound.JSON(fields) }
	if cfg.Form {
		encode = encodeForm
	}
	format := &outbound.Format{
		Limits: preset.Limits{Items: 1},
		Encode: func(m *outbound.Message) ([]byte, error) {
			m.Header["Usher-Cause"], m.Header["Usher-Position"] = string(m.Cause), m.Position.String()
			m.Header["Webhook-Id"] = m.ID
			switch {
			case cfg.Body == "segment":
				return encode(mapping.Merge(segment.Track(m), m.Mapped))
			case m.Mapped != nil:
				return encode(m.Mapped)
			default:
				return json.Marshal(m.Transition)
			}
		},
		Authorize: func(access *outbound.Access) (outbound.Authorizer, error) {
			return signer(access.Secrets, cfg.Body == "segment")
		},
		Classify: func(response *outbound.Response, _ []preset.Item, result *preset.Result) {
			// With parameters the URL is one user's, and the others may still exist.
			if response.Status == http.StatusGone && len(cfg.Params) == 0 {
				result.Outcome = preset.Gone
			}
		},
	}
	if cfg.Body == "segment" {
		format.Limits.JoinsIdentities, format.Recipient = true, outbound.ByProfile
	} else if cfg.Map == nil {
		format.Recipient = outbound.ByAddressOrID
	}
	if len(cfg.Secrets) > 0 {
		format.SecretHeaders = []string{"Webhook-Signature"}
	}
	return format, nil
}

// encodeForm returns fields as application/x-www-form-urlencoded. A list repeats its name.
func encodeForm(fields map[string]any) ([]byte, error) {
	form := url.Values{}
	for name, value := range fields {
		items, isList := value.([]any)
		if !isList {
			items = []any{value}
		}
		for _, item := range items {
			text, err := formValue(item)
			if err != nil {
				return nil, err
			}
			form.Add(name, text)
		}
	}
	return []byte(form.Encode()), nil
}

// formValue returns null as empty text, and an object or an inner list as JSON.
func formValue(value any) (string, error) {
	if text, ok := mapping.Text(value); ok || value == nil {
		return text, nil
	}
	text, err := outbound.JSON(value)
	return string(text), err
}

// signer signs with every secret, so that a receiver may know either one during
// a rotation.
func signer(secrets []string, optional bool) (outbound.Authorizer, error) {
	var keys []*standardwebhooks.Webhook
	for _, secret := range secrets {
		if secret == "" && optional {
			continue
		}
		key, err := standardwebhooks.NewWebhook(secret)
		if err != nil {
			return nil, preset.Invalid("secret", "must be whsec_ followed by base64, such as from `openssl rand -base64 32`")
		}
		keys = append(keys, key)
	}
	return func(_ context.Context, r *outbound.Request) error {
		if len(keys) == 0 {
			return nil
		}
		now, signatures := time.Now(), make([]string, len(keys))
		for i, key := range keys {
			var err error
			if signatures[i], err = key.Sign(r.ID, now, r.Payload); err != nil {
				return err
			}
		}
		r.Header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
		r.Header.Set(standardwebhooks.HeaderWebhookSignature, strings.Join(signatures, " "))
		return nil
	}, nil
}
