package rules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestOtherSpellingOfAPathIsNamed(t *testing.T) {
	t.Parallel()
	const encoded = "/preise/gr%C3%B6%C3%9Fen"
	set, err := Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	for when, want := range map[string]string{
		`{page: /pricing}`:                                     "/pricing/",
		`{page: /pricing/}`:                                    "/pricing",
		`{page: /preise/größen}`:                               encoded,
		`{page: /preise/größen/}`:                              encoded,
		`{page: "/preise/grö*"}`:                               encoded,
		`{page: "/50% off%"}`:                                  "/50%%20off%",
		`{page: "*", where: {path: /pricing}}`:                 "/pricing/",
		`{session: entry.page, eq: /pricing}`:                  "/pricing/",
		`{page: [/pricing, /pricing/]}`:                        "",
		`{page: [/preise/größen, "` + encoded + `"]}`:          "",
		`{page: "/pricing*"}`:                                  "",
		`{page: /}`:                                            "",
		`{page: "*", where: {path: {neq: /pricing}}}`:          "/pricing/",
		`{page: "*", where: {path: {starts_with: /pricing/}}}`: "",
	} {
		defs, err := audience.Parse("a.yaml", []byte("audience: a\nwhen: "+when))
		if err != nil {
			t.Fatal(err)
		}
		s := NewSightings(defs)
		for _, path := range []string{"/", "/pricing", "/pricing/", encoded, "/50%%20off%"} {
			body := fmt.Appendf(nil, `{"type": "page", "userId": "u", "properties": {"path": %q}}`, path)
			ev, err := set.DecodeEvent(body, membership.JSON)
			if err != nil {
				t.Fatal(err)
			}
			s.Event(ev, 0)
		}
		got := s.Findings()
		if want == "" && len(got) == 0 {
			continue
		}
		if len(got) != 1 || !strings.Contains(got[0].Message, `such as "`+want+`"`) {
			t.Errorf("%s: got %v, want the spelling %q", when, got, want)
		}
	}
}
