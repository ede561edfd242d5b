package erasure

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
)

func TestParseListRefuses(t *testing.T) {
	t.Parallel()
	const good = `{"usherErasures": 1, "partitions": 2, "secrets": ["AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="],
		"erased": [{"partition": 1, "hash": "0123456789abcdef0123456789abcdef", "time": "2026-01-01T00:00:00Z"}]}`
	if _, err := ParseList([]byte(good)); err != nil {
		t.Fatal(err)
	}
	for old, changed := range map[string]string{
		`"usherErasures": 1`: `"usherErasures": 2`, `"partitions": 2`: `"partitions": 0`, `"partition": 1`: `"partition": 2`, `"secrets"`: `"other"`,
		`["AAAA`: `["`, `"erased"`: `"other"`, `"0123`: `"a.>.`, `"time"`: `"other"`, `}]}`: ``,
	} {
		_, err := ParseList([]byte(strings.Replace(good, old, changed, 1)))
		if !errors.Is(err, bus.ErrErasures) {
			t.Errorf("%s for %s: got %v, want an invalid list", changed, old, err)
		}
	}
}

func TestReadIDs(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]string{
		"a\nb":                           {"a", "b"},
		"a\rb\r":                         {"a", "b"},
		"\xff\xfea\x00\n\x00\xfc\x00":    {"a", "ü"},
		"\ufeffa\n\n\ufeffann smith \n":  {"a", "ann smith"},
		"":                               nil,
		"a\nm\xfcller":                   nil,
		"ab\x00\n":                       nil,
		"User ID\n'+47\nid":              {"+47", "id"},
		"key,since\n'-Nq,t\n\"a,b\",t\n": {"-Nq", "a,b"},
		"key,since\nu,t\n\"ERROR: cut\n": nil,
		"id,email\nu1,a@example.com":     nil,
		`"u1"`:                           nil,
		"u1\tpro":                        nil,
		"u\u200b1":                       nil,
		strings.Repeat("u", 257):         nil,
	} {
		got, err := ReadIDs(t.Context(), strings.NewReader(text), "", func(string) {})
		if !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestReadIDsOfColumn(t *testing.T) {
	t.Parallel()
	var warnings string
	got, err := ReadIDs(t.Context(), strings.NewReader("Name;User ID\nM\xfcller;1042.0\n"), "user_id", func(message string) { warnings += message })
	if err != nil || !slices.Equal(got, []string{"1042.0"}) || !strings.HasPrefix(warnings, `the key "1042.0"`) {
		t.Errorf("got %q, %v, warnings %q", got, err, warnings)
	}
}

func TestReadAddressesNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"Name,Email\nAnn,\nBob,bob@example.com\n": "row 2: the address is empty",
		"Name,Email\n": "no address in it",
	} {
		_, err := ReadAddresses(t.Context(), strings.NewReader(text), "Email", func(string) {})
		if err == nil || err.Error() != want {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
