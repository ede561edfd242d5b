package admin

import (
	"slices"
	"testing"
)

func TestDiffValues(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		before, after string
		want          []Field
	}{
		{`{"a":1}`, `{"a":1}`, nil},
		{`{"a":{"b":1,"c":2}}`, `{"a":{"b":3,"d":null}}`, []Field{{"a.b", "1", "3"}, {"a.c", "2", ""}, {"a.d", "", "null"}}},
		{`{"a":9007199254740992}`, `{"a":9007199254740993}`, []Field{{"a", "9007199254740992", "9007199254740993"}}},
		{`{"a":1}`, `{"a":"1"}`, []Field{{"a", "1", `"1"`}}},
		{`{"a":{}}`, `{"a":[]}`, []Field{{"a", "{}", "[]"}}},
		{`{"a":{"b.c":"x"}}`, `{"a":{"b.c":"x\u0026y"}}`, []Field{{`a["b.c"]`, `"x"`, `"x&y"`}}},
		{`{"a":[2,3]}`, `{"a":[1,2,3,4]}`, []Field{{"a[0]", "", "1"}, {"a[3]", "", "4"}}},
		{`{"a":[1,2,3]}`, `{"a":[2]}`, []Field{{"a[0]", "1", ""}, {"a[2]", "3", ""}}},
		{`{"a":[1,1]}`, `{"a":[1]}`, []Field{{"a[1]", "1", ""}}},
		{`{"a":[1,2]}`, `{"a":[2,1]}`, []Field{{"a[0]", "1", "2"}, {"a[1]", "2", "1"}}},
		{`{"a":[0,{"b":1}]}`, `{"a":[0,{"b":2}]}`, []Field{{"a[1].b", "1", "2"}}},
	} {
		if got := diffValues("", []byte(tt.before), []byte(tt.after)); !slices.Equal(got, tt.want) {
			t.Errorf("%s to %s: got %q, want %q", tt.before, tt.after, got, tt.want)
		}
	}
}
