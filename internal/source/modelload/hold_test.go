package modelload

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func shopRules(t *testing.T) *rules.RuleSet {
	t.Helper()
	definitions, err := audience.Parse("rules.yaml", []byte(`
- {model: product, id: product_id}
- {audience: fan, when: {event: Viewed, where: {product_id.brand: Acme}}}
- {audience: stocked, when: {model: product, id: {trait: wish}, where: {in_stock: true}}}
- {audience: due, when: {model: product, id: {trait: wish}, where: {ends: {within_next: 3d}}}}
- {attribute: wishes, value: {model: product, id: {trait: wish}, where: {in_stock: true}, columns: [price]}}
- {audience: listed, when: {attribute: wishes, exists: true}}
- {audience: cheap, when: {formula: "wishes.exists(p, p.price < 5.0)"}}
- {audience: low, when: {attribute: wishes, some: {price: {lt: 5}}}}
- {audience: carrying, when: {event: Viewed}, carry: {wishes: {attribute: wishes}}}`))
	testutil.Must(t, err)
	var versioned []audience.Versioned
	for _, d := range definitions {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	testutil.Must(t, err)
	return set
}

// edit sets a cell in the products from first up to end, which it adds if need be. Without a column, it removes them.
type edit struct {
	first, end int
	column     string
	cell       any
}

func (e edit) of(t *testing.T, table *model.Table) *model.Table {
	t.Helper()
	var changes []model.Change
	for i := e.first; i < e.end; i++ {
		change := model.Change{ID: fmt.Sprint("p", i)}
		cells := map[string]any{"brand": "Acme", "price": 9, "in_stock": true, "ends": "2027-01-01", "note": "new"}
		if row, found := table.Row(change.ID); found {
			cells = model.DecodeRow(row)
		}
		if e.column != "" {
			cells[e.column] = e.cell
			row, err := model.EncodeRow(cells)
			testutil.Must(t, err)
			change.Row = row
		}
		changes = append(changes, change)
	}
	return table.With(changes)
}

// products returns a table whose first rows are sold out.
func products(t *testing.T, rows, soldOut int) *model.Table {
	t.Helper()
	return edit{0, soldOut, "in_stock", false}.of(t, edit{0, rows, "in_stock", true}.of(t, nil))
}

func TestMassChangesOfTriggersAudiencesAreFound(t *testing.T) {
	t.Parallel()
	set := shopRules(t)
	for _, c := range []struct {
		name          string
		rows, soldOut int
		edit          edit
		held          string
	}{
		{"a fifth sells out", 500, 50, edit{400, 500, "in_stock", false}, ""},
		{"over a fifth sells out", 500, 50, edit{399, 500, "in_stock", false}, "stocked listed cheap low"},
		{"half is restocked", 500, 50, edit{0, 25, "in_stock", true}, ""},
		{"over half is restocked", 500, 50, edit{0, 26, "in_stock", true}, "stocked listed cheap low"},
		{"over half of the few in stock sell out", 500, 450, edit{450, 476, "in_stock", false}, "stocked listed cheap low"},
		{"more sell out than were sold out", 500, 10, edit{100, 150, "in_stock", false}, ""},
		{"more are new than were sold out", 500, 10, edit{500, 550, "in_stock", true}, ""},
		{"over a fifth is new", 500, 10, edit{500, 601, "in_stock", true}, "stocked due listed cheap low"},
		{"19 rows", 19, 19, edit{0, 19, "in_stock", true}, ""},
		{"20 rows", 20, 20, edit{0, 20, "in_stock", true}, "stocked listed cheap low"},
		{"all prices", 500, 50, edit{0, 500, "price", 1}, "cheap low"},
		{"all dates", 500, 50, edit{0, 500, "ends", "2027-02-01"}, "due"},
		{"all brands", 500, 50, edit{0, 500, "brand", "Zed"}, ""},
	} {
		from := products(t, c.rows, c.soldOut)
		to := c.edit.of(t, from)
		var held []string
		for key := range strings.FieldsSeq("fan stocked due listed cheap low carrying") {
			if MassChanges(set, "product", []membership.AudienceKey{membership.AudienceKey(key)}, from, to) != nil {
				held = append(held, key)
			}
		}
		if got := strings.Join(held, " "); got != c.held {
			t.Errorf("%s: got %q, want %q", c.name, got, c.held)
		}
	}
}

func TestTheRestOfATruncatedFirstLoadIsHeld(t *testing.T) {
	t.Parallel()
	truncated := products(t, 500, 10)
	soldOut := edit{500, 601, "in_stock", false}.of(t, truncated)
	oneInStock := edit{600, 601, "in_stock", true}.of(t, soldOut)
	triggers := []membership.AudienceKey{"stocked"}
	if got := MassChanges(shopRules(t), "product", triggers, truncated, oneInStock); len(got) != 1 {
		t.Errorf("with one new row that matches: got %q, want a mass change", got)
	}
	if got := MassChanges(shopRules(t), "product", triggers, truncated, soldOut); got != nil {
		t.Errorf("without one: got %q, want no mass change", got)
	}
}

func TestEmptiedColumnsThatRulesReadAreFound(t *testing.T) {
	t.Parallel()
	set := shopRules(t)
	sparse := edit{10, 100, "brand", nil}.of(t, products(t, 100, 0))
	for _, c := range []struct {
		name string
		from *model.Table
		edit edit
		want string
	}{
		{"half", products(t, 100, 0), edit{0, 50, "brand", nil}, ""},
		{"over half", products(t, 100, 0), edit{0, 51, "brand", nil}, `51 of the 100 values of column "brand"`},
		{"empty text", products(t, 100, 0), edit{0, 51, "brand", ""}, `51 of the 100 values of column "brand"`},
		{"a small table", products(t, 5, 0), edit{0, 3, "brand", nil}, `3 of the 5 values of column "brand"`},
		{"a column that is not read", products(t, 100, 0), edit{0, 100, "note", nil}, ""},
		{"a column with few values", sparse, edit{0, 10, "brand", nil}, ""},
		{"missing ids", products(t, 50, 0), edit{0, 30, "", nil}, "30 because their ids are missing"},
		{"a few missing ids", products(t, 5, 0), edit{0, 3, "", nil}, ""},
	} {
		got := strings.Join(Emptied(set, "product", c.from, c.edit.of(t, c.from)), "; ")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
