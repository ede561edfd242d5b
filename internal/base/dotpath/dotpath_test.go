package dotpath

import "testing"

func TestAWholeNamePrecedesNestedObjects(t *testing.T) {
	t.Parallel()
	object := map[string]any{
		"a.both": "whole",
		"a.null": nil,
		"a":      map[string]any{"both": "nested", "null": "nested", "b": map[string]any{"c": "deep"}, "x.y": "mixed"},
		"list":   []any{map[string]any{"b": "row"}},
	}
	for path, want := range map[string]any{
		"a.both":  "whole",
		"a.null":  "nested",
		"a.b.c":   "deep",
		"a.b.c.d": nil,
		"a.x.y":   nil,
		"list.b":  nil,
		"missing": nil,
	} {
		if got := Lookup(object, path); got != want {
			t.Errorf("Lookup(%q): got %v, want %v", path, got, want)
		}
	}
}
