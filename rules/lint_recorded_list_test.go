package rules

import (
	"strings"
	"testing"
)

func TestListInOneTextIsReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		when   string
		bodies []string
		want   string
	}{
		{`{trait: v, includes: vip}`, valuesOf("v", `"vip"`, `"new, vip"`), "v=list,"},
		{`{trait: v, includes_any: [vip, b]}`, valuesOf("v", `"vip"`, `"a, c;vip"`), "v=list-semicolon"},
		{`{trait: tags, neq: vip}`, valuesOf("tags", `"vip"`, `"new|vip"`), "tags=list-pipe"},
		{`{trait: v, includes: vip}`, valuesOf("v", `"vip"`, `"new, vip"`), "usher finalize"},

		{`{trait: v, includes: vip}`, valuesOf("v", `"vip"`, `"new, ex-vip"`), ""},
		{`{trait: v, includes: vip}`, valuesOf("v", `"new, vip"`, `["new","vip"]`), ""},
		{`{trait: v, includes: "Toys, Games"}`, valuesOf("v", `"Toys, Games"`), ""},
		{`{trait: city, eq: Paris}`, valuesOf("city", `"Paris"`, `"Paris, Texas"`), ""},
	} {
		found := show(t, NewSightings(parseRule(t, c.when)), c.bodies...).Misreadings()
		if c.want == "" {
			if len(found) > 0 {
				t.Errorf("%s: got %v, want no finding", c.when, found)
			}
			continue
		}
		if len(found) != 1 || !found[0].Lenient || !strings.Contains(found[0].Remedy, c.want) {
			t.Errorf("%s: got %v, want a lenient warning with %s", c.when, found, c.want)
		}
	}
}
