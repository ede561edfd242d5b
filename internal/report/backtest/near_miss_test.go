package backtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

func TestNearMissNamesTheFilterAndTheValue(t *testing.T) {
	t.Parallel()
	const (
		dear  = `{event: A, where: {price: {gte: 10}}}`
		cheap = `{at: 0s, event: A, properties: {price: 3}}`
		good  = `{at: 0s, track: A, properties: {price: 30}}`
		guest = `{at: 0s, event: A, anonymousId: g, properties: {price: 3}}, {at: 1s, identify: {}, anonymousId: g, userId: `
		miss  = `price >= 10; price is 3`
	)
	for name, tc := range map[string]struct{ when, timeline, want string }{
		"case": {
			`{event: A, where: {name: {contains: shoe}}}`, `{at: 0s, event: A, properties: {name: Red Shoes}}`,
			`name contains shoe; name is "Red Shoes"; case matters without ci: true`,
		},
		"final slash": {
			`{page: /pricing}`, `{at: 0s, page: /pricing/}, {at: 1s, page: /other}`,
			`page /pricing; the path is "/pricing/"; paths are compared exactly: list both spellings`,
		},
		"named page": {
			`{page: "/blog/*"}`, `{at: 0s, page: Article, properties: {path: /blog/boots}}`,
			`page /blog/*; the page is named "Article"; a page that has a name is selected by it: list that name`,
		},
		"separator": {
			`{event: A, where: {name: a b}}`, `{at: 0s, event: A, properties: {name: a_b}}`,
			`name = a b; name is "a_b"; texts are compared exactly: list both spellings`,
		},
		"the latest":           {dear, `{at: 0s, event: A}, ` + cheap + `, {at: 1s, event: B}`, miss},
		"another name":         {dear, `{at: 0s, event: B}`, ``},
		"after the failure":    {dear, `{at: 2m, event: A}`, ``},
		"true condition":       {`{all: [` + dear + `, {event: B}]}`, good + `, ` + cheap, ``},
		"before a counted":     {`{event: A, where: {price: {gte: 10}}, count: 2}`, cheap + `, ` + good, miss},
		"before an expired":    {`{event: A, where: {price: {gte: 10}}, count: 2, within: 5s}`, cheap + `, ` + good, ``},
		"missed exclusion":     {`{all: [{event: A}, {not: ` + dear + `}]}`, cheap, miss},
		"referenced audience":  {`{all: [{event: A}, {audience: dear, is: not_member}]}`, cheap, miss},
		"needless alternative": {`{any: [{event: A}, ` + dear + `]}`, cheap, ``},
		"held":                 {`{held: ` + dear + `, for: 5s}`, cheap, miss},
		"expression":           {`{event: A, where: 'properties.price > 9.0'}`, cheap, `properties.price > 9.0; properties.price is 3`},
		"sum":                  {`{sum: total, of: A, gte: 1}`, cheap, `total as a number; total is missing`},
		"formula":              {`{sum: {formula: properties.n * 2.0}, of: A, gte: 1}`, cheap, `properties.n * 2.0; properties.n is missing`},
		"last counts":          {`{last: price, of: A, gte: 10}`, cheap, ``},
		"next step":            {`{sequence: [{event: B}, ` + dear + `]}`, `{at: 0s, event: B}, ` + cheap, miss},
		"before the step":      {`{sequence: [{event: B}, ` + dear + `]}`, cheap + `, {at: 0s, event: B}`, ``},
		"as a guest":           {dear, guest + `user}`, miss},
		"another's guest":      {dear, guest + `ben}, {at: 2s, event: B, userId: user}`, ``},
	} {
		t.Run(name, func(t *testing.T) {
			const form = "audience: a\nwhen: %s\ntests: [{timeline: [%s], expect: [{at: 1m, key: user, entered: true}]}]\n" +
				"---\naudience: dear\nwhen: " + dear
			defs, err := rules.Parse("a.yaml", fmt.Appendf(nil, form, tc.when, tc.timeline))
			testutil.Must(t, err)
			set, err := rules.Compile(1, []audience.Versioned{{Definition: defs[0], Version: 1}, {Definition: defs[1], Version: 1}})
			testutil.Must(t, err)
			test := &defs[0].Tests[0]
			outcome, err := dryrun.Check(set, "a", test, session.Config{})
			testutil.Must(t, err)
			got := ""
			for _, m := range NearMisses(set, "a", test, outcome, session.Config{}) {
				got += strings.TrimSuffix(m.Filter+"; "+m.Found+"; "+m.Hint, "; ")
			}
			if got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}
