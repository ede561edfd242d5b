package sdkevent

import "testing"

func TestTextOf(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		`""`: "", `"plain"`: "plain", `"Zoë"`: "Zoë", `"a\"b\u00e9"`: `a"bé`, "\"a\xffb\"": "a\ufffdb", `-1.50`: "-1.50",
	} {
		if got, ok := textOf([]byte(value)); !ok || got != want {
			t.Errorf("textOf(%q) = %q, %t; want %q", value, got, ok, want)
		}
	}
}

func TestTimestamp(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		`{"userId":"u"}`:                                 "",
		`{"timestamp":null}`:                             "",
		`{"properties":{"timestamp":1}}`:                 "",
		`{"event":"timestamp","timestamp": 17}`:          "17",
		`{"timestamp":"first","timestamp":"last"}`:       "last",
		`{"time\u0073tamp":17}`:                          "17",
		`{"timestamp":"2026-01-02T03:04:05\u002b01:00"}`: "2026-01-02T03:04:05+01:00",
		`{"timestamp":"null"}`:                           "null",
		`{"timestamp":[]}`:                               "[]",
	} {
		if got := Timestamp([]byte(message)); got != want {
			t.Errorf("Timestamp(%s) = %s, want %s", message, got, want)
		}
	}
}
