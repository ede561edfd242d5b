package catalog

import (
	"encoding/json"
	"math"
	"strconv"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

// document is the canonical form of a stored destination or a channel.
type document struct {
	Name        string            `json:"destination,omitempty"`
	Channel     string            `json:"channel,omitempty"`
	Description string            `json:"description,omitempty"`
	Audience    usher.AudienceKey `json:"audience,omitempty"`
	To          string            `json:"to,omitempty"`
	URL         string            `json:"url,omitempty"`
	Params      any               `json:"params,omitempty"`
	Secret      any               `json:"secret,omitempty"`
	Credentials string            `json:"credentials,omitempty"`
	Headers     any               `json:"headers,omitempty"`
	Body        string            `json:"body,omitempty"`
	Mode        preset.Mode       `json:"mode,omitempty"`
	Require     usher.AudienceKey `json:"require,omitempty"`
	From        string            `json:"from,omitempty"`
	Users       string            `json:"users,omitempty"`
	OnErasure   string            `json:"on_erasure,omitempty"`
	MaxAge      string            `json:"max_age,omitempty"`
	Rate        string            `json:"rate,omitempty"`
	Batch       int               `json:"batch,omitempty"`
	Concurrency int               `json:"concurrency,omitempty"`
	Attempts    int               `json:"attempts,omitempty"`
	AckWait     string            `json:"ack_wait,omitempty"`
	Address     any               `json:"address,omitempty"`
	Map         any               `json:"map,omitempty"`

	Consent       string            `json:"consent,omitempty"`
	Exclude       usher.AudienceKey `json:"exclude,omitempty"`
	Limit         any               `json:"limit,omitempty"`
	SendDuring    json.RawMessage   `json:"send_during,omitempty"`
	TestAddresses []string          `json:"test_addresses,omitempty"`
}

// Marshal returns the canonical JSON of a destination that [Parse] returned, or of a channel.
func Marshal(cfg preset.Config) []byte {
	d := document{
		Name: cfg.Name, Channel: cfg.Channel, Description: cfg.Description, Audience: cfg.Audience, To: cfg.To, URL: cfg.URL,
		Credentials: cfg.Credentials, Body: cfg.Body, Mode: cfg.Mode, Require: cfg.Require,
		Params: written(cfg.Params), Headers: written(cfg.Headers), Map: written(cfg.Map),
		Rate:  formatRate(cfg.Rate),
		Batch: cfg.Batch, Concurrency: cfg.Concurrency, Attempts: cfg.Attempts,
	}
	if cfg.MaxAge > 0 {
		d.MaxAge = audience.Millis(cfg.MaxAge.Milliseconds()).String()
	}
	if cfg.AckWait > 0 {
		d.AckWait = audience.Millis(cfg.AckWait.Milliseconds()).String()
	}
	d.Secret, d.Address = oneOrList(cfg.Secrets), oneOrList(cfg.Address)
	if cfg.FromMembers {
		d.From = "members"
	}
	if cfg.RemoveErased {
		d.OnErasure = "remove"
	}
	if cfg.KnownOnly {
		d.Users = "known"
	}
	if p := cfg.Policy; p != nil {
		d.Name = ""
		d.Channel = cfg.Name
		d.Mode = ""
		d.Address = p.Address
		d.Consent = p.Consent
		d.Exclude = p.Exclude
		d.TestAddresses = p.TestAddresses
		if p.Hours != nil {
			d.SendDuring = p.Hours.HoursJSON()
		}
		if p.Limit > 0 {
			d.Limit = map[string]any{"count": p.Limit, "within": audience.Millis(p.Within.Milliseconds()).String()}
		}
	}
	data, _ := outbound.JSON(d) // Parse returns only values that JSON can hold
	return data
}

func oneOrList(items []string) any {
	switch len(items) {
	case 0:
		return nil
	case 1:
		return items[0]
	}
	return items
}

// written returns a value with its formulas as they are written.
func written(value any) any {
	switch value := value.(type) {
	case preset.Formula:
		return map[string]any{"formula": string(value)}
	case map[string]any:
		if value == nil {
			return nil
		}
		out := make(map[string]any, len(value))
		for name, field := range value {
			out[name] = written(field)
		}
		return out
	case []any:
		out := make([]any, len(value))
		for i, item := range value {
			out[i] = written(item)
		}
		return out
	default:
		return value
	}
}

// formatRate uses the shortest unit that gives a whole number.
func formatRate(perSecond float64) string {
	if perSecond == 0 {
		return ""
	}
	for _, unit := range []string{"s", "m", "h"} {
		seconds := rateUnits()[unit]
		if count := math.Round(perSecond * seconds); count/seconds == perSecond {
			return strconv.FormatFloat(count, 'f', -1, 64) + "/" + unit
		}
	}
	return strconv.FormatFloat(perSecond, 'f', -1, 64) + "/s"
}
