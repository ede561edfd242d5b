package models_test

import (
	"reflect"
	"testing"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/report/models"
)

func tableOf(ids ...string) *model.Table {
	var changes []model.Change
	for _, id := range ids {
		changes = append(changes, model.Change{ID: id, Row: "{}"})
	}
	return new(model.Table).With(changes)
}

func TestAnEventIsUnmatchedIfOneOfItsIDsFindsNoRow(t *testing.T) {
	t.Parallel()
	var s models.Sample
	s.Add("items.sku", "Order", []string{"boot", "hat"})
	s.Add("items.sku", "Order", []string{"boot", "gone", "lost"})
	s.Add("items.sku", "Cart", []string{"lost"})
	s.Add("items.sku", "Empty Cart", nil)
	s.Add("account_id", "Login", []string{"acme"})
	got := s.Match([]string{"items.sku", "sku"}, tableOf("boot", "hat"))
	if len(got) != 1 || got[0].RowExample == "" {
		t.Fatalf("got %+v, want one path, with the id of some row", got)
	}
	want := models.IDMatch{Path: "items.sku", Events: 3, Unmatched: 2, Example: "lost", RowExample: got[0].RowExample, EventNames: []string{"Order", "Cart"}}
	if !reflect.DeepEqual(got[0], want) {
		t.Errorf("got %+v, want %+v", got[0], want)
	}
}

func TestTheExamplesAreOneIDInTwoForms(t *testing.T) {
	t.Parallel()
	for _, ids := range [][2]string{{"007", "7"}, {"7", "007"}, {"7.0", "7"}, {"SKU-7", "7"}, {"7 ", "gid://shop/7"}, {"Boot", "boot"}} {
		sent, stored := ids[0], ids[1]
		var s models.Sample
		s.Add("id", "View", []string{"more frequent"})
		s.Add("id", "View", []string{"more frequent"})
		s.Add("id", "View", []string{sent})
		got := s.Match([]string{"id"}, tableOf("1", "17", "70", "hat", stored))[0]
		if got.Example != sent || got.RowExample != stored {
			t.Errorf("got %q and %q, want %q and %q", got.Example, got.RowExample, sent, stored)
		}
	}
}
