package source

import "testing"

func TestListTypesSplitACell(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ value, kind, want string }{
		{`" vip, 007,, a \"b\" "`, "list", `["vip","007","a \"b\""]`},
		{`"a, b;c"`, "list-semicolon", `["a, b","c"]`},
		{`"a|b"`, "list-pipe", `["a","b"]`},
		{`"[new], b"`, "list", `["[new]","b"]`},
		{`["a,b",1]`, "list", `["a,b",1]`},
		{`7`, "list", `["7"]`},
		{`"NULL"`, "list", `null`},
	} {
		if got, ok := convertValue(nil, []byte(c.value), c.kind); !ok || string(got) != c.want {
			t.Errorf("%s as %s: got %s, %v; want %s", c.value, c.kind, got, ok, c.want)
		}
	}
	if got, ok := convertValue(nil, []byte(`{"a":1,"b":2}`), "list"); ok {
		t.Errorf("an object: got %s, want a bad row", got)
	}
	if err := (Table{Key: "id", Types: map[string]string{"ID": "list"}}).checkTypes(); err == nil {
		t.Error("a key was accepted as a list")
	}
}
