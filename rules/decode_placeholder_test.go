package rules

import (
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestIgnorePlaceholders(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ body, want string }{
		{`{"userId":"undefined","anonymousId":"a"}`, `{"ignoredUserId":"undefined","anonymousId":"a"}`},
		{`{ "anonymousId" : "a", "user\u0049d" : "nul\u006c" }`, `{ "anonymousId" : "a","ignoredUserId": "nul\u006c" }`},
		{`{"userId":7,"anonymousId":" ","previousId":"[object Object]"}`, `{"userId":7,"ignoredAnonymousId":" ","ignoredPreviousId":"[object Object]"}`},
		{`{"userId":"u","properties":{"userId":"null"}}`, ""},
		{`{"userId":null,"anonymousId":"a"}`, ""},
		{`{"userId":"undefined"}`, ""},
		{`{"userId":"undefined","anonymousId":"null"}`, ""},
		{`{"userId":"undefined","anonymousId":"a"`, ""},
		{`{"userId":"undefined","anonymousId":"a",}`, ""},
		{`["userId"]`, ""},
		{``, ""},
	} {
		if tt.want == "" {
			tt.want = tt.body
		}
		if got := IgnorePlaceholders(tt.body, membership.Placeholders{}); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.body, got, tt.want)
		}
	}
	numbers, err := membership.NewPlaceholders("0")
	if got, want := IgnorePlaceholders(`{"userId":0,"anonymousId":"null"}`, numbers), `{"ignoredUserId":0,"anonymousId":"null"}`; err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func FuzzIgnorePlaceholders(f *testing.F) {
	f.Add(`{"userId":"undefined","anonymousId":"a","x":[1,{}]}`)
	f.Add(`{"userId":"u","userId":"null","anonymousId":"a"}`)
	f.Fuzz(func(t *testing.T, body string) {
		got := IgnorePlaceholders(body, membership.Placeholders{})
		if got == body || len(got) > EventMax {
			return
		}
		_, before := KeyOf([]byte(body), membership.JSON)
		key, err := KeyOf([]byte(got), membership.JSON)
		if err == nil && (membership.Placeholders{}).Has(string(key)) || before == nil && err != nil && err.(*membership.Rejection).Reason != membership.ReasonNoKey { //nolint:errorlint // documented type
			t.Errorf("%s became %s, with key %q, %v", body, got, key, err)
		}
	})
}
