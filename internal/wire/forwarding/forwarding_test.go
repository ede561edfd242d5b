package forwarding

import (
	"strings"
	"testing"
)

func TestReportIsBoundedAndCoversEveryMessage(t *testing.T) {
	t.Parallel()
	r := Report{Stream: "SHOP", Consumer: "c", Reason: NoKey}
	for i := range uint64(1000) {
		r.Add(Range{2*i + 1, 2*i + 1})
	}
	got, err := Decode(r.Encode())
	if err != nil {
		t.Fatal(err)
	}
	if last := got.Sequences[len(got.Sequences)-1]; got.Count != 1000 || last != (Range{2*rangesMax - 1, 1999}) {
		t.Errorf("got %d messages and the last range %v, want 1000 and one up to 1999", got.Count, last)
	}
	if text := got.String(); !strings.HasSuffix(text, "13, 15 and more up to 1999)") {
		t.Errorf("got the description %q, want eight sequences and the last", text)
	}
}

func TestDecodeRefusesFreeText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`{"stream":"SHOP","consumer":"c","reason":"ann has no id"}`,
		`{"stream":"SHOP\r\nUsher-Reason: panic","consumer":"c","reason":"no_key"}`,
		`{"stream":"SHOP","reason":"no_key"}`,
		`{"stream":"SHOP","consumer":"c","reason":"no_key","sequences":[` + strings.Repeat("[1,1],", rangesMax) + `[1,1]]}`,
	} {
		if _, err := Decode([]byte(text)); err == nil {
			t.Errorf("%s: got no error", text)
		}
	}
}
