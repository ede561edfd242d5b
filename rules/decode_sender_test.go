package rules

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestSenderOf(t *testing.T) {
	t.Parallel()
	const (
		at     = 1767225600000
		own    = `"userId": "bob", "timestamp" : "2026-01-01T00:00:00Z"`
		packed = "\xa6userId\xa3bob\xa9timestamp\xb42026-01-01T00:00:00Z"
	)
	for name, tc := range map[string]struct {
		body      string
		key       membership.UserKey
		timestamp int64
	}{
		"valid":             {`{"event": "E", "anonymousId": "a", ` + own + `}`, "bob", at},
		"too large":         {`{"x": "` + strings.Repeat("x", EventMax) + `", ` + own + `}`, "bob", at},
		"too deep":          {`{"x": ` + strings.Repeat("[", 99) + strings.Repeat("]", 99) + `, ` + own + `}`, "bob", at},
		"bad number":        {`{"x": NaN, "y": 1e999, ` + own + `}`, "bob", at},
		"bad escape":        {`{"x": "\q\"\\", ` + own + `}`, "bob", at},
		"cut short":         {`{` + own + `, "x": "\`, "bob", at},
		"cut in the id":     {`{"userId": "bo`, "", membership.Never},
		"cut before the id": {`{"userId":`, "", membership.Never},
		"bad timestamp":     {`{"userId": 77, "timestamp": "soon"}`, "77", membership.Never},
		"bad user id":       {`{"userId": {"a": 1}, "anonymousId": "a"}`, "a", membership.Never},
		"mentioned":         {`{"x": {` + own + `}, "y": "userId", "z": "bob"}`, "", membership.Never},
		"empty":             {"", "", membership.Never},
		"packed, too deep":  {"\x83\xa1x" + strings.Repeat("\x91", 99) + "\x01" + packed, "bob", at},
		"packed, NaN":       {"\x83\xa1x\xca\x7f\xc0\x00\x00" + packed, "bob", at},
		"packed, cut short": {"\x83" + packed + "\xa1x\xdd\xff\xff\xff\xff", "bob", at},
	} {
		if key, timestamp := SenderOf([]byte(tc.body)); key != tc.key || timestamp != tc.timestamp {
			t.Errorf("%s: got %q at %d, want %q at %d", name, key, timestamp, tc.key, tc.timestamp)
		}
	}
}
