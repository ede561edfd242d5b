package session_test

import (
	"reflect"
	"testing"
)

func TestServerTraitsWinAcrossIdentityMerge(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	for _, tt := range []struct {
		server, public string
		want           object
	}{
		{`{"account":{"tier":"free"}}`, `{"account.tier":"gold"}`, object{"account": object{"tier": "free"}}},
		{`{"account.tier":"free"}`, `{"account":{"tier":"gold","id":1}}`, object{"account.tier": "free", "account": object{"id": 1.0}}},
		{`{"account.tier":null}`, `{"account":{"tier":"gold"}}`, object{"account": object{}}},
		{`{"account":null}`, `{"account.tier":"gold"}`, object{}},
	} {
		server, public := `"traits":`+tt.server, `"origin":"public","traits":`+tt.public
		for _, of := range [][2]string{{server, public}, {public, server}} {
			p := newPeople(t, compileYAML(t, 1, "audience: gold\nwhen: {trait: account.tier, eq: gold}\n"))
			p.event("u", `{"type":"identify","userId":"u",`+of[0]+`}`)
			p.event("a", `{"type":"identify","anonymousId":"a",`+of[1]+`}`)
			p.give(p.give(p.event("u", `{"type":"identify","userId":"u","anonymousId":"a"}`)))
			view := p.keys["u"].View()
			if !reflect.DeepEqual(view.Traits, tt.want) || len(view.Memberships) != 0 {
				t.Errorf("user %s, device %s: got traits %v and audiences %v, want %v and none", of[0], of[1], view.Traits, view.Memberships, tt.want)
			}
		}
	}
}
