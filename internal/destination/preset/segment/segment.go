// Package segment is the preset for Segment's HTTP Tracking API. It sends the
// calls that Segment's own audiences generate.
package segment

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// Segment documents 32 KB per call and 500 KB per batch, without saying whether a
// KB has 1,000 or 1,024 bytes.
const (
	callMax  = 32_000
	batchMax = 500_000
)

// New returns the format of a destination with `to: segment`.
func New(cfg *preset.Config) (*outbound.Format, error) {
	const prefix, suffix = `{"batch":[`, `]}`
	build := Track
	if cfg.Body == "identify" {
		build = identify
	}
	// Segment deduplicates by messageId alone, even across sources, so each destination needs its own.
	name := sha256.Sum256([]byte(cfg.Name))
	idSuffix := fmt.Sprintf("-%x", name[:6])
	return &outbound.Format{
		Limits: preset.Limits{
			Items: 500, Bytes: batchMax - len(prefix+suffix), JoinsIdentities: true,
			Rate: 1000, RateOfItems: true, // beyond that, Segment may queue the whole workspace's events
		},
		URL: "https://api.segment.io", Path: "/v1/batch",
		Prefix: prefix, Suffix: suffix,
		SecretHeaders: []string{"Authorization"},
		Recipient:     outbound.ByProfile,
		Encode: func(m *outbound.Message) ([]byte, error) {
			call := build(m)
			call["messageId"] = m.ID + idSuffix
			call = mapping.Merge(call, m.Mapped)
			if m.TesterField() != "" {
				identifyTester(call, m.Trial)
			}
			return encode(call)
		},
		Authorize: outbound.HeaderAuthorizer(func(writeKey string) string {
			return "Basic " + base64.StdEncoding.EncodeToString([]byte(writeKey+":"))
		}),
		Classify: classify,
	}, nil
}

// identifyTester gives a test an anonymous ID that only its address has, since Segment needs some ID. Tools behind
// Segment would store a user ID and traits in the profile with that address, so the address is the only trait.
func identifyTester(call map[string]any, to *outbound.Trial) {
	hash := sha256.Sum256(fmt.Append(nil, to.Address))
	delete(call, "userId")
	call["anonymousId"] = fmt.Sprintf("usher-test-%x", hash[:6])
	context, _ := call["context"].(map[string]any)
	for prefix, parent := range map[string]map[string]any{"traits.": call, "context.traits.": context} {
		traits, _ := parent["traits"].(map[string]any)
		maps.DeleteFunc(traits, func(name string, _ any) bool { return !strings.HasPrefix(to.Field+".", prefix+name+".") })
	}
}

func classify(response *outbound.Response, batch []preset.Item, result *preset.Result) {
	outbound.BlockWrongEndpoint(response, batch, result)
	var reply struct {
		Code string `json:"code"`
	}
	if result.Outcome != preset.Delivered && json.Unmarshal(response.Body, &reply) == nil {
		result.Err = outbound.Refusal(reply.Code, "")
	}
}

// encode refuses the calls that Segment would drop while responding 200.
func encode(call map[string]any) ([]byte, error) {
	has := func(field string) bool {
		text, _ := mapping.Text(call[field])
		return text != ""
	}
	switch {
	case !has("userId") && !has("anonymousId"):
		return nil, errors.New("a Segment call needs userId or anonymousId")
	case call["type"] == "track" && !has("event"):
		return nil, errors.New("a Segment track call needs an event name")
	}
	body, err := outbound.JSON(call)
	if err == nil && len(body) > callMax {
		return nil, fmt.Errorf("the call has %d bytes: Segment's limit is %d", len(body), callMax)
	}
	return body, err
}

// Track returns a transition as an "Audience Entered" or "Audience Exited" call.
func Track(m *outbound.Message) map[string]any {
	call, properties := common(m, "track"), m.Properties()
	properties[string(m.Audience)] = m.Entered()
	call["event"], call["properties"] = m.EventName(), properties
	return call
}

func identify(m *outbound.Message) map[string]any {
	call := common(m, "identify")
	call["traits"] = map[string]any{string(m.Audience): m.Entered()}
	return call
}

func common(m *outbound.Message, kind string) map[string]any {
	call := map[string]any{
		"type": kind, "messageId": m.ID, "timestamp": m.Time(),
		"context": map[string]any{
			"active": false, // the user did not send it, so it must not open a session or move their "last seen"
			"personas": map[string]any{
				"computation_class": "audience", "computation_id": string(m.Audience), "computation_key": string(m.Audience),
			},
			"usher": map[string]any{"cause": string(m.Cause), "position": m.Position.String()},
		},
	}
	if m.UserID != "" {
		call["userId"] = m.UserID
	}
	if m.AnonymousID != "" {
		call["anonymousId"] = m.AnonymousID
	}
	return call
}
