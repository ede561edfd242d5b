package address

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestOf(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		value any
		want  string
	}{
		{" Ann+Shop@Example.COM\u200b\n", "ann+shop@example.com"},
		{"Jörg@BÜCHER.de", "jörg@bücher.de"},
		{"\u202a+1 (415) 555\u20110100\u202c", "+14155550100"},
		{"(+49) 030/123.456", "+49030123456"},
		{"0049 30 123456", "004930123456"},
		{json.Number("4155550100"), "4155550100"},
		{4155550100.0, "4155550100"},
		{json.Number("41555.501"), ""},
		{json.Number("-4155550100"), ""},
		{"4.15555E+09", ""},
		{"415 555 0100 x12", "4155550100x12"},
		{"+1 415 555 0100, Ext. 12", "+14155550100x12"},
		{"tel:+1-415-555-0100;ext=12", "+14155550100x12"},
		{"415 555 xxxx", ""},
		{"12x345678", ""},
		{"JO\u0308rg@xn--bcher-kva.de", "jörg@bücher.de"},
		{"ann@xn--example-.com", "ann@xn--example-.com"},
		{"415+5550100", ""},
		{"1234", ""},
		{"Ann <ann@example.com>", ""},
		{"<Ann@example.com>", "ann@example.com"},
		{"MAILTO:o'neil@example.com", "o'neil@example.com"},
		{"tel:+1-415-555-0100", "+14155550100"},
		{"4155550100.0", "4155550100"},
		{json.Number("4155550100.00"), "4155550100"},
		{"01.23.45.67.00", "0123456700"},
		{"ann@example.com,", ""},
		{"ann@example.com.", ""},
		{"'ann@example.com'", ""},
		{"ann@example.com;bob@example.com", ""},
		{"@ann", ""},
		{"ann@", ""},
		{strings.Repeat("a", emailMax) + "@b", ""},
		{[]any{"ann@example.com"}, ""},
		{nil, ""},
	} {
		if got := Of(c.value); got != c.want {
			t.Errorf("%v: got %q, want %q", c.value, got, c.want)
		}
	}
}

func TestMailtoLinkIsReadWithoutItsFields(t *testing.T) {
	t.Parallel()
	if got := Readings("mailto:ann@example.com?subject=Hello"); len(got) != 1 || got[0] != "ann@example.com" {
		t.Errorf("got %q, want only ann@example.com", got)
	}
}
