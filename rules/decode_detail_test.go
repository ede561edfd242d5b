package rules

import (
	"errors"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestNotJSONSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		" \n":                  "is empty",
		` [{"userId":"u"}]`:    "is an array",
		`"{\"userId\":\"u\"}"`: "is a string",
		"\xef\xbb\xbf{}":       "byte order mark",
		"\x1f\x8b\x08":         "gzip",
		"\xff\xfe{\x00":        "is binary",
		"userId=u":             "does not begin with {",
		`{'userId':'u'}`:       "double quotes at byte 1",
		`{"userId":"u"`:        "cut off at byte 13",
		`{"userId":"u`:         "cut off at byte 12",
		`{"userId":"u" "a":1}`: "expected , or } at byte 14",
	} {
		_, err := KeyOf([]byte(body), membership.JSON)
		got, ok := errors.AsType[*membership.Rejection](err)
		if !ok || got.Reason != membership.ReasonNotJSON || !strings.Contains(got.Detail, want) {
			t.Errorf("%q: got %v, want not_json with %q", body, err, want)
		}
	}
}
