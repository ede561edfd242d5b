package journal

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestSpellingsOfOneValueAreJoined(t *testing.T) {
	t.Parallel()
	p := &Property{Name: "cabin", values: make(map[string]int)}
	for _, value := range []string{`"business"`, `"BUSINESS"`, `"business"`, `["Business ", 1]`, `"first"`, `""`, `" "`, `1`} {
		p.add(json.RawMessage(value))
	}
	want := []Spelled{{Spellings: []string{"business", "BUSINESS", "Business "}, Count: 40}}
	if got := p.spellings(10); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestNamesPointToTheirMostFrequentSpelling(t *testing.T) {
	t.Parallel()
	c := Catalog{Events: []Named{
		{Type: "track", Name: "Order Completed"},
		{Type: "page", Name: "order completed"},
		{Type: "track", Name: "order_completed"},
		{Type: "track", Name: "orderCompleted"},
		{Type: "identify"},
	}}
	c.linkSpellings()
	for i, want := range []string{"", "", "Order Completed", "Order Completed", ""} {
		if got := c.Events[i].SpellingOf; got != want {
			t.Errorf("%s %q: got %q, want %q", c.Events[i].Type, c.Events[i].Name, got, want)
		}
	}
}
