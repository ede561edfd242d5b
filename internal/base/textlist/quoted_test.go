package textlist

import (
	"strings"
	"testing"
)

func TestQuotedListLosesOnlyItsMarks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, items, advised string }{
		{`"a","b"`, "a/b", Quoted},
		{`"a";"b"`, "a/b", Quoted},
		{`{a,b}`, "a/b", Quoted},
		{`[a, b]`, "a/b", Quoted},
		{`['a', 'b']`, "a/b", Quoted},
		{`['a' 'b']`, "a/b", Quoted},
		{`{}`, "", Quoted},
		{`"","a"`, "a", Quoted},
		{`"Toys, Games"`, "Toys, Games", Quoted},
		{`{a,NULL,"NULL","12\" pizza","b\\"}`, `a/NULL/12" pizza/b\`, Quoted},
		{`"12"" pizza","14" pizza"`, `12" pizza/14" pizza`, Quoted},
		{`["men's", 'a]']`, "men's/a]", Quoted},
		{`[[new] shoes, b]`, "[new] shoes/b", Quoted},
		{`"Best" seller, "new"`, `"Best" seller/new`, Quoted},
		{`12" pizza`, `12" pizza`, ""},
		{`12" pizza, 14" pizza`, `12" pizza/14" pizza`, "list"},
		{`'80s, '90s`, `'80s/'90s`, "list"},
		{`[new] shoes`, "[new] shoes", ""},
		{`[new] shoes, hats [sale]`, "[new] shoes/hats [sale]", ""},
		{`["a","b"]`, "a/b", ""},
		{`"`, `"`, ""},
	} {
		if got := strings.Join(Split(c.text, Quoted), "/"); got != c.items {
			t.Errorf("%s: got the items %s, want %s", c.text, got, c.items)
		}
		if got := TypeOf(c.text); got != c.advised {
			t.Errorf("%s: got the type %q, want %q", c.text, got, c.advised)
		}
	}
}
