package membership

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestDefaultPlaceholders(t *testing.T) {
	t.Parallel()
	for id, want := range map[string]bool{
		"undefined": true, "null": true, "NULL": true, " anonymous ": true, "[object Object]": true, "None": true,
		" ": true, "\t\n": true, "\u00a0": true, "00000000-0000-0000-0000-000000000000": true, "<nil>": true,
		"": false, "0": false, "u1": false, "nullable": false, "anonymous-7": false, "00000000-0000-0000-0000-000000000001": false,
	} {
		if got := (Placeholders{}).Has(id); got != want {
			t.Errorf("Has(%q) = %v, want %v", id, got, want)
		}
	}
	if same, err := NewPlaceholders(Placeholders{}.IDs()...); err != nil || !same.IsDefault() {
		t.Errorf("the default ids give %v, %v; want the default list", same.IDs(), err)
	}
}

func TestCustomPlaceholders(t *testing.T) {
	t.Parallel()
	p, err := NewPlaceholders("Guest", " guest", "0", "Gäst")
	if want := []string{"0", "guest", "gäst"}; err != nil || !slices.Equal(p.IDs(), want) {
		t.Fatalf("got %q, %v; want %q", p.IDs(), err, want)
	}
	for id, want := range map[string]bool{"GUEST": true, "0": true, "gäst": true, "undefined": false, " ": false} {
		if got := p.Has(id); got != want {
			t.Errorf("Has(%q) = %v, want %v", id, got, want)
		}
	}
	if none, err := NewPlaceholders(); err != nil || none.IsDefault() || none.Has("null") || none.IDs() == nil {
		t.Errorf("no ids give %q, %v; want an empty list", none.IDs(), err)
	}
	var many []string
	for i := range PlaceholdersMax + 1 {
		many = append(many, strconv.Itoa(i))
	}
	for _, ids := range [][]string{many, {strings.Repeat("x", 257)}, {"\xff"}} {
		if _, err := NewPlaceholders(ids...); err == nil {
			t.Errorf("%d ids, the first %.10q: no error", len(ids), ids[0])
		}
	}
}
