package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestEveryKindOfRouteRefusesTooManyValues(t *testing.T) {
	t.Parallel()
	a := testAPI()
	numbers := strings.Repeat("0,", tokensMax) + "0"
	for _, route := range []string{"POST /v1/echo", "POST /v1/old", "PUT /v1/put"} {
		for body, want := range map[string]int{
			`{"key": "` + numbers + `"}`:                      http.StatusOK,
			`{"key": [` + numbers + `]}`:                      http.StatusRequestEntityTooLarge,
			"{\"key\": \"\xff\", \"key\": [" + numbers + "]}": http.StatusRequestEntityTooLarge,
		} {
			method, path, _ := strings.Cut(route, " ")
			w := httptest.NewRecorder()
			a.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body)))
			if w.Code != want {
				t.Errorf("%s %.30q: got %d %.200s, want %d", route, body, w.Code, w.Body, want)
			}
		}
	}
}

func TestLimitsOfNamesAndInvalidText(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", nameMax+1)
	for body, want := range map[string]bool{
		`{"a": [{}], "` + long + `": 1}`:                             true,
		`{"a": "` + strings.Repeat("\xff", invalidBytesMax+1) + `"}`: true,
		`{"a": ["` + long + "\xff" + `"]}`:                           false,
		`{` + strings.Repeat(`"file": "text",`, 100_000) + `"a": 1}`: false,
	} {
		if err := checkSize([]byte(body)); (err != nil) != want {
			t.Errorf("%.30q: got %v, want a refusal: %t", body, err, want)
		}
	}
}

func TestErrorQuotesOnlyTheStartOfAValue(t *testing.T) {
	t.Parallel()
	err := Errorf(http.StatusNotFound, CodeNotFound, "no such %s", strings.Repeat("x", detailMax))
	if got := len(asError(err).Detail); got != detailMax {
		t.Errorf("got %d bytes, want %d", got, detailMax)
	}
}
