package rules

import "testing"

func TestPageWithoutNameIsNamedByPath(t *testing.T) {
	t.Parallel()
	rs, err := Compile(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	for members, want := range map[string]string{
		`"type": "page", "properties": {"path": "/pricing"}`:                                      "/pricing",
		`"type": "page", "name": null, "properties": {"path": "\/pricing"}`:                       "/pricing",
		`"type": "page", "name": "Plans", "properties": {"path": "/pricing"}`:                     "Plans",
		`"type": "page", "context": {"page": {"path": "/pricing"}}`:                               "/pricing",
		`"type": "page", "context": {"page": {"path": "/a"}}, "properties": {"path": "/pricing"}`: "/pricing",
		`"type": "page", "properties": {"path": 7, "url": "https://shop.example/pricing?a=/b#c"}`: "/pricing",
		`"type": "page", "properties": {"url": "https://shop.example?next=/a"}`:                   "/",
		`"type": "page", "properties": {"url": "/pricing?next=https://shop.example/a"}`:           "/pricing",
		`"type": "page", "properties": {"path": "/a"}, "properties": []`:                          "",
		`"type": "page", "properties": {"name": "Plans", "path": "/pricing"}`:                     "Plans",
		`"type": "screen", "properties": {"name": "Cart"}`:                                        "Cart",
		`"type": "page", "path": "/pricing"`:                                                      "",
		`"type": "screen", "properties": {"path": "/pricing"}`:                                    "",
		`"type": "track", "properties": {"path": "/pricing"}`:                                     "",
	} {
		var ev Event
		if err := rs.DecodeEventText(&ev, `{"userId": "u", `+members+`}`); err != nil || ev.Name != want {
			t.Errorf("%s: got name %q, %v, want %q", members, ev.Name, err, want)
		}
	}
}
