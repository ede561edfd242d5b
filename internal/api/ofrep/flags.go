package ofrep

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// Names lists the audiences and attributes that a caller may read.
type Names struct {
	Audiences  []membership.AudienceKey `json:"audiences,omitempty"`
	Attributes []string                 `json:"attributes,omitempty"`
	// Floats are the attributes whose numbers can have a fraction.
	Floats []string `json:"floats,omitempty"`
}

// Flags is everything needed to evaluate one user's flags.
type Flags struct {
	Profile membership.Profile `json:"profile"`
	Names   Names              `json:"names"`
	// Rollouts are the audiences that the key alone qualifies for. Their flags are true even before its first event.
	Rollouts []membership.AudienceKey `json:"rollouts,omitempty"`
}

func (f *Flags) isOn(key membership.AudienceKey) bool {
	return slices.Contains(f.Profile.Memberships, key) || slices.Contains(f.Rollouts, key)
}

// attributePrefix selects an attribute even if an audience has the same name.
const attributePrefix = "attribute:"

// evaluation is the result for one flag: a value, an error, or neither.
type evaluation struct {
	Key          string         `json:"key,omitempty"`
	Value        any            `json:"value,omitempty"`
	Reason       string         `json:"reason,omitempty"`
	Variant      string         `json:"variant,omitempty"`
	Metadata     map[string]any `json:"metadata,omitempty"`
	ErrorCode    string         `json:"errorCode,omitempty"`
	ErrorDetails string         `json:"errorDetails,omitempty"`
}

// The JSON of an audience's [evaluation], around its key. A key has no character that needs an escape.
const (
	beforeKey      = `{"key":"`
	afterMember    = `","value":true,"reason":"` + reasonMatch + `","variant":"member"}`
	afterNonMember = `","value":false,"reason":"` + reasonMatch + `","variant":"non-member"}`
)

// appendAll appends the JSON of all flags. It writes the audiences itself, because encoding each one's [evaluation]
// would take longer than the look-up.
func (f *Flags) appendAll(data []byte) ([]byte, error) {
	data = append(data, `{"flags":[`...)
	for _, key := range f.Names.Audiences {
		after := afterNonMember
		if f.isOn(key) {
			after = afterMember
		}
		data = append(data, beforeKey...)
		data = append(data, key...)
		data = append(data, after...)
		data = append(data, ',')
	}
	for _, name := range f.Names.Attributes {
		key := name
		if slices.Contains(f.Names.Audiences, membership.AudienceKey(name)) {
			key = attributePrefix + name
		}
		encoded, err := json.Marshal(f.attribute(key, name))
		if err != nil {
			return nil, err
		}
		data = append(data, encoded...)
		data = append(data, ',')
	}
	return append(bytes.TrimSuffix(data, []byte(",")), "]}"...), nil
}

func (f *Flags) one(key string) evaluation {
	if audience := membership.AudienceKey(key); slices.Contains(f.Names.Audiences, audience) {
		return f.audience(audience)
	}
	name := strings.TrimPrefix(key, attributePrefix)
	if !slices.Contains(f.Names.Attributes, name) {
		return evaluation{Key: key, ErrorCode: codeNotFound, ErrorDetails: "there is no such audience or attribute"}
	}
	e := f.attribute(key, name)
	if e.Reason == reasonDefault { // server providers take a success without a value for a malformed response
		return evaluation{Key: key, ErrorCode: codeNotFound, ErrorDetails: "the attribute has no value for this user"}
	}
	return e
}

func (f *Flags) audience(key membership.AudienceKey) evaluation {
	member, variant := f.isOn(key), "non-member"
	if member {
		variant = "member"
	}
	return evaluation{Key: string(key), Value: member, Reason: reasonMatch, Variant: variant}
}

func (f *Flags) attribute(key, name string) evaluation {
	if slices.Contains(f.Profile.Omitted, name) {
		return evaluation{Key: key, ErrorCode: codeGeneral, ErrorDetails: "the value was omitted because the profile exceeds its size limit"}
	}
	// Some providers require a variant. It reaches their telemetry, so it does not hold the value.
	e := evaluation{Key: key, Value: f.Profile.Values[name], Reason: reasonMatch, Variant: "value"}
	if e.Value == nil {
		e.Reason, e.Variant = reasonDefault, ""
	}
	if slices.Contains(f.Names.Floats, name) {
		e.Value = withFraction(e.Value)
	}
	if slices.Contains(f.Profile.Inexact, name) {
		e.Metadata = map[string]any{"inexact": true}
	}
	return e
}

// withFraction writes 20 as 20.0, because some providers take a flag's type from its JSON.
func withFraction(value any) any {
	if text, err := json.Marshal(value); err == nil && strings.Trim(string(text), "-0123456789") == "" {
		return json.Number(string(text) + ".0")
	}
	return value
}
