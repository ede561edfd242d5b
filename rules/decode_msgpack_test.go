package rules

import (
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestMessagePackFormsCountLikeJSON(t *testing.T) {
	t.Parallel()
	const invalid = ""
	for name, c := range map[string]struct{ packed, want, legacy string }{
		"32-bit price":        {"\x81\xa1p\xca\x41\x9f\xeb\x85", `{"p":19.99}`, `{"p":19.989999771118164}`},
		"whole 32-bit float":  {"\x81\xa1p\xca\x4c\xeb\x79\xa3", `{"p":1.23456792e+08}`, `{"p":1.23456792e+08}`},
		"numeric keys":        {"\x83\x2a\x01\xff\x02\xcd\x01\x00\x03", `{"42":1,"-1":2,"256":3}`, invalid},
		"undefined members":   {"\x83\xa1a" + undefinedValue + "\xa1b\xc0\xa1c" + undefinedValue, `{"b":null}`, invalid},
		"only undefined":      {"\x81\xa1a" + undefinedValue, `{}`, invalid},
		"undefined in a list": {"\x81\xa1a\x92" + undefinedValue + "\x90", `{"a":[null,[]]}`, invalid},
		"truncated undefined": {"\x81\xa1a\xd4\x00", invalid, invalid},
		"another extension":   {"\x81\xa1a\xd4\x00\x01", invalid, invalid},
		"null as a key":       {"\x81\xc0\x01", invalid, invalid},
	} {
		if got, err := JSONText([]byte(c.packed), membership.MessagePack); got != c.want {
			t.Errorf("%s: got %q (%v), want %q", name, got, err, c.want)
		}
		if got, err := JSONText([]byte(c.packed), membership.LegacyMessagePack); got != c.legacy {
			t.Errorf("%s, stored before evaluation 20: got %q (%v), want %q", name, got, err, c.legacy)
		}
	}
}
