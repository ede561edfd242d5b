package model

import (
	"slices"
	"strings"
	"testing"
)

func TestChangesSurviveEncoding(t *testing.T) {
	t.Parallel()
	want := []Change{{ID: "a\x00é", Row: `{"n":1}`}, {ID: "gone"}, {ID: "long", Row: strings.Repeat("x", 70_000)}}
	data := EncodeChanges(want)
	if got, err := DecodeChanges(data); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %d changes, %v; want the %d that were encoded", len(got), err, len(want))
	}
	if _, err := DecodeChanges(data[:len(data)-1]); err == nil {
		t.Error("truncated changes were decoded")
	}
}

func TestMostChangedColumnIgnoresAddedRows(t *testing.T) {
	t.Parallel()
	from := new(Table).With([]Change{{ID: "1", Row: `{"price":1,"seen":1}`}, {ID: "2", Row: `{"price":1}`}})
	to := from.With([]Change{
		{ID: "1", Row: `{"price":2,"seen":2}`}, {ID: "2", Row: `{"price":1,"seen":2}`},
		{ID: "3", Row: `{"price":1}`}, {ID: "4", Row: `{"price":1}`},
	})
	if got := MostChangedColumn(from, to); got != "seen" {
		t.Errorf("got %q, want seen", got)
	}
	if got := MostChangedColumn(nil, to); got != "" {
		t.Errorf("for a first load: got %q, want none", got)
	}
}
